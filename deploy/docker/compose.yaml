# Three test nodes on one machine, with NO SECURITY: no TLS and no users. Anyone who can reach a port can read
# and change all data and administer the cluster. Ports are published on 127.0.0.1 only, so that means every
# local user and program, and every container on this project's network. Turn on security
# (docs/operate/security.md) before publishing them elsewhere. Keys must then be readable by user 65532; mount
# their directory, not individual files.
#
# Start the nodes from this directory: docker compose build && docker compose up
# Then write a value:
#   curl -X PUT -H 'Content-Type: text/plain' -d milk http://127.0.0.1:8098/buckets/carts/keys/alice
name: cartwheel

x-node: &node
  image: cartwheel
  # n1 builds the image, which is in no registry.
  pull_policy: never
  # Docker backs off between failed starts, up to a minute.
  restart: unless-stopped
  stop_grace_period: 30s

services:
  n1:
    <<: *node
    build:
      context: ../..
      dockerfile: deploy/docker/Dockerfile
    environment: { CARTWHEEL_SET_NODE: n1 }
    ports: ["127.0.0.1:8098:8098", "127.0.0.1:8087:8087"]
    volumes: ["./node.toml:/etc/cartwheel/node.toml:ro", "n1:/data"]
  n2:
    <<: *node
    environment: { CARTWHEEL_SET_NODE: n2 }
    ports: ["127.0.0.1:8108:8098", "127.0.0.1:8097:8087"]
    volumes: ["./node.toml:/etc/cartwheel/node.toml:ro", "n2:/data"]
  n3:
    <<: *node
    environment: { CARTWHEEL_SET_NODE: n3 }
    ports: ["127.0.0.1:8118:8098", "127.0.0.1:8107:8087"]
    volumes: ["./node.toml:/etc/cartwheel/node.toml:ro", "n3:/data"]

volumes:
  n1:
  n2:
  n3:
