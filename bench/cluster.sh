#!/usr/bin/env bash
# Compares three Cartwheel nodes with three processes that only replicate, on this machine. Both get the same
# load in turn: first durable puts, then gets. docs/measurements.md has the results.
#
#   bench/cluster.sh [OPTION...]
#
#   --etcd              also compare with a three-member etcd
#   --baseline=BINARY   also compare with three nodes of another build
#   --fresh             measure empty stores, instead of first filling them until they merge tables
#
# Other options go to `cartwheel bench`. The clusters run in TMPDIR, on ports from PORT - 11 to PORT + 124
# (default 21098). CARTWHEEL, REPLICATOR and LOAD_FOR_ETCD name prebuilt binaries, and ETCD an etcd that is not
# on PATH.
set -euo pipefail
root=$(realpath "$(dirname "$0")/..")
source "$root/ci/nodes.sh"
port=${PORT:-21098}
# `dev` would record whole values, which other nodes do not.
export CARTWHEEL_SET_FLIGHT_VALUES=${CARTWHEEL_SET_FLIGHT_VALUES:-none}

peers=(replicator)
options=()
is_fresh=false
for option; do
  case $option in
    --etcd) peers=(etcd "${peers[@]}") ;;
    --baseline=*) baseline=$(realpath -e "${option#*=}") && peers+=(baseline) ;;
    --fresh) is_fresh=true ;;
    *) options+=("$option") ;;
  esac
done

build() { # build WORKSPACE TARGET_DIRECTORY PACKAGE: prints the path of the binary
  cd "$root/$1" && cargo build --release --locked -p "$3" && realpath "${CARGO_TARGET_DIR:-$root/$2}/release/$3"
}

if [ "${peers[0]}" = etcd ]; then
  etcd=$(command -v "${ETCD:-etcd}") || {
    echo "${ETCD:-etcd} is missing. Install Debian's etcd-server or conda-forge's etcd, and put it on PATH or set ETCD=path." >&2
    exit 2
  }
  etcd_bench=${LOAD_FOR_ETCD:-$(build bench target/madsim cartwheel-etcd-bench)}
fi
cartwheel=${CARTWHEEL:-$(build . target cartwheel)}
replicator=${REPLICATOR:-$(build bench target/madsim cartwheel-replicator)}

dir=$(mktemp -d)
trap 'stop_all; rm -rf "$dir"' EXIT

addresses() { echo "127.0.0.1:$1,127.0.0.1:$(($1 + $2)),127.0.0.1:$(($1 + 2 * $2))"; } # addresses FIRST_PORT STEP

# An empty store is cheaper than it will ever be again: it has no tables to look keys up in, or to merge.
fill_until_merging() { # fill_until_merging HTTP_PORT
  $is_fresh && return
  echo "filling the stores until they merge tables" >&2
  for _ in $(seq 100); do
    "$cartwheel" bench "pb://$(addresses $(($1 - 11)) 10)" --workload insert --records 1 --warmup 0s --duration 3s >/dev/null 2>&1
    if curl -fsS "http://127.0.0.1:$1/metrics" | grep '^cartwheel_store_merges[a-z_]* [1-9]' >/dev/null; then return; fi
  done
  echo "the stores have merged no tables within five minutes; --fresh measures them as they are" >&2
  exit 1
}

start_nodes() {
  start_cluster "$cartwheel" "$dir/nodes.out" --data "$dir/nodes" --http-port "$port"
  fill_until_merging "$port"
}

compare() { # compare NAME COMMAND...
  for workload in insert read; do
    printf '\n=== %s: A is Cartwheel, B %s\n' "$workload" "$1"
    "${@:2}" --workload "$workload" --keys uniform "${options[@]}"
  done
}

compare_with_replicator() {
  local first=$((port + 102))
  for member in 0 1 2; do
    start "$dir/replicator-$member.out" "$replicator" "$member" "$first,$((first + 1)),$((first + 2))" --log "$dir/replicator-$member.log"
  done
  start_nodes
  # A replicator does not say when it is ready, but it starts faster than the nodes.
  [ "$(jobs -pr | wc -l)" = 4 ] || { tail -n 5 "$dir"/*.out >&2; exit 1; }
  compare "the bare replicator" "$cartwheel" bench --compare "$nodes" "pb://$(addresses "$first" 1)"
}

compare_with_etcd() {
  local first=$((port + 112)) url=http://127.0.0.1 members= pids=()
  for member in 0 1 2; do members+=${members:+,}m$member=$url:$((first + 10 + member)); done
  for member in 0 1 2; do
    local clients=$url:$((first + member)) peer=$url:$((first + 10 + member))
    start "$dir/etcd-$member.out" "$etcd" --name "m$member" --data-dir "$dir/etcd-$member" --initial-cluster "$members" \
      --listen-client-urls "$clients" --advertise-client-urls "$clients" --listen-peer-urls "$peer" --initial-advertise-peer-urls "$peer"
    pids+=($!)
  done
  for member in 0 1 2; do
    wait_until "${pids[member]}" "$dir/etcd-$member.out" grep 'ready to serve client requests' "$dir/etcd-$member.out"
  done
  start_nodes
  compare "etcd $("$etcd" --version | sed -n 's/^etcd Version: //p')" "$etcd_bench" "$nodes" "$(addresses "$first" 1)"
}

compare_with_baseline() {
  local first=$((port + 50))
  start_cluster "$baseline" "$dir/baseline.out" --data "$dir/baseline" --http-port "$first"
  fill_until_merging "$first"
  start_nodes
  compare "$("$baseline" --version)" "$cartwheel" bench --compare "$nodes" "pb://$(addresses $((first - 11)) 10)"
}

# New nodes for each comparison, so that all start from the same state.
nodes=pb://$(addresses $((port - 11)) 10)
for peer in "${peers[@]}"; do
  "compare_with_$peer"
  stop_all
  rm -rf "${dir:?}"/*
done
