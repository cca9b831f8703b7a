# Restores one node of cartwheel.yaml. restore.sh applies this, and sends it the node's part of the backup.
#
# The job does not mount the backups: a cloud disk belongs to one zone, and the node's may be in another.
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
      initContainers:
        - name: receive
          image: busybox:1.37
          # The last pause lets the command that creates the file end first.
          command: [sh, -c, "until [ -e /signal/received ]; do sleep 1; done; sleep 2"]
          securityContext: &restricted
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: ["ALL"] }
          volumeMounts:
            - { name: data, mountPath: /data }
            - { name: signal, mountPath: /signal }
        - name: restore
          image: cartwheel
          imagePullPolicy: IfNotPresent
          args: ["restore", "/data/to-restore", "--config", "/etc/cartwheel/node.toml"]
          env:
            - { name: CARTWHEEL_SET_NODE, value: "@NODE@" }
            - { name: CARTWHEEL_SET_ADVERTISE, value: "@NODE@.cartwheel-peers:8099" }
          securityContext: *restricted
          volumeMounts:
            - { name: config, mountPath: /etc/cartwheel, readOnly: true }
            - { name: data, mountPath: /data }
      containers:
        - name: clean-up
          image: busybox:1.37
          command: [rm, -r, /data/to-restore]
          securityContext: *restricted
          volumeMounts:
            - { name: data, mountPath: /data }
      volumes:
        - name: config
          configMap: { name: cartwheel }
        - name: data
          persistentVolumeClaim: { claimName: "data-@NODE@" }
        - { name: signal, emptyDir: {} }
