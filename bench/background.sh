#!/usr/bin/env bash
# Compares p99.9 latency on a stable cluster with that during data transfers: a fourth node joins, loses its
# disk, and leaves. Takes about eight minutes and needs 8 GB in TMPDIR. Set CARTWHEEL to use another binary.
#
#   bench/background.sh [SECONDS_PER_MEASUREMENT]
set -euo pipefail
cd "$(dirname "$0")/.."
source ci/nodes.sh
seconds=${1:-40}

[ -n "${CARTWHEEL:-}" ] || cargo build --release --locked -p cartwheel
cartwheel=${CARTWHEEL:-${CARGO_TARGET_DIR:-target}/release/cartwheel}
export CARTWHEEL_NODE=http://127.0.0.1:21098
# Keep the OS from flushing build output during a measurement.
sync

dir=$(mktemp -d)
trap 'stop_all; rm -rf "$dir"' EXIT

bench() {
  "$cartwheel" bench pb://127.0.0.1:21087,127.0.0.1:21097 --workload a --records 300000 --bucket b --rate 1000 "$@" 2>"$dir/bench.log" ||
    { cat "$dir/bench.log" >&2; exit 1; }
}

# Prints total CPU time and steal time.
ticks() { awk '$1 == "cpu" { print $2 + $3 + $4 + $5 + $6 + $7 + $8 + $9, $9 }' /proc/stat; }

measure() { # measure PHASE
  echo "measuring: $1" >&2
  local before
  before=$(ticks)
  bench --no-load --duration "${seconds}s" |
    awk -v phase="$1" '$1 == "read" { read = $7 } $1 == "update" { print read, $7, phase }' | tee -a "$dir/results" |
    awk '{ printf "  reads %.1f ms, updates %.1f ms\n", $1, $2 }' >&2
  echo "$before $(ticks)" | awk '{ stolen = 100 * ($4 - $2) / ($3 - $1) }
    stolen >= 3 { printf "  WARNING: the host stole %d %% of the CPU time; repeat the run\n", stolen }' >&2
}

measure_transfer() { # measure_transfer PHASE
  local began=$SECONDS
  {
    "$cartwheel" cluster transfers --watch >/dev/null 2>&1
    echo "  the transfer took $((SECONDS - began)) s" >&2
    ((SECONDS - began >= seconds)) || echo "  WARNING: the measurement outlasted the transfer; choose a shorter one" >&2
  } &
  local watch=$!
  measure "$1"
  wait "$watch"
}

start_fourth_node() {
  start_node "$cartwheel" "$dir/n4.log" "$dir/nodes/n4/node.toml"
  fourth=$!
  sleep 3
}

commit() { # commit CHANGE
  "$cartwheel" cluster "$1" n4 >/dev/null
  "$cartwheel" cluster commit >/dev/null
}

# `dev` would record whole values, which other nodes do not.
export CARTWHEEL_SET_FLIGHT_VALUES=${CARTWHEEL_SET_FLIGHT_VALUES:-none}
start_cluster "$cartwheel" "$dir/dev.log" --data "$dir/nodes" --http-port 21098
echo "loading 300,000 records" >&2
bench --duration 20s --load-time-max 5m >/dev/null
measure "at rest"

"$cartwheel" dev add --data "$dir/nodes" >/dev/null
start_fourth_node
commit join
measure_transfer join

stop "$fourth"
rm -r "$dir/nodes/n4/data"
start_fourth_node
measure_transfer "lost disk"

commit leave
measure_transfer leave
measure "at rest"

# An "at rest" phase can include a compaction or a machine pause, so the better of the two is the baseline.
best() { grep 'at rest$' "$dir/results" | cut -d' ' -f"$1" | sort -g | sed -n 1p; }
printf '%-10s %19s %19s\n' p99.9 reads updates
awk -v read="$(best 1)" -v update="$(best 2)" \
  '{ printf "%-10s %8.1f ms %5.1f x %8.1f ms %5.1f x\n", $3 " " $4, $1, $1 / read, $2, $2 / update }' "$dir/results"
