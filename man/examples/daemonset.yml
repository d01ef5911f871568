# A node of the ring on each of at least three machines, at /srv/ring for the machine
# and its pods. Tested with `podman kube play`, but not with a kubelet.
#   kubectl create secret generic ringfs --from-literal=key="$(ringfs keygen)" &&
#     kubectl apply -f daemonset.yml
# After correcting a wrong Secret, delete the pods that are not ready.
apiVersion: v1
kind: Service
metadata: {name: ringfs}
spec:
  # The name must resolve to all pods, because none is ready before they have met.
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app: ringfs}
  ports: [{port: 7400}]
---
# Outside kube-system, GKE admits the priority class below only with such a quota.
apiVersion: v1
kind: ResourceQuota
metadata: {name: ringfs}
spec:
  hard: {pods: "10000"}
  scopeSelector:
    matchExpressions:
      - {scopeName: PriorityClass, operator: In, values: [system-node-critical]}
---
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: ringfs}
spec:
  selector: {matchLabels: {app: ringfs}}
  template:
    metadata:
      labels: {app: ringfs}
      # Without this, the cluster autoscaler removes an idle machine without sending
      # SIGTERM to the pod, and --elastic cannot hand over the node's vote.
      annotations: {cluster-autoscaler.kubernetes.io/enable-ds-eviction: "true"}
    spec:
      # The pods that use the ring should be evicted before it is.
      priorityClassName: system-node-critical
      hostNetwork: true
      dnsPolicy: ClusterFirstWithHostNet
      hostPID: true # the daemon must see who calls
      containers:
        - name: ringfs
          # Built by Dockerfile. Load it on each machine, or name your registry.
          image: ringfs:local
          imagePullPolicy: IfNotPresent
          # Once the node has joined, it keeps its own key file up to date.
          command:
            - sh
            - -c
            - mkdir -p /srv/ring;
              grep -qs '^cluster 0*[1-9a-f]' /var/lib/ringfs/identity ||
              install -m 600 /key/key /var/lib/ringfs/key;
              exec ringfs mount -f --allow-other --elastic
              --new --expect 3 --join ringfs:7400 /srv/ring
          # All keys are in memory: see memory_used_mib in status/limits. There is no
          # limit, as a daemon that is throttled or killed loses its lease.
          resources: {requests: {cpu: 100m, memory: 256Mi}}
          securityContext: {privileged: true}
          readinessProbe: {exec: {command: [grep, ready, /srv/ring/status/state]}}
          volumeMounts:
            - {name: srv, mountPath: /srv, mountPropagation: Bidirectional}
            - {name: state, mountPath: /var/lib/ringfs}
            - {name: key, mountPath: /key}
      volumes:
        - {name: srv, hostPath: {path: /srv, type: DirectoryOrCreate}}
        - {name: state, hostPath: {path: /var/lib/ringfs, type: DirectoryOrCreate}}
        - {name: key, secret: {secretName: ringfs, defaultMode: 0400}}
