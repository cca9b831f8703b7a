# Backs up the cluster of cartwheel.yaml every five minutes: kubectl apply -f backup.yaml
#
# kustomization.yaml has the variant with security on.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: cartwheel-backups
spec:
  accessModes: ["ReadWriteOnce"]
  resources:
    # Ten times the data of all nodes: eight backups, which are larger while the ring changes.
    requests: { storage: 600Gi }
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: cartwheel-backup
spec:
  schedule: "*/5 * * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # Long enough for a first backup. A job that hangs blocks the next ones until then.
      activeDeadlineSeconds: 72000
      # The next job resumes an interrupted backup.
      backoffLimit: 0
      template:
        spec:
          restartPolicy: Never
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 65532
            fsGroup: 65532
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile: { type: RuntimeDefault }
          containers:
            - name: backup
              image: cartwheel
              imagePullPolicy: IfNotPresent
              args: ["backup", "create", "/backups", "--keep-within", "1d", "--keep-daily", "7", "--rate-limit", "50MB"]
              env:
                - { name: CARTWHEEL_NODE, value: "http://cartwheel:8098" }
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: ["ALL"] }
              volumeMounts:
                - { name: backups, mountPath: /backups }
          volumes:
            - name: backups
              persistentVolumeClaim: { claimName: cartwheel-backups }
