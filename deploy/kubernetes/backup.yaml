# Backs up the cluster of cartwheel.yaml every night, and keeps seven backups: kubectl apply -f backup.yaml
#
# With security on, use the https port, and set CARTWHEEL_CA, CARTWHEEL_USER and CARTWHEEL_PASSWORD.
# docs/operate/backup.md lists the permissions.
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: cartwheel-backups
spec:
  # To restore, all nodes mount this volume. If your storage lacks this mode, restore them one at a time.
  accessModes: ["ReadWriteMany"]
  resources:
    # Eight times the data of all nodes.
    requests: { storage: 480Gi }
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
      template:
        spec:
          restartPolicy: OnFailure
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 65532
            fsGroup: 65532
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile: { type: RuntimeDefault }
          initContainers:
            - name: create
              image: cartwheel
              imagePullPolicy: IfNotPresent
              # The folder is named after the job, so that a retry completes it.
              args: ["backup", "create", "/backups/$(JOB)", "--rate-limit", "50MB"]
              env:
                - { name: CARTWHEEL_NODE, value: "http://cartwheel:8098" }
                - name: JOB
                  valueFrom:
                    fieldRef: { fieldPath: "metadata.labels['job-name']" }
              securityContext: &restricted
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities: { drop: ["ALL"] }
              volumeMounts: &backups
                - { name: backups, mountPath: /backups }
          containers:
            - name: prune
              image: cartwheel
              imagePullPolicy: IfNotPresent
              args: ["backup", "prune", "/backups", "--keep", "7"]
              securityContext: *restricted
              volumeMounts: *backups
          volumes:
            - name: backups
              persistentVolumeClaim: { claimName: cartwheel-backups }
