#!/usr/bin/env bash
# Compares three Cartwheel nodes with three processes that only replicate, on this machine. Both get the same
# load in turn: first durable puts, then gets. See docs/operate/benchmarks.md for the environment variables.
#
#   bench/cluster.sh [--etcd] [OPTION...]      `--etcd` also compares with a three-member etcd; other options go to `cartwheel bench`
set -euo pipefail
root=$(realpath "$(dirname "$0")/..")
port=${PORT:-21098}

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
started=()
# Nodes write during shutdown, so wait before deleting their directory.
stop() {
  kill "${started[@]}" 2>/dev/null || true
  wait
  started=()
  rm -rf "${dir:?}"/*
}
trap 'stop; rmdir "$dir"' EXIT

start() { # start NAME COMMAND...
  "${@:2}" >"$dir/$1.out" 2>&1 &
  started+=($!)
}

wait_for() { # wait_for NAME PATTERN
  until grep -qs "$2" "$dir/$1.out"; do
    for process in "${started[@]}"; do
      kill -0 "$process" 2>/dev/null || { tail -n 5 "$dir"/*.out >&2; exit 1; }
    done
    sleep 0.2
  done
}

addresses() { echo "127.0.0.1:$1,127.0.0.1:$(($1 + $2)),127.0.0.1:$(($1 + 2 * $2))"; } # addresses FIRST_PORT STEP

compare() { # compare NAME COMMAND...
  for workload in insert read; do
    printf '\n=== %s: A is Cartwheel, B %s\n' "$workload" "$1"
    "${@:2}" --workload "$workload" --keys uniform "${options[@]}"
  done
}

compare_with_replicator() {
  local first=$((port + 102))
  for member in 0 1 2; do
    start "replicator-$member" "$replicator" "$member" "$first,$((first + 1)),$((first + 2))" --log "$dir/replicator-$member.log"
  done
  wait_for nodes ^ready
  compare "the bare replicator" "$cartwheel" bench --compare "$nodes" "pb://$(addresses "$first" 1)"
}

compare_with_etcd() {
  local first=$((port + 112)) url=http://127.0.0.1 members=
  for member in 0 1 2; do members+=${members:+,}m$member=$url:$((first + 10 + member)); done
  for member in 0 1 2; do
    local clients=$url:$((first + member)) peer=$url:$((first + 10 + member))
    start "etcd-$member" "$etcd" --name "m$member" --data-dir "$dir/etcd-$member" --initial-cluster "$members" \
      --listen-client-urls "$clients" --advertise-client-urls "$clients" --listen-peer-urls "$peer" --initial-advertise-peer-urls "$peer"
  done
  for member in 0 1 2; do wait_for "etcd-$member" 'ready to serve client requests'; done
  wait_for nodes ^ready
  compare "etcd $("$etcd" --version | sed -n 's/^etcd Version: //p')" "$etcd_bench" "$nodes" "$(addresses "$first" 1)"
}

# Use fresh nodes for each comparison, so that both clusters start empty.
nodes=pb://$(addresses $((port - 11)) 10)
for peer in "${peers[@]}"; do
  start nodes "$cartwheel" dev --data "$dir/nodes" --http-port "$port"
  "compare_with_$peer"
  stop
done
