#!/usr/bin/env bash
# Checks that the benchmarks run, not how fast they are. Needs etcd or micromamba, and a binary from
# `cargo build --release`.
set -euo pipefail
cd "$(dirname "$0")/../.."
CARTWHEEL=$(realpath "${CARTWHEEL:-${CARGO_TARGET_DIR:-target}/release/cartwheel}")

cargo build --quiet --locked -p cartwheel-client --example costs_driver
RUST_DRIVER=$(realpath "${CARGO_TARGET_DIR:-target}/debug/examples/costs_driver")

cd bench
cargo test --workspace --quiet --locked
cargo build --workspace --quiet --locked
target=$(realpath "${CARGO_TARGET_DIR:-../target/madsim}")
"$target/debug/cartwheel-bench" --quick --json >/dev/null

if ! command -v "${ETCD:-etcd}" >/dev/null && command -v micromamba >/dev/null; then
  export ETCD=$target/etcd/bin/etcd
  [ -x "$ETCD" ] || micromamba create -y -q -p "$target/etcd" -c conda-forge etcd >/dev/null
fi
export CARTWHEEL RUST_DRIVER REPLICATOR=$target/debug/cartwheel-replicator LOAD_FOR_ETCD=$target/debug/cartwheel-etcd-bench
./cluster.sh --etcd --fresh --baseline="$CARTWHEEL" --duration 500ms --warmup 100ms --rounds 1 --records 100 --clients 6 --timeout 1m >/dev/null
python3 -B costs --quick --baseline "$CARTWHEEL" >/dev/null
