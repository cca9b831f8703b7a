#!/usr/bin/env bash
# Runs a command on an operator's machine, from which `ssh` reaches n1.example, n2.example and n3.example. The
# machines are namespaces, each with its own network, /etc, /var and /usr/local. Needs root.
#
#   ci/docs/machines.sh BINARY COMMAND...
#
# `ssh`, `systemctl` and `journalctl` are the stand-ins in machines/.
set -euo pipefail

if [ -z "${MACHINES-}" ]; then
  MACHINES=$(mktemp -d)
  trap 'rmdir "$MACHINES"' EXIT
  # All processes end with their PID namespace.
  MACHINES=$MACHINES unshare --net --mount --pid --mount-proc --kill-child "$0" "$@"
  exit
fi

own_directories() { # own_directories MACHINE
  for directory in /etc /usr/local; do
    layers=$MACHINES/$1$directory
    mkdir -p "$layers"/{upper,work}
    mount -t overlay overlay -o "lowerdir=$directory,upperdir=$layers/upper,workdir=$layers/work" $directory
  done
  mount -t tmpfs -o size=2g,mode=755 tmpfs /var
  mkdir /var/{lib,log,tmp}
  {
    echo "127.0.0.1 localhost"
    for i in 1 2 3; do echo "192.0.2.$i n$i.example n$i"; done
  } >/etc/hosts
  ip link set lo up
}
export -f own_directories

mount -t tmpfs tmpfs "$MACHINES"
ip link add switch up type bridge
ip address add 192.0.2.10/24 dev switch
PATH=$(cd "$(dirname "$0")/machines" && pwd):/usr/local/bin:$PATH
unset "${!CARTWHEEL_@}"

for i in 1 2 3; do
  unshare --net --mount bash -ec "own_directories n$i; echo \$\$ >$MACHINES/n$i.pid; exec sleep infinity" &
  until [ -s "$MACHINES/n$i.pid" ]; do
    kill -0 $!
    sleep 0.05
  done
  ip link add "n$i" up master switch type veth peer name eth0 netns $!
  ssh "n$i" "ip address add 192.0.2.$i/24 dev eth0 && ip link set eth0 up"
done

own_directories operator
install "$1" /usr/local/bin/cartwheel
"${@:2}"

for i in 1 2 3; do
  if ssh "n$i" grep -rsH panicked /var/log; then echo "n$i has panicked" >&2 && exit 1; fi
done
