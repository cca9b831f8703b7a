#!/usr/bin/env bash
# Prints the path of the binary that the checks run: $CARTWHEEL_BINARY, or else CI's optimized build, which it brings up to date.
set -euo pipefail
cd "$(dirname "$0")/.."

if [ -z "${CARTWHEEL_BINARY-}" ]; then
  # The tests turn this feature on. Without it here, they would compile tokio and the node a second time.
  cargo build --profile optimized --features tokio/test-util --locked
  CARTWHEEL_BINARY=${CARGO_TARGET_DIR:-target}/optimized/cartwheel
fi
realpath -e "$CARTWHEEL_BINARY"
