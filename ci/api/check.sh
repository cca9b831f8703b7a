#!/usr/bin/env bash
# Fails if a public API change breaks programs written for the last release.
#
#   ci/api/check.sh [release]      `release` also records the current API as released
set -euo pipefail
cd "$(dirname "$0")/../.."
API_JSON=$(mktemp -d)
trap 'rm -rf "$API_JSON"' EXIT
export API_JSON API_CRATES="cartwheel_app cartwheel_check cartwheel_client cartwheel_core cartwheel_sim"

python3 -B ci/api/test_compare.py
# Documenting the whole workspace reuses the dependencies that ci/lint/check.sh compiled. The unique flag keeps
# cargo from skipping a crate.
RUSTDOC=$PWD/ci/api/rustdoc.sh RUSTDOCFLAGS="--cfg run_${API_JSON##*.}" \
  cargo doc --quiet --workspace --lib --no-deps --locked --features cartwheel-client/testing
python3 -B ci/api/compare.py ci/api/released.txt "$API_JSON" "$@"
