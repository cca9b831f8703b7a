#!/usr/bin/env bash
# Fails if a change of the public API breaks programs that were written for the last release.
#
#   ci/api.sh [release]      `release` then makes the present API the released one
set -euo pipefail
cd "$(dirname "$0")/.."
API_JSON=$(mktemp -d)
trap 'rm -rf "$API_JSON"' EXIT
export API_JSON API_CRATES="cartwheel_app cartwheel_check cartwheel_client cartwheel_core cartwheel_sim"

python3 -B ci/api/test_compare.py
# With the whole workspace, the dependencies are those that ci/check.sh has compiled. The unique flag keeps cargo from skipping a crate.
RUSTDOC=$PWD/ci/api/rustdoc.sh RUSTDOCFLAGS="--cfg run_${API_JSON##*.}" \
  cargo doc --quiet --workspace --lib --no-deps --locked --features cartwheel-client/testing
python3 -B ci/api/compare.py ci/api/released.txt "$API_JSON" "$@"
