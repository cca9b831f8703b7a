#!/usr/bin/env bash
# Runs every search with new seeds, until one fails or the time is up. A failing seed is a find, not a bad
# commit: fix it, and keep it as a regression test.
#
#   ci/sim/campaign.sh [FIRST_SEED [MINUTES]]      the first seed depends on the time, unless it is given
set -euo pipefail
cd "$(dirname "$0")/../.."
first=${1:-$(($(date +%s) % 1000000 * 1000))}
minutes=${2:-50}
if [[ ! $first$minutes =~ ^[0-9]+$ ]]; then
  echo "usage: just campaign [FIRST_SEED [MINUTES]], with whole numbers" >&2
  exit 2
fi

# Each search, with its number of seeds in one round.
searches=(histories:5000 data_types:150 large_data_types:50 cart:20 leader:200 drawn_drills:20 madsim:40 drills:1 scenarios:1)

optimized() { ci/test.sh --quiet --profile optimized "$@"; }
fuzz() { "$CARTWHEEL_BINARY" fuzz --seeds "$seeds" --junit fuzz-failures/junit.xml "$@"; }

histories() { CARTWHEEL_HISTORIES=$seeds optimized --test records -- short_histories; }
data_types() { fuzz --data-types; }
large_data_types() { fuzz --large-data-types; }
cart() { fuzz sim-scenarios/shopping-cart.toml; }
leader() { fuzz sim-scenarios/claims/leader-faults.toml; }
drawn_drills() { CARTWHEEL_DRILL_SEEDS=$seeds optimized --test drills -- --ignored drawn::campaign; }
madsim() { (cd madsim && cargo run --quiet --locked -- --seeds "$seeds" >/dev/null); }
drills() { CARTWHEEL_DRILL_SEEDS=$seeds optimized --test drills -- --ignored no_wrong_answer; }
scenarios() { ci/sim/each-scenario.sh "${seeds%..*}"; }

CARTWHEEL_BINARY=$(ci/binary.sh cartwheel-lab)
export CARTWHEEL_BINARY

# The general swarm gets half of the time in one piece, so that its coverage can be judged.
echo "=== the swarm, from seed $first"
ci/sim/pairs.sh "$first..$((first + 1000000))" --budget "$((30 * minutes + 1))s" --junit fuzz-failures/junit.xml

# Only the other searches need more than the simulator. Their builds do not count as time for searching.
ci/test.sh --profile optimized --test drills --test records --no-run
(cd madsim && cargo build --locked)
end=$((SECONDS + 30 * minutes))

seeds_run=("${searches[@]/*/0}")
for ((turn = 0; SECONDS < end; turn++)); do
  index=$((turn % ${#searches[@]}))
  IFS=: read -r search count <<<"${searches[index]}"
  from=$((first + seeds_run[index]))
  seeds=$from..$((from + count))

  echo "=== $search, seeds $seeds"
  $search
  ((seeds_run[index] += count))
done

echo "nothing was found by the swarm, or with this many seeds of the others:"
for index in "${!searches[@]}"; do printf '%8d %s\n' "${seeds_run[index]}" "${searches[index]%:*}"; done

echo "=== the functions that the swarm hardly reaches"
ci/sim/reach.py --first "$first" --minutes "$((minutes / 10))" || echo "the reach was not measured"
