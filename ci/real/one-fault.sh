#!/usr/bin/env bash
# Injects 40 faults (pause, kill -9, clean restart, restore from a backup, wrong clock, two outages back to back
# or overlapping) into five real nodes, one at a time, while the Rust and Python clients send the traffic of
# the drills, on keys of their own and on shared ones. Every call must succeed,
# every key must behave as in a dictionary, and a query must reflect all writes older than 5 s. Prints a
# timeline of faults and problems, and keeps the nodes' directories if there is a problem.
#
# The nodes have host names, TLS and users. During each fault, lookups are quick, slow or silent, a backup runs, and
# a certificate is renewed. Needs libfaketime and user namespaces.
#
#   ci/real/one-fault.sh [OLD_BINARY]      starts the nodes on OLD_BINARY, and first upgrades, goes back and upgrades under load
#
# FAULTS overrides the number of faults, CARTWHEEL_BINARY the build, and PYTHON the interpreter, which needs
# httptools.
set -euo pipefail
OLD_BINARY=${1:-${OLD_BINARY:-}}
OLD_BINARY=${OLD_BINARY:+$(realpath -e "$OLD_BINARY")}
cd "$(dirname "$0")/../.."
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")

CARTWHEEL_BINARY=$(ci/binary.sh)
if [ -z "${PYTHON:-}" ]; then
  PYTHON=$target/script-tools/bin/python
  [ -x "$PYTHON" ] || python3 -m venv "$target/script-tools"
  "$PYTHON" -m pip install --quiet -c ci/constraints.txt httptools
fi
export OLD_BINARY CARTWHEEL_BINARY PYTHON

# The trial has its own name server, on a network from which no registry can be reached.
ci/test.sh --test real --no-run
echo "nameserver 127.0.0.1" >"$target/resolv.conf"
TEST_TIME_LIMIT=1h unshare --map-root-user --mount --net \
  sh -c 'ip link set lo up && mount --bind "$0" /etc/resolv.conf && exec "$@"' "$target/resolv.conf" \
  ci/test.sh --test real one_fault_trial -- --ignored --nocapture
