#!/usr/bin/env bash
# Upgrades two clusters under load from the last release, node by node, and takes them back: one with host names,
# TLS and users (ci/real/one-fault.sh), and one without any security. Needs a clone with its history.
#
# OLD_BINARY names a build of that release, and CARTWHEEL_BINARY the new one.
set -euo pipefail
cd "$(dirname "$0")/../.."

# 0.1.5
release=e35d2f2a
if [ -z "${OLD_BINARY:-}" ]; then
  sources=$(realpath -m "${CARGO_TARGET_DIR:-target}")/release-$release
  OLD_BINARY=$sources/target/debug/cartwheel
  if [ ! -x "$OLD_BINARY" ]; then
    mkdir -p "$sources"
    git archive $release | tar -x -C "$sources"
    cargo build --locked --manifest-path "$sources/Cargo.toml" --target-dir "$sources/target"
  fi
fi
OLD_BINARY=$(realpath -e "$OLD_BINARY")
CARTWHEEL_BINARY=$(ci/binary.sh)
export OLD_BINARY CARTWHEEL_BINARY

FAULTS=0 ci/real/one-fault.sh
unshare --map-root-user --net sh -c 'ip link set lo up && ip address add 192.0.2.1/32 dev lo && exec "$@"' - \
  ci/test.sh --test real open_upgrade -- --ignored
