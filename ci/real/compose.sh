#!/usr/bin/env bash
# Runs the configuration of compose.yaml as the image's user, and restores a backup as the manual says. Namespaces
# stand in for the containers, and /var/data for their volume.
#
#   ci/docs/machines.sh BINARY ci/real/compose.sh
set -euo pipefail
cd "$(dirname "$0")/../.."
source ci/nodes.sh
work=$MACHINES/compose
mkdir "$work"
cp "$(command -v cartwheel)" "$work"
sed 's#"/data/#"/var/data/#' deploy/docker/node.toml >"$work/node.toml"
cd "$work"
export CARTWHEEL_NODE=n1:8098,n2:8098,n3:8098

container() { # container NODE ARGUMENT...: must run in a subshell
  exec ssh "$1" "CARTWHEEL_SET_NODE=$1 exec setpriv --reuid 65532 --regid 65532 --clear-groups" \
    "$work/cartwheel" "${@:2}" --config "$work/node.toml"
}

up() {
  for node in n1 n2 n3; do start "$node.log" container $node serve; done
  for node in n1 n2 n3; do wait_until $! "$node.log" cartwheel cluster ready --node $node:8098; done
  cartwheel cluster transfers --watch >/dev/null
}

for node in n1 n2 n3; do ssh $node install -d -o 65532 -g 65532 /var/data; done
up
cartwheel put carts alice milk
cartwheel backup create backups/monday
cartwheel put carts alice spoiled
stop_all

sed -i 's#/data/node#/data/restored#' node.toml
if (container n1 restore "$work/backups/monday") 2>refusal; then exit 1; fi
grep "chown -R 65532:65532" refusal

cp -a backups/monday to-restore
chown -R 65532:65532 to-restore
for node in n1 n2 n3; do (container $node restore "$work/to-restore"); done
up
[ "$(cartwheel get carts alice)" = milk ]
stop_all
echo "the nodes of compose.yaml have run and were restored as user 65532"
