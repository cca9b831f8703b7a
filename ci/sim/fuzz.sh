#!/usr/bin/env bash
# Runs many seeds of the scenarios, the general swarm, the swarm with data types, and corpus mutations. Then
# checks that the swarm finds a planted bug, that the digests match the committed ones, and that no exemption
# is used much more often.
#
#   ci/sim/fuzz.sh [SEEDS|short]
set -euo pipefail
cd "$(dirname "$0")/../.."
seeds=${1:-0..1000}

cartwheel=$(ci/binary.sh)
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
if [ "$seeds" = short ]; then
  # The digest check below already covers 500 seeds of the general swarm.
  seeds=0..1000 threads=2
  "$cartwheel" fuzz --scenario sim-scenarios/shopping-cart.toml --seeds 0..20
  "$cartwheel" fuzz --data-types --seeds 0..50
  "$cartwheel" fuzz --large-data-types --seeds 0..30
  "$cartwheel" fuzz --corpus "$work/corpus" --seeds 500..628
else
  threads=1
  "$cartwheel" fuzz --scenario sim-scenarios/shopping-cart.toml --seeds "$seeds"
  "$cartwheel" fuzz --seeds "$seeds"
  "$cartwheel" fuzz --data-types --seeds "$seeds"
  "$cartwheel" fuzz --large-data-types --seeds "$seeds"
  "$cartwheel" fuzz --corpus "$work/corpus" --seeds "$seeds"
  for file in sim-scenarios/{.,claims,studies,workloads,tests/{faults,judges,membership,museum,real,regressions}}/*.toml; do
    if [[ $file == */lost-disk-says-nothing-too-early.toml ]]; then
      # No client manages to write here, so only oracles have anything to check, and `fuzz` fails a campaign
      # that checked no guarantee.
      for seed in 1 2; do "$cartwheel" sim run "$file" --seed $seed; done
    else
      "$cartwheel" fuzz --scenario "$file" --seeds 1..3 --shrink 0s
    fi
  done
  for file in sim-scenarios/datatypes/*.toml; do
    "$cartwheel" fuzz --scenario "$file" --seeds 0..25
  done
  # Leader-based replication must be linearizable, and reproduce its digests in another process.
  for count in 1 2; do
    "$cartwheel" fuzz --scenario sim-scenarios/claims/leader-faults.toml --seeds 0..2000 --threads $count --digests >"$work/leader-$count"
  done
  cmp "$work/leader-1" "$work/leader-2"
fi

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

# A run depends only on its seed, so the digests must match the committed ones on every machine, with one
# thread or two. After a protocol or simulator change that affects them, update them with `just digests`.
"$cartwheel" fuzz --seeds 0..500 --threads "$threads" --digests 2>"$work/sums" | cmp ci/sim/digests.txt - || { cat "$work/sums"; exit 1; }

# A bug can hide behind an exemption or a skipped case, so no count over these seeds may grow by half unless
# `just exemptions` has accepted it.
awk '
  NR == FNR { accepted[$3] = $2; next }
  $1 != "exemption" && $1 != "skipped" { next }
  { sums++ }
  2 * $2 >= 3 * accepted[$3] { print "the excuse " $3 " was used " $2 " times instead of " accepted[$3] + 0; grown = 1 }
  END { if (!sums) print "fuzz has printed no sums"; exit grown || !sums }
' ci/sim/exemptions.txt "$work/sums"
