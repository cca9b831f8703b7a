#!/usr/bin/env bash
# Builds target/playground.html: the explorer page with the simulator as WebAssembly, in one file. Needs Node.
#
#   ci/site/playground.sh [clippy]      `clippy` lints the WebAssembly crate instead
set -euo pipefail
cd "$(dirname "$0")/../.."
source ci/cross.sh
wasm=wasm32-unknown-unknown
mkdir -p "${CARGO_TARGET_DIR:-target}"
target=$(cd "${CARGO_TARGET_DIR:-target}" && pwd)

use_target $wasm "$target/wasm/rust"

# A scenario can come from anybody's link, so the memory has a limit: 1 GiB, of which 8 MiB are the stack.
# Paths in panic messages must not reveal the directories of the machine that built the page.
export RUSTFLAGS="-Clink-arg=--max-memory=1073741824 -Clink-arg=-zstack-size=8388608 --remap-path-prefix=${CARGO_HOME:-$HOME/.cargo}=cargo"
options=(--package cartwheel-playground "${cross[@]}" --target-dir "$target/wasm/build" --locked)
if [ "${1-}" = clippy ]; then
  exec cargo clippy "${options[@]}" -- -D warnings
fi
cargo build "${options[@]}" --profile wasm
npm install --silent --no-save --prefix ci
node ci/site/playground.mjs "$target/wasm/build/$wasm/wasm/cartwheel_playground.wasm" "$target/playground.html"
