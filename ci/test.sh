#!/usr/bin/env bash
# Runs the README's test command. A test program that hangs is ended after 15 minutes; by then it has named the test.
set -euo pipefail
cd "$(dirname "$0")/.."

cargo test --workspace --locked --no-fail-fast --config 'target."cfg(all())".runner = "timeout --verbose 15m"' "$@"
