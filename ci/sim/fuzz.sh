#!/usr/bin/env bash
# Runs many seeds of the scenarios, the general swarm, and the swarm with data types. Then
# checks that the swarm finds a planted bug. `short` is a gate; with SEEDS, this is a search.
#
#   ci/sim/fuzz.sh [SEEDS|short]
set -euo pipefail
cd "$(dirname "$0")/../.."
seeds=${1:-0..1000}

cartwheel=$(ci/binary.sh cartwheel-lab)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
if [ "$seeds" = short ]; then
  # digests.py already covers 500 seeds of the general swarm.
  seeds=0..1000 leader_seeds=0..100
  "$cartwheel" fuzz --scenario sim-scenarios/shopping-cart.toml --seeds 0..20
  "$cartwheel" fuzz --data-types --seeds 0..50
  "$cartwheel" fuzz --large-data-types --seeds 0..30
else
  leader_seeds=$seeds
  "$cartwheel" fuzz --scenario sim-scenarios/shopping-cart.toml --seeds "$seeds"
  "$cartwheel" fuzz --seeds "$seeds"
  "$cartwheel" fuzz --data-types --seeds "$seeds"
  "$cartwheel" fuzz --large-data-types --seeds "$seeds"
  for seed in 1 2; do ci/sim/each-scenario.sh $seed; done
  for file in sim-scenarios/datatypes/*.toml; do
    "$cartwheel" fuzz --scenario "$file" --seeds 0..25
  done
fi

# Leader-based replication must be linearizable, and reproduce its digests in another process.
for count in 1 2; do
  "$cartwheel" fuzz --scenario sim-scenarios/claims/leader-faults.toml --seeds "$leader_seeds" --threads $count --digests >"$work/leader-$count"
done
cmp "$work/leader-1" "$work/leader-2"

# The swarm must find a planted bug, and shrink it to a scenario file that fails with the bug and passes
# without it.
if "$cartwheel" fuzz --seeds "$seeds" --flaw amnesia-reuses-actor --failures "$work" --shrink 20s --junit "$work/junit.xml"; then
  echo "the planted bug was not found"
  exit 1
fi
grep -q '<failure' "$work/junit.xml"
shrunk=$(ls "$work"/swarm-*.toml)
if "$cartwheel" sim run "$shrunk" --flaw amnesia-reuses-actor >"$work/out"; then
  cat "$shrunk" "$work/out"
  echo "the shrunk scenario does not fail"
  exit 1
fi
"$cartwheel" sim run "$shrunk"
