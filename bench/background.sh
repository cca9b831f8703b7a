#!/usr/bin/env bash
# Compares the 99.9th percentile of the latency on a cluster at rest with that while data moves. In each round a fourth node joins, loses
# its disk, and leaves. A round takes about three minutes, and the cluster needs 3 GB in TMPDIR. CARTWHEEL names another binary.
#
#   bench/background.sh [ROUNDS]
set -euo pipefail
cd "$(dirname "$0")/.."
rounds=${1:-5}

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

measure_transfer() { # measure_transfer PHASE
  local began=$SECONDS
  measure "$1"
  "$cartwheel" cluster transfers --watch >/dev/null 2>&1
  echo "  the data had moved after $((SECONDS - began)) s" >&2
}

start_node() {
  "$cartwheel" serve --config "$dir/nodes/$node/node.toml" 2>>"$dir/$node.log" &
  process=$!
  sleep 3
}

stop_node_and_delete_its_data() {
  kill "$process"
  wait "$process"
  rm -r "$dir/nodes/$node/data"
}

commit() { # commit CHANGE
  "$cartwheel" cluster "$1" "$node" >/dev/null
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

for round in $(seq "$rounds"); do
  echo "round $round of $rounds" >&2
  node=n$((round + 3))
  "$cartwheel" dev add --data "$dir/nodes" >/dev/null
  start_node
  commit join
  measure_transfer join
  stop_node_and_delete_its_data
  start_node
  measure_transfer lost-disk
  commit leave
  measure_transfer leave
  stop_node_and_delete_its_data
  sleep 10
  measure rest
done

# A phase at rest can contain a flush, or a pause of the machine. So a round is compared with the better of the two beside it.
ratios() { # ratios PHASE COLUMN
  awk -v phase="$1" -v column="$2" '
    $1 == phase { busy = $column }
    $1 == "rest" { if (busy) print busy / (before < $column ? before : $column); before = $column }' "$dir/results" | sort -g |
    awk '{ v[NR] = $1 } END { printf "%.1f (%.1f to %.1f)", (v[int((NR + 1) / 2)] + v[int(NR / 2) + 1]) / 2, v[1], v[NR] }'
}
echo "p99.9 as a multiple of that at rest: median of $rounds rounds (lowest to highest)"
printf '%-10s %-20s %s\n' '' reads updates
for phase in join lost-disk leave; do
  printf '%-10s %-20s %s\n' "$phase" "$(ratios "$phase" 2)" "$(ratios "$phase" 3)"
done
