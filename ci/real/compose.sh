#!/usr/bin/env bash
# Runs the configuration of compose.yaml as the image's user, and restores a backup as the manual says. Namespaces
# stand in for the containers, and /var/data for their volume.
#
#   ci/real/compose.sh BINARY      needs root
set -euo pipefail
binary=$(realpath -e "$1")
if [ $$ != 1 ]; then
  # All processes end with their PID namespace.
  exec unshare --net --mount --pid --mount-proc --kill-child "$0" "$binary"
fi

cd "$(dirname "$0")/../.."
source ci/nodes.sh
configuration=$(sed 's#"/data/#"/var/data/#' deploy/docker/node.toml)
work=/mnt
exec 8<"$binary"
mount -t tmpfs -o mode=755 tmpfs $work
cd $work
install /dev/fd/8 cartwheel
echo "$configuration" >node.toml
PATH=$work:$PATH
unset "${!CARTWHEEL_@}"
export CARTWHEEL_NODE=n1:8098,n2:8098,n3:8098

printf '%s\n' "127.0.0.1 localhost" "192.0.2.1 n1" "192.0.2.2 n2" "192.0.2.3 n3" >hosts
mount --bind hosts /etc/hosts
ip link set lo up
ip link add switch up type bridge
ip address add 192.0.2.10/24 dev switch

for i in 1 2 3; do
  (unshare --net --mount sh -ec "
    mount -t tmpfs -o size=2g,mode=755 tmpfs /var
    install -d -o 65532 -g 65532 /var/data
    echo \$\$ >n$i.pid
    exec sleep infinity" &)
  timeout 60 sh -c "until [ -s n$i.pid ]; do sleep 0.05; done"
  ip link add "n$i" up master switch type veth peer name eth0 netns "$(<n$i.pid)"
  nsenter --target "$(<n$i.pid)" --net sh -ec "ip address add 192.0.2.$i/24 dev eth0; ip link set eth0 up; ip link set lo up"
done

container() { # container NODE ARGUMENT...: must run in a subshell
  exec nsenter --target "$(<$1.pid)" --net --mount --setuid 65532 --setgid 65532 \
    env -i CARTWHEEL_SET_NODE="$1" $work/cartwheel "${@:2}" --config $work/node.toml
}

up() {
  for node in n1 n2 n3; do start "$node.log" container $node serve; done
  for node in n1 n2 n3; do wait_until $! "$node.log" cartwheel cluster ready --node $node:8098; done
  cartwheel cluster transfers --watch >/dev/null
}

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
