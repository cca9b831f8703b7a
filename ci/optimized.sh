#!/usr/bin/env bash
# Runs the checks of each change that need the optimized build: scenarios, a few hundred seeds, a sample of
# the drills, and the second tier's tests of processes.
set -euo pipefail
cd "$(dirname "$0")/.."
source ci/steps.sh

start tools ci/tools.sh install
step "the optimized build"
CARTWHEEL_BINARY=$(ci/binary.sh)
export CARTWHEEL_BINARY
finish tools

# The second tier mostly waits for real nodes.
start second-tier ci/second-tier.sh processes
step "scenarios, as the README shows them"
ci/sim/scenarios.sh
step "the commands of the README and the tutorial"
ci/docs/commands.sh README.md docs/tutorial.md
step "fuzz: a few hundred seeds"
ci/sim/fuzz.sh short
step "a sample of the drills"
ci/test.sh --profile optimized --test drills -- --ignored
finish second-tier
step "all checks have passed"
