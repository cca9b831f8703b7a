#!/usr/bin/env bash
# Compares the 99.9th percentile of the latency on a cluster at rest with that while data moves: a fourth node joins, loses its disk, and
# leaves. This takes about a quarter of an hour, and needs 4 GB in TMPDIR. CARTWHEEL names another binary.
set -euo pipefail
cd "$(dirname "$0")/.."

[ -n "${CARTWHEEL:-}" ] || cargo build --release --locked -p cartwheel
cartwheel=${CARTWHEEL:-${CARGO_TARGET_DIR:-target}/release/cartwheel}
export CARTWHEEL_NODE=http://127.0.0.1:21098

dir=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null || true; wait; rm -rf "$dir"' EXIT

bench() {
  "$cartwheel" bench pb://127.0.0.1:21087,127.0.0.1:21097 --workload a --records 300000 --bucket b --rate 1000 "$@" 2>"$dir/bench.log" ||
    { cat "$dir/bench.log" >&2; exit 1; }
}

measure() { # measure PHASE
  bench --no-load --duration 25s |
    awk -v phase="$1" '$1 == "read" { read = $7 } $1 == "update" { print phase, read, $7 }' | tee -a "$dir/results" |
    awk '{ printf "  %-10s reads %5.1f ms, updates %5.1f ms\n", $1, $2, $3 }' >&2
}

# Measures one window after the other until the data has moved, and then the cluster at rest.
measure_transfer() { # measure_transfer PHASE
  local began=$SECONDS
  { "$cartwheel" cluster transfers --watch >/dev/null 2>&1 && echo "  the data had moved after $((SECONDS - began)) s" >&2; } &
  local watch=$!
  while kill -0 "$watch" 2>/dev/null; do measure "$1"; done
  wait "$watch"
  measure rest
}

start_fourth_node() {
  "$cartwheel" serve --config "$dir/nodes/n4/node.toml" 2>>"$dir/n4.log" &
  fourth=$!
  sleep 3
}

commit() { # commit CHANGE
  "$cartwheel" cluster "$1" n4 >/dev/null
  "$cartwheel" cluster commit >/dev/null
}

"$cartwheel" dev --data "$dir/nodes" --http-port 21098 >"$dir/dev.log" 2>&1 &
until grep -qs '^ready' "$dir/dev.log"; do
  kill -0 $! 2>/dev/null || { cat "$dir/dev.log" >&2; exit 1; }
  sleep 0.2
done
echo "loading 300,000 records" >&2
bench --duration 20s --load-time-max 5m >/dev/null
measure rest

"$cartwheel" dev add --data "$dir/nodes" >/dev/null
start_fourth_node
commit join
measure_transfer join

kill "$fourth"
wait "$fourth"
rm -r "$dir/nodes/n4/data"
start_fourth_node
measure_transfer lost-disk

commit leave
measure_transfer leave

# A window at rest can contain a flush, or a pause of the machine. So the ratios compare with the best one.
windows() { grep "^$1 " "$dir/results" | cut -d' ' -f"$2" | sort -g; } # windows PHASE COLUMN
summary() { # summary PHASE COLUMN
  windows "$1" "$2" | awk -v best="$(windows rest "$2" | sed -n 1p)" '{ v[NR] = $1 } END {
    median = (v[int((NR + 1) / 2)] + v[int(NR / 2) + 1]) / 2
    printf "%5.1f ms %4.1f x (%.1f to %.1f)", median, median / best, v[1] / best, v[NR] / best }'
}
echo "p99.9 in windows of 25 s: the median, and as a multiple of the best window at rest (lowest to highest)"
printf '%-10s %7s  %-32s %s\n' '' windows ' reads' ' updates'
for phase in rest join lost-disk leave; do
  printf '%-10s %7s  %-32s %s\n' "$phase" "$(windows "$phase" 2 | wc -l)" "$(summary "$phase" 2)" "$(summary "$phase" 3)"
done
