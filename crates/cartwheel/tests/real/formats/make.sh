#!/bin/sh
# Creates data.tar.gz and backup.tar.gz in the folder of a format. Run it with the binary of the release that wrote it:
#
#     unshare -rn ./make.sh /path/to/cartwheel 2
#
# `unshare` creates a separate network. So the nodes can use addresses where nothing listens on other machines. The data contains them.
set -eu
cartwheel=$(realpath "$1")
here=$(realpath "$2")
ip link set lo up
cd "$(mktemp -d)"
member() {
    mkdir "$1"
    cat >"$1/node.toml" <<EOF
cluster = "shop"
node = "$1"
data = "data"
http = "127.0.0.1:$2"
peer = "127.0.0.1:$3"
partitions = 16
n = 2
[[member]]
name = "n1"
peer = "127.0.0.1:1"
[[member]]
name = "n2"
peer = "127.0.0.1:2"
EOF
}
member n1 8001 1
member n2 8002 2
"$cartwheel" serve --config n1/node.toml 2>n1/log & n1=$!
"$cartwheel" serve --config n2/node.toml 2>n2/log & n2=$!
until curl -sf 127.0.0.1:8001/ready && curl -sf 127.0.0.1:8002/ready; do sleep 0.2; done
sleep 3

keys=127.0.0.1:8001/buckets/carts/keys
put() { curl -sf -X PUT -H 'Content-Type: text/plain' "$@"; }
put -d one "$keys/siblings"
put -d two "$keys/siblings"
put -d three -H 'X-Riak-Index-town_bin: Ulm' "$keys/indexed"
type=127.0.0.1:8001/cartwheel/types
curl -sf -X POST -H 'Content-Type: application/json' -d '{"name":"counters","props":{"datatype":"counter"}}' "$type/create"
curl -sf -X POST -H 'Content-Type: application/json' -d '{"name":"counters"}' "$type/activate"
sleep 1
curl -sf -X POST -H 'Content-Type: application/json' -d 5 127.0.0.1:8001/types/counters/buckets/b/datatypes/visits
put -d gone "$keys/deleted"
# From now on, n1 stores hints for n2, and does not remove any tombstones.
kill -9 $n2
context=$(curl -sfi "$keys/deleted?r=1" | tr -d '\r' | sed -n 's/^[Xx]-[Rr]iak-[Vv]clock: //p')
curl -sf -X DELETE -H "X-Riak-Vclock: $context" "$keys/deleted?w=1&r=1"
put -d owed "$keys/owed?w=1"
sleep 3
"$cartwheel" cluster backup old --node http://127.0.0.1:8001
kill $n1
wait $n1 || true
tar -C n1 -Sc data | gzip -9 >"$here/data.tar.gz"
tar -C n1/backups -Sc old | gzip -9 >"$here/backup.tar.gz"
ls -l "$here"
