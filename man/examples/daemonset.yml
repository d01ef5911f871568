# A node of the ring on each machine that has the label ringfs, which shows it to the
# machine and all its pods as /srv/ring. Begin with one machine. Say NAME for its
# name in `kubectl get nodes -o wide`, and FIRST, below, for its INTERNAL-IP there:
#   kubectl create secret generic ringfs --from-literal=key="$(ringfs keygen)"
#   kubectl label node NAME ringfs=
#   sed 's/--join FIRST:7400/--new/' daemonset.yml | kubectl apply -f -
# When that is ready, the others:
#   kubectl apply -f daemonset.yml && kubectl label node --all --overwrite ringfs=
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: ringfs}
spec:
  selector: {matchLabels: {app: ringfs}}
  template:
    metadata: {labels: {app: ringfs}}
    spec:
      nodeSelector: {ringfs: ""}
      # The pods that use the ring should be evicted before it is.
      priorityClassName: system-node-critical
      hostNetwork: true
      hostPID: true # the daemon must see who calls
      containers:
        - name: ringfs
          # Built by Dockerfile. Load it on each machine, or name your registry.
          image: ringfs:local
          imagePullPolicy: IfNotPresent
          command:
            - sh
            - -c
            - mkdir -p /srv/ring; cp -n /key/key /var/lib/ringfs/;
              exec ringfs mount -f --allow-other --join FIRST:7400 /srv/ring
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
