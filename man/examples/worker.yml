# Workers for the queue "ship" on the ring of daemonset.yml. They pass the Pod Security
# level "restricted". See ringfs-containers(7).
#   kubectl apply -f worker.yml
#   kubectl exec deploy/ship -- sh -c 'echo 5 >/srv/ring/queues/ship/submit/order-42'
#
# That level forbids a hostPath in a pod, but not in a PersistentVolume. Each namespace
# needs its own volume, under another name.
apiVersion: v1
kind: PersistentVolume
metadata: {name: ring}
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
  volumeName: ring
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
          command: [ringfs, work, -Q, ship, -j, "4", --timeout, 1h, --]
          # Your program. This one sleeps for the number of seconds in the job's note.
          args: [sh, -c, 'read -r seconds; sleep "${seconds:-0}" && echo "shipped $1"', ship]
          # After this first SIGTERM, running jobs have 20 s to finish. The second one,
          # from the kubelet, gives the others back without a failed attempt.
          lifecycle: {preStop: {exec: {command: [sh, -c, "kill 1; sleep 20"]}}}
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
