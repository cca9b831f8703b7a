#!/usr/bin/env bash
# Runs scenarios on real nodes, with the simulator's clients and checker: kill -9, partitions and bad links in
# network namespaces, full disks, wrong clocks, and a rolling upgrade.
#
#   ci/real/scenarios.sh [short|whole] [BINARY TO UPGRADE FROM]
#
# `short` (the default) takes about three minutes, and `whole` about eleven. Fails without root, iproute2 and
# libfaketime, because `cartwheel real` itself would just skip the faults that need them.
set -euo pipefail
cd "$(dirname "$0")/../.."

unshare --net ip link set lo up || { echo "network namespaces are missing: install iproute2, and run this as root"; exit 1; }
[ -e /usr/lib/x86_64-linux-gnu/faketime/libfaketime.so.1 ] || { echo "libfaketime is missing: install faketime"; exit 1; }

how=${1:-short} before=${2:-}
cartwheel=$(ci/binary.sh)

real() { # real SECONDS OPTIONS...: SECONDS is the duration in a short run. A `whole` run uses the scenario's duration.
  local seconds=$1
  shift
  [ "$how" = whole ] && seconds=
  "$cartwheel" real ${seconds:+--duration "${seconds}s"} "$@"
}

# Replaying these nodes' flight recordings on the core must give the same outputs.
kept=$(mktemp -d)
trap 'rm -rf "$kept"' EXIT
real 50 --dir "$kept/kill-nine" sim-scenarios/tests/real/kill-nine.toml
"$cartwheel" replay --flight "$kept"/kill-nine/*/
real 30 sim-scenarios/tests/real/partitions.toml
real 20 sim-scenarios/tests/real/bad-links.toml
real 20 sim-scenarios/tests/real/full-disk.toml
real 15 sim-scenarios/tests/real/wrong-clocks.toml
real 24 ${before:+--upgrade-from "$before"} sim-scenarios/tests/real/rolling-upgrade.toml
