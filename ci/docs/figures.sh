#!/usr/bin/env bash
# Regenerates the figures in the docs, using the commands shown on their pages.
set -euo pipefail
cd "$(dirname "$0")/../.."

cargo build --release --locked
cargo run --release --locked -p cartwheel-sim --example handoff_storm
npm install --silent --no-save --prefix ci
node ci/pages/pictures.mjs
node ci/pages/animation.mjs
node ci/pages/status_picture.mjs
PATH=$(realpath "${CARGO_TARGET_DIR:-target}")/release:$PATH
cd docs/figures
awk '/^```/ { inside = /^```sh$/; next } inside' ../lab/claims.md ../lab/studies.md | bash -ex
cartwheel museum --flaw overload-feeds-itself --no-fuzz --plot collapse.svg
cartwheel paper all --plot .
