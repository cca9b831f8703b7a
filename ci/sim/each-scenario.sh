#!/usr/bin/env bash
# Runs every scenario file with another seed than its own.
#
#   ci/sim/each-scenario.sh SEED
set -euo pipefail
cd "$(dirname "$0")/../.."
cartwheel=$(ci/binary.sh)
seed=$1

run() { # run FILE
  local report command=(fuzz --scenario "$1" --seeds "$seed..$((seed + 1))" --shrink 0s)
  # `fuzz` would fail the scenarios in which only oracles have anything to check.
  [[ $1 != */regressions/* ]] || command=(sim run "$1" --seed "$seed")
  report=$("$cartwheel" "${command[@]}" 2>&1) || { printf '%s\nFAILED: cartwheel %s\n' "$report" "${command[*]}"; return 1; }
}
export -f run
export cartwheel seed

printf '%s\n' sim-scenarios/{.,claims,datatypes,studies,workloads,tests/{faults,judges,membership,museum,real,regressions}}/*.toml |
  xargs -n 1 -P "$(getconf _NPROCESSORS_ONLN)" bash -c 'run "$0"'
