# A three-node Cartwheel cluster as a StatefulSet: kubectl apply -f cartwheel.yaml
#
# It has NO SECURITY: no TLS and no users. Anyone who can reach a port can read and change all data and
# administer the cluster. The NetworkPolicy below admits only pods in the same namespace, but only if your
# network plugin enforces it; otherwise every pod has access. kustomization.yaml turns security on.
#
# The founding members are cartwheel-0, cartwheel-1 and cartwheel-2. To add a node, increase `replicas`, wait
# for the pod to run, and join it. The pod becomes ready only after joining:
#   kubectl exec cartwheel-0 -- /cartwheel cluster join cartwheel-3
#   kubectl exec cartwheel-0 -- /cartwheel cluster commit
# To remove a node, have it leave first, and decrease `replicas` only once `cluster status` shows `left`. If
# you scale up again, it asks to join as a new member, whether its volume is old or new.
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
    # Anyone who reaches a port can read and change all data. security.patch.yaml overrides this.
    insecure = true
    log = "json"
    # For load balancers that poll the pods themselves.
    stop_wait_ms = 10000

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
# DNS names for peers. Unready nodes need them too, because nodes must find each other to become ready.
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
# The client Service, which includes only ready nodes.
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
# Only other nodes need the peer port. To admit clients or Prometheus from another namespace, add a
# namespaceSelector to the second rule.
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
  # Start all pods together, because founding members wait for each other. Upgrades still restart one at a
  # time.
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
      # Upper bound on the `preStop` hook.
      terminationGracePeriodSeconds: 3600
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        # Otherwise every start would make all files group-readable.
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
          # A node becomes ready before it has caught up, so wait until stopping this one leaves every key its
          # quorum. Wait only a minute for a node that is down: when all pods are deleted, the first to stop
          # never returns.
          lifecycle:
            preStop:
              exec: { command: ["/cartwheel", "cluster", "ok-to-stop", "--wait", "--give-up-after", "60"] }
          # Opening a large store takes time.
          startupProbe:
            httpGet: { path: /health, port: http }
            periodSeconds: 2
            failureThreshold: 300
          # /health responds even while the node is opening its store or waiting for disk space or peers,
          # where a restart would not help.
          livenessProbe:
            httpGet: { path: /health, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
            # A hung node must not get the hour of the `preStop` hook.
            terminationGracePeriodSeconds: 30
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
