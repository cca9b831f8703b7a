#!/usr/bin/env bash
# Runs every scenario file. Those in tests/large take minutes each, so developers run them by hand.
#
#   ci/sim/each-scenario.sh           with its own seed and with 42; it must meet its expectations
#   ci/sim/each-scenario.sh SEED      as a search, with another seed
set -euo pipefail
cd "$(dirname "$0")/../.."
cartwheel=$(ci/binary.sh cartwheel-lab)
seed=${1-}

must() { # must ARGUMENT...
  local report
  report=$("$cartwheel" "$@" 2>&1) || { printf '%s\nFAILED: cartwheel %s\n' "$report" "$*"; return 1; }
}

run() { # run FILE
  if [ -z "$seed" ]; then
    must sim run "$1" --why-seeds 0 && must sim run "$1" --why-seeds 0 --seed 42
  elif [[ $1 == */regressions/* ]]; then
    # `fuzz` would fail the scenarios in which only oracles have anything to check.
    must sim run "$1" --seed "$seed"
  elif [[ $1 != */lessons/* && $1 != */sweeps/* ]]; then
    must fuzz --scenario "$1" --seeds "$seed..$((seed + 1))" --shrink 0s
  fi
}
export -f must run
export cartwheel seed

find sim-scenarios -name '*.toml' -not -path '*/large/*' -print0 |
  xargs -0 -n 1 -P "$(getconf _NPROCESSORS_ONLN)" bash -c 'run "$0"'
