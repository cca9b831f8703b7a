# The changes that kustomization.yaml makes. Plain HTTP stays on for the probes, and serves nothing else.
apiVersion: v1
kind: ConfigMap
metadata:
  name: cartwheel
data:
  security.toml: |
    enabled = true

    [[user]]
    name = "operator"

    [[user]]
    name = "backup"

    [[source]]
    users = ["operator", "backup"]
    cidr = "0.0.0.0/0"
    method = "certificate"

    [[grant]]
    to = ["operator"]
    permissions = ["cartwheel.admin", "riak_kv.get", "riak_kv.list_keys"]

    [[grant]]
    to = ["backup"]
    permissions = ["cartwheel.backup"]
---
apiVersion: v1
kind: Service
metadata:
  name: cartwheel
spec:
  ports:
    - { name: https, port: 8443 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: cartwheel
spec:
  template:
    metadata:
      annotations:
        prometheus.io/port: "8443"
        prometheus.io/scheme: https
    spec:
      containers:
        - name: cartwheel
          env:
            # Repeated, because a variable must come before those that use it.
            - name: CARTWHEEL_SET_NODE
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - { name: CARTWHEEL_SET_INSECURE, value: "false" }
            - { name: CARTWHEEL_SET_HTTPS, value: "0.0.0.0:8443" }
            - { name: CARTWHEEL_SET_SECURITY, value: security.toml }
            - { name: CARTWHEEL_SET_TLS__CA, value: /keys/ca.pem }
            - { name: CARTWHEEL_SET_TLS__CERTIFICATE, value: /keys/$(CARTWHEEL_SET_NODE).pem }
            - { name: CARTWHEEL_SET_TLS__KEY, value: /keys/$(CARTWHEEL_SET_NODE).key }
            - { name: CARTWHEEL_SET_CLIENT_TLS__CLIENT_CA, value: /keys/ca.pem }
            - { name: CARTWHEEL_SET_CLIENT_TLS__CERTIFICATE, value: /keys/$(CARTWHEEL_SET_NODE).pem }
            - { name: CARTWHEEL_SET_CLIENT_TLS__KEY, value: /keys/$(CARTWHEEL_SET_NODE).key }
            - { name: CARTWHEEL_NODE, value: "https://localhost:8443" }
            - { name: CARTWHEEL_CA, value: /keys/ca.pem }
          ports:
            - { name: https, containerPort: 8443 }
          lifecycle:
            preStop:
              exec:
                command: [/cartwheel, cluster, ok-to-stop, --wait, --give-up-after, "60",
                  --certificate, /keys/operator.pem, --key, /keys/operator.key]
          volumeMounts:
            - { name: keys, mountPath: /keys, readOnly: true }
      volumes:
        - name: keys
          secret: { secretName: cartwheel-keys, defaultMode: 0440 }
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: cartwheel-backup
spec:
  jobTemplate:
    spec:
      template:
        spec:
          containers:
            - name: backup
              args: [backup, create, /backups, --keep, "7", --rate-limit, 50MB,
                --certificate, /keys/backup.pem, --key, /keys/backup.key]
              env:
                - { name: CARTWHEEL_NODE, value: "https://cartwheel:8443" }
                - { name: CARTWHEEL_CA, value: /keys/ca.pem }
              volumeMounts:
                - { name: keys, mountPath: /keys, readOnly: true }
          volumes:
            - name: keys
              secret:
                secretName: cartwheel-keys
                defaultMode: 0440
                items:
                  - { key: ca.pem, path: ca.pem }
                  - { key: backup.pem, path: backup.pem }
                  - { key: backup.key, path: backup.key }
