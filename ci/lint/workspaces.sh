#!/usr/bin/env bash
# Checks formatting, lints and licences of the workspaces that share no build with the main one.
set -euo pipefail
cd "$(dirname "$0")/../.."
# Nothing here needs optimized code or line tables.
export CARGO_PROFILE_DEV_OPT_LEVEL=0 CARGO_PROFILE_DEV_DEBUG=false

# The fuzz targets are a separate workspace. They are only compiled here, to keep them working; the tests run
# their corpus. Clippy does not link, so libFuzzer need not be built.
(cd fuzz && cargo fmt --check && CUSTOM_LIBFUZZER_PATH=/dev/null cargo clippy --locked --target-dir "${CARGO_TARGET_DIR:-../target}" -- -D warnings)

# The benchmark is a separate workspace with its own compiler flags (bench/.cargo/config.toml).
(cd bench && cargo fmt --all --check && cargo clippy --workspace --all-targets --locked -- -D warnings)
# The node under madsim is a separate workspace too.
(cd madsim && cargo fmt --check && cargo clippy --all-targets --locked -- -D warnings)

# These tests fail if generated code or the core's codec disagrees with a .proto file.
(cd ci/protos && cargo fmt --check && cargo clippy --all-targets --locked -- -D warnings && cargo test --quiet --locked)

PATH=$PATH:$(realpath -m "${CARGO_TARGET_DIR:-target}")/script-tools/conda/bin
for workspace in bench madsim; do
  (cd "$workspace" && cargo fetch --quiet --locked && cargo deny --offline check bans licenses sources)
done
