# Workers for the queue "ship" on the ring of daemonset.yml. They pass the Pod Security
# level "restricted". See ringfs-containers(7).
#   kubectl apply -f worker.yml
#   kubectl exec deploy/ship -- sh -c 'echo 5 >/srv/ring/queues/ship/submit/order-41'
#
# That level forbids a hostPath in a pod, but not in a PersistentVolume. Each namespace
# needs its own volume: change its name, and the volumeName of the claim.
apiVersion: v1
kind: PersistentVolume
metadata: {name: ring-1}
spec:
  storageClassName: ringfs # keeps unrelated claims away; the class need not exist
  accessModes: [ReadWriteMany]
  capacity: {storage: 1Mi} # required, but ignored
  hostPath: {path: /srv, type: Directory}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: ring}
spec:
  volumeName: ring-1
  storageClassName: ringfs
  accessModes: [ReadWriteMany]
  resources: {requests: {storage: 1Mi}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: ship}
spec:
  replicas: 3
  selector: {matchLabels: {app: ship}}
  template:
    metadata:
      labels: {app: ship}
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        supplementalGroups: [7400] # the daemon's --group
        seccompProfile: {type: RuntimeDefault}
      terminationGracePeriodSeconds: 30 # at least 10 more than the sleep in preStop
      containers:
        - name: ship
          # Your image, with sh and a copy of /bin/ringfs from this one.
          image: ringfs:local
          imagePullPolicy: IfNotPresent
          env: [{name: RINGFS, value: /srv/ring}]
          # The worker exits with 69 or 75 while the daemon is unavailable. Restart it
          # here, because the kubelet would back off for up to 5 minutes.
          command:
            - sh
            - -c
            - |
              stopping=
              trap 'stopping=1; kill $! 2>/dev/null' TERM
              until [ "$stopping" ]; do
                ringfs work -Q ship -j 4 --timeout 1h -- "$@" &
                # A signal interrupts wait.
                while wait $!; status=$?; kill -0 $! 2>/dev/null; do :; done
                case $status in 69 | 75) sleep 2 ;; *) exit $status ;; esac
              done
            - worker
          # Your program. This one sleeps for the number of seconds in the job's note.
          args: [sh, -c, 'read -r seconds; sleep "${seconds:-0}" && echo "shipped $1"', ship]
          # After this first SIGTERM, running jobs have 20 s to finish. The second one,
          # from the kubelet, gives the others back without a failed attempt.
          lifecycle: {preStop: {exec: {command: [sh, -c, "kill 1; sleep 20"]}}}
          readinessProbe:
            exec: {command: [grep, ready, /srv/ring/status/state]}
            timeoutSeconds: 5
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: ring, mountPath: /srv, mountPropagation: HostToContainer}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - {name: ring, persistentVolumeClaim: {claimName: ring}}
        - {name: tmp, emptyDir: {}}
