#!/usr/bin/env bash
# Runs many seeds of the general swarm. They must pass, reach every protocol state, and combine every pair of
# features that a real node allows.
#
#   ci/sim/pairs.sh SEEDS [OPTION...]      options go to `cartwheel fuzz`
set -euo pipefail
cd "$(dirname "$0")/../.."
summary=$(mktemp)
trap 'rm -f "$summary"' EXIT

# Fewer seeds miss the rarest pairs by chance.
seeds_min=18500

"$(ci/binary.sh cartwheel-lab)" fuzz --details --seeds "$@" | tee "$summary"
seeds=$(grep -m 1 -oE '[0-9,]+ seeds' "$summary" | tr -dc 0-9)
if ((seeds < seeds_min)); then
  echo "coverage was not judged: that takes $seeds_min seeds, and $seeds were run"
  exit
fi
grep -qE '^pairs +([0-9]+) of \1 ' "$summary" || { echo "some features never met; let the swarm draw them together"; exit 1; }
grep -qE '^states +([0-9]+) of \1 ' "$summary" || { echo "some states were never reached; let the swarm draw what leads to them"; exit 1; }
