# cartwheel.yaml and backup.yaml with TLS and users. In this directory, create the keys, and apply it:
#
#   cartwheel cert authority ca
#   for node in cartwheel-0 cartwheel-1 cartwheel-2; do
#     cartwheel cert node $node --ca ca --host $node.cartwheel-peers --host cartwheel --host localhost -o keys
#   done
#   cartwheel cert client operator --ca ca -o keys
#   cartwheel cert client backup --ca ca -o keys
#   kubectl create secret generic cartwheel-keys --from-file=keys --from-file=ca/ca.pem
#   kubectl apply -k .
#
# Then enable security for the whole cluster, and add users as in docs/operate/users.md:
#
#   kubectl exec cartwheel-0 -- /cartwheel admin security enable --certificate /keys/operator.pem --key /keys/operator.key
#
# Clients use https://cartwheel:8443. Add a `--host` for each other name of the Service that they use. Prometheus
# needs a login too. Before you add a node, add its certificate to the Secret. Every node can read all its keys.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [cartwheel.yaml, backup.yaml]
patches:
  - path: security.patch.yaml
  - target: { kind: NetworkPolicy }
    patch: |
      - { op: add, path: /spec/ingress/1/ports/-, value: { port: 8443 } }
