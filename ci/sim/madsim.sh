#!/usr/bin/env bash
# Runs the production node under madsim: 200 seeds, every tenth of them twice. Then checks that the planted
# bugs are found.
set -euo pipefail
cd "$(dirname "$0")/../../madsim"
seeds=${1:-0..200}

cargo run --quiet --locked -- --seeds "$seeds" >/dev/null
cargo test --quiet --locked
