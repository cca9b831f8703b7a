#!/usr/bin/env bash
# Runs many seeds of the general swarm. They must pass, reach every protocol state, and combine every pair of
# features that a real node allows.
#
#   ci/sim/pairs.sh SEEDS
set -euo pipefail
cd "$(dirname "$0")/../.."
summary=$(mktemp)
trap 'rm -f "$summary"' EXIT

cargo run --release --locked -- fuzz --seeds "$1" --details | tee "$summary"
grep -qE '^pairs +([0-9]+) of \1 ' "$summary" || { echo "some features never met; let the swarm draw them together"; exit 1; }
grep -qE '^states +([0-9]+) of \1 ' "$summary" || { echo "some states were never reached; let the swarm draw what leads to them"; exit 1; }
