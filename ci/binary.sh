#!/usr/bin/env bash
# Prints the path of the binary under test: $CARTWHEEL_BINARY if set, or else CI's optimized build, which is
# rebuilt if needed.
#
#   ci/binary.sh [cartwheel-lab]      with that name, it builds only the simulator
set -euo pipefail
cd "$(dirname "$0")/.."
name=${1:-cartwheel}

if [ -z "${CARTWHEEL_BINARY-}" ]; then
  # The tests enable this feature. Without it here, they would recompile tokio and the node.
  cargo build --profile optimized --features tokio/test-util --locked --bin "$name"
  CARTWHEEL_BINARY=${CARGO_TARGET_DIR:-target}/optimized/$name
fi
realpath -e "$CARTWHEEL_BINARY"
