#!/usr/bin/env bash
# Runs the README's test command, which is the first tier of the tests. A test program that hangs is ended after 15 minutes; by then it has named the test.
# `TEST_TIME_LIMIT=1h` gives a long campaign more.
set -euo pipefail
cd "$(dirname "$0")/.."

cargo test --workspace --locked --no-fail-fast --config "target.'cfg(all())'.runner = 'timeout --verbose ${TEST_TIME_LIMIT:-15m}'" "$@"
