#!/usr/bin/env bash
# Upgrades two clusters under load from the last release, node by node, and takes them back: one with host names,
# TLS and users (ci/real/one-fault.sh), and one without any security. Then checks that a node of the release
# before that is refused. Needs a clone with its history.
#
# OLD_BINARY and TOO_OLD_BINARY name builds of those releases, and CARTWHEEL_BINARY the new one.
set -euo pipefail
cd "$(dirname "$0")/../.."

# Prints the path of a build of the commit $1. An unoptimized node would fall behind under the load.
build_release() {
  local sources
  sources=$(realpath -m "${CARGO_TARGET_DIR:-target}")/release-$1
  if [ ! -x "$sources/target/optimized/cartwheel" ]; then
    mkdir -p "$sources"
    git archive "$1" | tar -x -C "$sources"
    # A newer compiler has lints that the release denies.
    RUSTFLAGS=--cap-lints=allow cargo build --profile optimized --locked --manifest-path "$sources/Cargo.toml" --target-dir "$sources/target"
  fi
  echo "$sources/target/optimized/cartwheel"
}

OLD_BINARY=$(realpath -e "${OLD_BINARY:-$(build_release e35d2f2a)}")         # 0.1.5
TOO_OLD_BINARY=$(realpath -e "${TOO_OLD_BINARY:-$(build_release be81804c)}") # 0.1.4
CARTWHEEL_BINARY=$(ci/binary.sh)
export OLD_BINARY TOO_OLD_BINARY CARTWHEEL_BINARY

FAULTS=0 ci/real/one-fault.sh
unshare --map-root-user --net sh -c 'ip link set lo up && ip address add 192.0.2.1/32 dev lo && exec "$@"' - \
  ci/test.sh --test real open_upgrade -- --ignored
ci/test.sh --test real too_old_peer -- --ignored
