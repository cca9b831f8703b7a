#!/usr/bin/env bash
# Runs the README's test command, which is the first tier of tests. A hung test binary is killed after 15
# minutes, by which time it has printed the test's name. Set `TEST_TIME_LIMIT=1h` for a long campaign.
set -euo pipefail
cd "$(dirname "$0")/.."

# The default of macOS, and the lowest that contributors have.
ulimit -Sn 256

cargo test --workspace --locked --no-fail-fast --config "target.'cfg(all())'.runner = 'timeout --foreground --verbose ${TEST_TIME_LIMIT:-15m}'" "$@"
