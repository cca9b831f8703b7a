#!/usr/bin/env bash
# Runs the nightly campaign: rounds of new seeds for the swarm, the drawn drills, the regression scenarios and
# the histories of one key, until one fails or the time is up.
#
#   ci/sim/campaign.sh [FIRST_SEED [MINUTES]]
set -euo pipefail
cd "$(dirname "$0")/../.."
first=${1:-0}
minutes=${2:-50}

# The swarms take about 40% of a round, and the drills and the regression scenarios most of the rest.
histories=5000
swarm_seeds=400
data_type_seeds=150
large_data_type_seeds=50
drills=20
regression_seeds=3

cargo build --release --locked
ci/test.sh --release --test drills --test records --no-run
cartwheel=${CARGO_TARGET_DIR:-target}/release/cartwheel

# `fuzz` would fail the scenarios in which only oracles have anything to check.
run_regressions() {
  local file report
  for file in sim-scenarios/tests/regressions/*.toml; do
    report=$("$cartwheel" sim run "$file" --seed "$1" 2>&1) || { echo "$report"; return 1; }
  done
}

end=$((SECONDS + 60 * minutes))
for ((round = 0; round == 0 || SECONDS < end; round++)); do
  seed=$((first + round * histories))
  CARTWHEEL_HISTORIES="$seed..$((seed + histories))" ci/test.sh --quiet --release --test records -- short_histories
  "$cartwheel" fuzz --seeds "$seed..$((seed + swarm_seeds))" --junit fuzz-failures/junit.xml
  "$cartwheel" fuzz --data-types --seeds "$seed..$((seed + data_type_seeds))" --junit fuzz-failures/junit.xml
  "$cartwheel" fuzz --large-data-types --seeds "$seed..$((seed + large_data_type_seeds))" --junit fuzz-failures/junit.xml
  CARTWHEEL_DRILL_SEEDS="$seed..$((seed + drills))" ci/test.sh --quiet --release --test drills -- --ignored drawn::campaign
  for ((offset = 0; offset < regression_seeds; offset++)); do
    run_regressions $((seed + offset))
  done
done
echo "green on $((round * (swarm_seeds + data_type_seeds + large_data_type_seeds))) swarm seeds, $((round * drills)) drawn drills" \
  "and $((round * regression_seeds)) seeds of each regression scenario"
