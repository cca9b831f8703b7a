# Backs up the cluster of cartwheel.yaml every night, and keeps seven backups: kubectl apply -f backup.yaml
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
  schedule: "0 2 * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # A job that hangs, or whose pod cannot start, must not block the next night's.
      activeDeadlineSeconds: 72000
      podFailurePolicy:
        rules:
          # The backup was made, but old ones were not deleted. Each repeat would displace an older backup.
          - action: FailJob
            onExitCodes: { operator: In, values: [3] }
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
              # A retry resumes an interrupted backup.
              args: ["backup", "create", "/backups", "--keep", "7", "--rate-limit", "50MB"]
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
