# Three nodes of a Cartwheel cluster as a StatefulSet: kubectl apply -f cartwheel.yaml
#
# They have NO SECURITY: neither TLS nor users. Everybody who reaches a port can read and change all data, and administer the cluster. The
# NetworkPolicy below admits only pods of the same namespace, if the network of your Kubernetes cluster enforces such policies. Otherwise,
# every pod can reach the ports. docs/operate/security.md describes how to turn security on. This file then needs these changes:
#   - Mount the keys from a Secret. Below CARTWHEEL_SET_NODE, add the files of each node: for example, set CARTWHEEL_SET_TLS__KEY to
#     /etc/keys/$(CARTWHEEL_SET_NODE).key
#   - Add the port of `https` to the service `cartwheel`, and to the second rule of the NetworkPolicy
#   - Give the hook `preStop` the options of a user with the permission cartwheel.admin. Otherwise it fails, and the pod stops at once
#   - Leave `http` at 0.0.0.0, because the probes ask the address of the pod. With users, only the health checks answer there
#
# The founders are cartwheel-0, cartwheel-1 and cartwheel-2. To add nodes, increase `replicas`. Wait until each new pod runs, and then let
# its node join. The pod becomes ready only after that:
#   kubectl exec cartwheel-0 -- /cartwheel cluster join cartwheel-3
#   kubectl exec cartwheel-0 -- /cartwheel cluster commit
# To remove a node, let it leave first. Decrease `replicas` only when `cluster status` shows that it has left.
#
# If you increase `replicas` again, the pod of a node that has left asks to join as a new member, with its old volume or with a new one.
apiVersion: v1
kind: ConfigMap
metadata:
  name: cartwheel
data:
  node.toml: |
    cluster = "cartwheel"
    node = "set by CARTWHEEL_SET_NODE"
    data = "/data/node"
    backups = "/data/backups"
    http = "0.0.0.0:8098"
    pb = "0.0.0.0:8087"
    peer = "0.0.0.0:8099"
    log = "json"

    [[member]]
    name = "cartwheel-0"
    peer = "cartwheel-0.cartwheel-peers:8099"

    [[member]]
    name = "cartwheel-1"
    peer = "cartwheel-1.cartwheel-peers:8099"

    [[member]]
    name = "cartwheel-2"
    peer = "cartwheel-2.cartwheel-peers:8099"
---
# DNS names for peers. Nodes that are not ready need names too, because a node must find the others to become ready.
apiVersion: v1
kind: Service
metadata:
  name: cartwheel-peers
  labels: { app: cartwheel }
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: { app: cartwheel }
  ports:
    - { name: peer, port: 8099 }
---
# The service for clients. It consists of all nodes that are ready.
apiVersion: v1
kind: Service
metadata:
  name: cartwheel
  labels: { app: cartwheel }
spec:
  selector: { app: cartwheel }
  ports:
    - { name: http, port: 8098 }
    - { name: pb, port: 8087 }
---
# Other nodes are the only ones that need the port for peers. To admit clients or Prometheus from another namespace, add it to the
# second rule with a namespaceSelector.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: cartwheel
spec:
  podSelector:
    matchLabels: { app: cartwheel }
  policyTypes: ["Ingress"]
  ingress:
    - from:
        - podSelector:
            matchLabels: { app: cartwheel }
      ports:
        - { port: 8099 }
    - from:
        - podSelector: {}
      ports:
        - { port: 8098 }
        - { port: 8087 }
---
# With N = 3 and W = 2, one node may be down for maintenance.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: cartwheel
spec:
  maxUnavailable: 1
  selector:
    matchLabels: { app: cartwheel }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: cartwheel
spec:
  serviceName: cartwheel-peers
  replicas: 3
  # All nodes start at the same time, because founders wait for each other. Upgrades still restart one node at a time.
  podManagementPolicy: Parallel
  updateStrategy: { type: RollingUpdate }
  minReadySeconds: 10
  selector:
    matchLabels: { app: cartwheel }
  template:
    metadata:
      labels: { app: cartwheel }
      annotations:
        prometheus.io/scrape: "true"
        prometheus.io/port: "8098"
        prometheus.io/path: /metrics
    spec:
      # The hook `preStop` waits at most this long.
      terminationGracePeriodSeconds: 3600
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        # Otherwise, each start changes the mode of all files, and lets the group read them.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: { type: RuntimeDefault }
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: { app: cartwheel }
      containers:
        - name: cartwheel
          image: cartwheel
          imagePullPolicy: IfNotPresent
          args: ["serve", "--config", "/etc/cartwheel/node.toml"]
          env:
            - name: CARTWHEEL_SET_NODE
              valueFrom:
                fieldRef: { fieldPath: metadata.name }
            - name: CARTWHEEL_SET_ADVERTISE
              value: $(CARTWHEEL_SET_NODE).cartwheel-peers:8099
          ports:
            - { name: http, containerPort: 8098 }
            - { name: pb, containerPort: 8087 }
            - { name: peer, containerPort: 8099 }
          # A node is ready before it has fetched what it lacks. So the next one stops only when no key loses its quorum by that.
          # When all pods are deleted, the first one that stops never returns. So the hook waits only a minute for a node that is down.
          lifecycle:
            preStop:
              exec: { command: ["/cartwheel", "cluster", "ok-to-stop", "--wait", "--give-up-after", "60"] }
          # A node with a large store needs some time to open it.
          startupProbe:
            httpGet: { path: /health, port: http }
            periodSeconds: 2
            failureThreshold: 300
          # /health also answers while the node opens a large store, or waits for free disk space or for other nodes. A restart would not
          # help in these cases.
          livenessProbe:
            httpGet: { path: /health, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /ready, port: http }
            periodSeconds: 2
            timeoutSeconds: 2
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: ["ALL"] }
          volumeMounts:
            - { name: config, mountPath: /etc/cartwheel, readOnly: true }
            - { name: data, mountPath: /data }
          resources:
            requests: { cpu: 500m, memory: 512Mi }
            limits: { memory: 2Gi }
      volumes:
        - name: config
          configMap: { name: cartwheel }
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: ["ReadWriteOnce"]
        resources:
          requests: { storage: 20Gi }
