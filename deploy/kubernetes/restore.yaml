# Restores one node of cartwheel.yaml from the volume of backup.yaml. docs/operate/backup.md has the steps
# before and after. The log of a backup job ends with the name of its folder.
#
#   for node in cartwheel-0 cartwheel-1 cartwheel-2; do
#     sed "s/@NODE@/$node/; s/@BACKUP@/2026-11-28T020000Z/" restore.yaml | kubectl apply -f -
#     kubectl wait --for=condition=complete --timeout=12h job/restore-$node || break
#     kubectl delete job restore-$node
#   done
apiVersion: batch/v1
kind: Job
metadata:
  name: restore-@NODE@
spec:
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
        - name: restore
          image: cartwheel
          imagePullPolicy: IfNotPresent
          args: ["restore", "/backups/@BACKUP@", "--config", "/etc/cartwheel/node.toml"]
          env:
            - { name: CARTWHEEL_SET_NODE, value: "@NODE@" }
            - { name: CARTWHEEL_SET_ADVERTISE, value: "@NODE@.cartwheel-peers:8099" }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: ["ALL"] }
          volumeMounts:
            - { name: config, mountPath: /etc/cartwheel, readOnly: true }
            - { name: data, mountPath: /data }
            - { name: backups, mountPath: /backups, readOnly: true }
      volumes:
        - name: config
          configMap: { name: cartwheel }
        - name: data
          persistentVolumeClaim: { claimName: "data-@NODE@" }
        - name: backups
          persistentVolumeClaim: { claimName: cartwheel-backups }
