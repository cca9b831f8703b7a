#!/usr/bin/env bash
# Compares three Cartwheel nodes with three processes that only replicate, on this machine. Both get the same
# load in turn: first durable puts, then gets. See docs/operate/benchmarks.md for the environment variables.
#
#   bench/cluster.sh [--etcd] [OPTION...]      `--etcd` also compares with a three-member etcd; other options go to `cartwheel bench`
set -euo pipefail
root=$(realpath "$(dirname "$0")/..")
source "$root/ci/nodes.sh"
port=${PORT:-21098}
# `dev` would record whole values, which other nodes do not.
export CARTWHEEL_SET_FLIGHT_VALUES=${CARTWHEEL_SET_FLIGHT_VALUES:-none}

peers=(replicator)
options=()
for option; do
  if [ "$option" = --etcd ]; then peers=(etcd replicator); else options+=("$option"); fi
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

start_nodes() { start_cluster "$cartwheel" "$dir/nodes.out" --data "$dir/nodes" --http-port "$port"; }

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

# Use fresh nodes for each comparison, so that both clusters start empty.
nodes=pb://$(addresses $((port - 11)) 10)
for peer in "${peers[@]}"; do
  "compare_with_$peer"
  stop_all
  rm -rf "${dir:?}"/*
done
