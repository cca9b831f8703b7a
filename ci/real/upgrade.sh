#!/usr/bin/env bash
# Upgrades two clusters under load from the last release, node by node, and takes them back: one with host names,
# TLS and users (ci/real/one-fault.sh), and one without any security. Needs a clone with its history.
#
# OLD_BINARY names a build of that release, and CARTWHEEL_BINARY the new one.
set -euo pipefail
cd "$(dirname "$0")/../.."

# 0.2.0
release=8bc4a11c
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
sources=$target/release-$release

# An unoptimized node would fall behind under the load, but the test runs no simulation and no import.
build_release() {
  local options=() crate
  for crate in sim app paper explorer tables bulk check spec load plot scenarios; do
    options+=(--config "profile.optimized.package.cartwheel-$crate.opt-level=0")
  done
  mkdir -p "$sources"
  git archive $release | tar -x -C "$sources"
  # With the same features and build folder, it shares some dependencies with today's build. Only their versions keep
  # our own crates apart there.
  if [ "$(grep '^version' Cargo.toml)" = "$(grep '^version' "$sources/Cargo.toml")" ]; then
    echo "Cargo.toml still has the version of the release; raise it first" >&2
    exit 1
  fi
  CARGO_BUILD_BUILD_DIR=$target nice -n 19 cargo build --profile optimized --features tokio/test-util --locked "${options[@]}" \
    --manifest-path "$sources/Cargo.toml" --target-dir "$sources/target"
}

if [ -z "${OLD_BINARY-}" ]; then
  OLD_BINARY=$sources/target/optimized/cartwheel
  [ -x "$OLD_BINARY" ] || build_release
fi
OLD_BINARY=$(realpath -e "$OLD_BINARY")
CARTWHEEL_BINARY=$(ci/binary.sh)
export OLD_BINARY CARTWHEEL_BINARY

FAULTS=0 ci/real/one-fault.sh
unshare --map-root-user --net sh -c 'ip link set lo up && ip address add 192.0.2.1/32 dev lo && exec "$@"' - \
  ci/test.sh --test real open_upgrade -- --ignored
