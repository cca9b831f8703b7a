#!/usr/bin/env bash
# Checks that all targets, including the tests, compile for macOS. Nothing is linked or run, so this needs no
# Mac.
set -euo pipefail
cd "$(dirname "$0")/../.."
source ci/cross.sh

mkdir -p "${CARGO_TARGET_DIR:-target}/macos"
work=$(realpath "${CARGO_TARGET_DIR:-target}/macos")

use_target aarch64-apple-darwin "$work/rust"

# The C and C++ code of dependencies would need Apple's SDK. Their build scripts only need the archives to exist.
cat >"$work/ar" <<'EOF'
#!/bin/sh
for argument; do
  case $argument in *.a) : >"$argument" ;; esac
done
EOF
chmod +x "$work/ar"
export CC_aarch64_apple_darwin=true CXX_aarch64_apple_darwin=true AR_aarch64_apple_darwin=$work/ar

cargo check --workspace --all-targets --locked --keep-going "${cross[@]}" --target-dir "$work"
