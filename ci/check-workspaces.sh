#!/usr/bin/env bash
# Checks formatting, lints and licences of the workspaces that share no build with the main one.
set -euo pipefail
cd "$(dirname "$0")/.."
# Nothing here needs optimized code or line tables.
export CARGO_PROFILE_DEV_OPT_LEVEL=0 CARGO_PROFILE_DEV_DEBUG=false

# The fuzz targets are a separate workspace. They are only built here, so that they stay usable. The tests run their corpus.
# Lints link nothing, so libFuzzer need not be compiled.
(cd fuzz && cargo fmt --check && CUSTOM_LIBFUZZER_PATH=/dev/null cargo clippy --locked --target-dir "${CARGO_TARGET_DIR:-../target}" -- -D warnings)

# The benchmark is a separate workspace with its own compiler flags (bench/.cargo/config.toml).
(cd bench && cargo fmt --all --check && cargo clippy --workspace --all-targets --locked -- -D warnings)
# The node under madsim is a separate workspace too.
(cd madsim && cargo fmt --check && cargo clippy --all-targets --locked -- -D warnings)

# The test of this generator fails if the code of a .proto file is out of date.
(cd ci/protos && cargo fmt --check && cargo clippy --all-targets --locked -- -D warnings && cargo test --quiet --locked)

PATH=$PATH:$(realpath -m "${CARGO_TARGET_DIR:-target}")/script-tools/conda/bin
for workspace in bench madsim; do
  (cd "$workspace" && cargo fetch --quiet --locked && cargo deny --offline check bans licenses sources)
done
