# A node of the ring on each of at least three machines, at /srv/ring for the machine
# and its pods. See ringfs-containers(7), and worker.yml for a pod that uses it.
#   ringfs keygen | kubectl create secret generic ringfs --from-file=key=/dev/stdin &&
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
          # The file "paused" keeps the daemon stopped, for repairs of its state.
          # Status 78 creates it, but only until the container is started again.
          # Once the node has joined, it keeps its own key file up to date.
          # Only root and the pods in the group may read or change keys.
          command:
            - sh
            - -c
            - |
              state=/var/lib/ringfs
              trap 'kill $! 2>/dev/null; wait $!; exit $?' TERM INT
              ! grep -qsx 78 $state/paused || rm $state/paused
              while :; do
                while [ -e $state/paused ]; do echo paused; sleep 5 & wait $!; done
                grep -q ' /srv/ring ' /proc/mounts || mkdir -p /srv/ring
                [ -s $state/key ] && { [ -e $state/wal ] || [ -e $state/rejoin ] ||
                  grep -qs '^cluster 0*[1-9a-f]' $state/identity; } ||
                  install -m 600 /key/key $state/key
                ringfs mount -f --group 7400 --elastic \
                  --new --expect 3 --join ringfs:7400 /srv/ring &
                wait $!
                status=$?
                [ $status = 78 ] || exit $status
                [ -e $state/paused ] || echo 78 >$state/paused || exit 78
              done
          env: [{name: RINGFS_HOLDER, value: /run/ringfs/holder}]
          # All keys are in memory: see memory_used_mib in status/limits. There is no
          # limit, as a daemon that is throttled or killed loses its lease.
          resources: {requests: {cpu: 100m, memory: 256Mi}}
          securityContext: {privileged: true}
          readinessProbe:
            exec: {command: [grep, ready, /srv/ring/status/state]}
            timeoutSeconds: 5
          # Only a read that hangs fails this probe. While the daemon loads its state
          # or waits for a quorum, the read returns at once, possibly with an error.
          livenessProbe:
            exec: {command: [sh, -c, "cat /srv/ring/status/state >/dev/null 2>&1; true"]}
            timeoutSeconds: 10
            terminationGracePeriodSeconds: 10
          volumeMounts:
            - {name: srv, mountPath: /srv, mountPropagation: Bidirectional}
            - {name: state, mountPath: /var/lib/ringfs}
            - {name: key, mountPath: /key}
            # Read-only, or the daemon would start a holder that dies with this pod.
            - {name: holder, mountPath: /run/ringfs, readOnly: true}
      volumes:
        - {name: srv, hostPath: {path: /srv, type: DirectoryOrCreate}}
        - {name: state, hostPath: {path: /var/lib/ringfs, type: DirectoryOrCreate}}
        - {name: key, secret: {secretName: ringfs, defaultMode: 0400}}
        - {name: holder, hostPath: {path: /run/ringfs, type: DirectoryOrCreate}}
---
# Keeps the mount, and so all inotify watches, while the daemon's pod is replaced.
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: ringfs-holder}
spec:
  selector: {matchLabels: {app: ringfs-holder}}
  # The mount ends if both pods of a machine are replaced at the same time.
  updateStrategy: {type: OnDelete}
  template:
    metadata:
      labels: {app: ringfs-holder}
    spec:
      priorityClassName: system-node-critical
      automountServiceAccountToken: false
      hostPID: true # the same PID namespace as the daemon
      containers:
        - name: holder
          image: ringfs:local
          imagePullPolicy: IfNotPresent
          command: [sh, -c, exec -a ringfs-holder /bin/ringfs]
          env: [{name: RINGFS_HOLDER, value: /run/ringfs/holder}]
          resources: {requests: {cpu: 10m, memory: 16Mi}}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: srv, mountPath: /srv, mountPropagation: HostToContainer}
            - {name: holder, mountPath: /run/ringfs}
      volumes:
        - {name: srv, hostPath: {path: /srv, type: DirectoryOrCreate}}
        - {name: holder, hostPath: {path: /run/ringfs, type: DirectoryOrCreate}}
---
# The rest serves the metrics to Prometheus, and is optional.
apiVersion: v1
kind: ConfigMap
metadata: {name: ringfs-metrics}
data:
  metrics: |
    #!/bin/sh
    if text=$(ringfs status --prometheus -m /srv/ring); then
      printf 'Content-Type: text/plain; version=0.0.4\r\n\r\n%s\n' "$text"
    else
      printf 'Status: 503 Service Unavailable\r\n\r\n'
    fi
---
# A pod of its own keeps the HTTP server off the machine's network.
apiVersion: apps/v1
kind: DaemonSet
metadata: {name: ringfs-metrics}
spec:
  selector: {matchLabels: {app: ringfs-metrics}}
  template:
    metadata:
      labels: {app: ringfs-metrics}
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "7480"
        prometheus.io/path: /cgi-bin/metrics
    spec:
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 1 # as process 1, httpd ignores SIGTERM
      securityContext: {runAsUser: 65534, runAsGroup: 65534, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: metrics
          image: ringfs:local
          imagePullPolicy: IfNotPresent
          command: [httpd, -f, -p, "7480", -h, /www]
          ports: [{name: metrics, containerPort: 7480}]
          resources: {requests: {cpu: 10m, memory: 16Mi}, limits: {memory: 128Mi}}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: srv, mountPath: /srv, mountPropagation: HostToContainer}
            - {name: script, mountPath: /www/cgi-bin}
      volumes:
        - {name: srv, hostPath: {path: /srv, type: DirectoryOrCreate}}
        - {name: script, configMap: {name: ringfs-metrics, defaultMode: 0555}}
