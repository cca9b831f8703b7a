#!/usr/bin/env bash
# Checks that all targets, including the tests, compile for macOS. Nothing is linked or run, so this needs no
# Mac. If the toolchain lacks that target, micromamba installs another one under target/.
set -euo pipefail
cd "$(dirname "$0")/../.."

target=aarch64-apple-darwin
mkdir -p "${CARGO_TARGET_DIR:-target}/macos"
work=$(realpath "${CARGO_TARGET_DIR:-target}/macos")

has_target() { [ -d "$(rustc --print target-libdir --target $target)" ]; }

has_target || PATH=$work/rust/bin:$PATH
if ! has_target; then
  command -v micromamba >/dev/null || { echo "run \`rustup target add $target\`, or install micromamba"; exit 1; }
  version=$(sed -n 's/^rust-version = "\(.*\)"/\1/p' Cargo.toml)
  micromamba create -y -p "$work/rust" -c conda-forge "rust>=$version" "rust-std-$target"
fi

# The C code of dependencies would need Apple's SDK. Their build scripts only need the archives to exist.
cat >"$work/ar" <<'EOF'
#!/bin/sh
for argument; do
  case $argument in *.a) : >"$argument" ;; esac
done
EOF
chmod +x "$work/ar"
export CC_aarch64_apple_darwin=true AR_aarch64_apple_darwin=$work/ar

cargo check --workspace --all-targets --locked --keep-going --target $target --target-dir "$work"
