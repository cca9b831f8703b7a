#!/usr/bin/env bash
# Gives five real nodes 30 single faults (pause, kill -9, wrong clock), while the clients for Rust and Python put and delete.
# It fails if an acknowledged key is lost, or a deleted one is back. It needs libfaketime.
#
#   ci/one-fault.sh [OLD_BINARY]      with it, the nodes begin as that build, and are first upgraded one by one under the load
#
# FAULTS sets another number of faults, CARTWHEEL_BINARY another build than CI's, and PYTHON a Python with h11 and urllib3.
set -euo pipefail
OLD_BINARY=${1:-${OLD_BINARY:-}}
OLD_BINARY=${OLD_BINARY:+$(realpath -e "$OLD_BINARY")}
cd "$(dirname "$0")/.."
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")

CARTWHEEL_BINARY=$(ci/binary.sh)
if [ -z "${PYTHON:-}" ]; then
  PYTHON=$target/script-tools/bin/python
  [ -x "$PYTHON" ] || python3 -m venv "$target/script-tools"
  "$PYTHON" -m pip install --quiet h11 urllib3
fi
export OLD_BINARY CARTWHEEL_BINARY PYTHON
ci/test.sh --test real one_fault_trial -- --ignored --nocapture
