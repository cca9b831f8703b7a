# Verifies a backup on the volume of backup.yaml, and then waits while restore.sh reads it.
apiVersion: batch/v1
kind: Job
metadata:
  name: restore-source
spec:
  backoffLimit: 0
  template:
    spec:
      restartPolicy: Never
      terminationGracePeriodSeconds: 1
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      initContainers:
        - name: verify
          image: cartwheel
          imagePullPolicy: IfNotPresent
          args: ["backup", "verify", "/backups/@BACKUP@"]
          securityContext: &restricted
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: ["ALL"] }
          volumeMounts: &mounts
            - { name: backups, mountPath: /backups, readOnly: true }
      containers:
        - name: send
          image: busybox:1.37
          command: [sleep, "604800"]
          securityContext: *restricted
          volumeMounts: *mounts
      volumes:
        - name: backups
          persistentVolumeClaim: { claimName: cartwheel-backups }
