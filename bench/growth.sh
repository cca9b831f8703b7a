#!/usr/bin/env bash
# Compares the cost of a get, an index query, a listing page and a backup on one node with 0.4 GiB and with 4
# GiB, after a restart. Each store is measured twice: normally, and with the CPU count faked as 16. Takes
# about ten minutes, and needs Linux, `cc`, and 14 GB in TMPDIR. Set CARTWHEEL to use another binary.
set -euo pipefail
cd "$(dirname "$0")/.."
source ci/nodes.sh

[ -n "${CARTWHEEL:-}" ] || cargo build --release --locked -p cartwheel
cartwheel=${CARTWHEEL:-${CARGO_TARGET_DIR:-target}/release/cartwheel}
export CARTWHEEL_NODE=http://127.0.0.1:21198
dir=$(mktemp -d)
trap 'stop_all; rm -rf "$dir"' EXIT
requests=20000

cat >"$dir/node.toml" <<'END'
cluster = "growth"
node = "n1"
data = "data"
http = "127.0.0.1:21198"
pb = "127.0.0.1:21187"
peer = "127.0.0.1:21199"
n = 1
founding_wait_ms = 0
partitions = 8
flight_bytes_max = 0
scrub_interval_ms = 0
member = [{ name = "n1", peer = "127.0.0.1:21199" }]
END
cc -shared -fPIC -xc - -o "$dir/16.so" <<'END'
#include <string.h>
int sched_getaffinity(int pid, size_t size, unsigned char *mask) { memset(mask, 0, size); memset(mask, 255, 2); return 0; }
END

# Prints the bytes that the node has read, and its CPU time in microseconds.
counters() {
  echo "$(awk '$1 == "rchar:" { print $2 }' "/proc/$node/io") $(cat "/proc/$node"/task/*/schedstat | awk '{ ns += $1 } END { printf "%.0f", ns / 1000 }')"
}

wait_for_rest() {
  local before now=-1000000
  until [ -n "${before:-}" ] && ((now - before < 100000)); do
    sleep 2
    before=$now now=$(counters | cut -d' ' -f1)
  done
}

restart() { # restart [LIBRARY]
  [ -z "${node:-}" ] || stop "$node"
  LD_PRELOAD=${1:-} TOKIO_WORKER_THREADS=1 start_node "$cartwheel" "$dir/log" "$dir/node.toml"
  node=$!
  wait_until "$node" "$dir/log" "$cartwheel" cluster ready
  wait_for_rest
}

bench() {
  "$cartwheel" bench pb://127.0.0.1:21187 --bucket b --records "$records" --value-size 4096 --workload c --keys uniform "$@" >"$dir/bench" 2>&1 ||
    { cat "$dir/bench" >&2; exit 1; }
}

# Sends one request per input line. Each line holds curl options, separated by semicolons.
send() { sed 's/$/;output = \/dev\/null;fail;next/' | tr ';' '\n' | sed '$d' | curl --silent --show-error --fail-early --config -; }

write_indexed_keys() {
  seq 0 999 | sed "s|.*|url = $CARTWHEEL_NODE/buckets/b/keys/k&;request = PUT;data = x;header = \"X-Riak-Index-n_int: &\"|" | send
}

gets() { bench --no-load --clients 8 --warmup 0s --operations $requests; }
queries() { awk -v n=$requests -v url="$CARTWHEEL_NODE" 'BEGIN { while (n--) printf "url = %s/buckets/b/index/n_int/%d\n", url, rand() * 1000 }' | send; }
pages() {
  awk -v n=$requests -v url="$CARTWHEEL_NODE" \
    'BEGIN { while (n--) printf "url = %s/buckets/b/index/$key/user%04x/v?max_results=100\n", url, rand() * 60000 }' | send
}

measure() { # measure STORE WORK
  local before
  before=$(counters)
  "$2"
  echo "$before $(counters)" | awk -v store="$1" -v work="$2" -v n=$requests \
    '{ print store, work "-bytes", ($3 - $1) / n; print store, work "-cpu-us", ($4 - $2) / n }' >>"$dir/results"
}

measure_backup() { # measure_backup STORE
  echo 5 >"/proc/$node/clear_refs"
  "$cartwheel" backup create "$dir/copy" >/dev/null
  awk -v store="$1" '$1 == "VmHWM:" { print store, "backup-memory-MiB", $2 / 1024 }' "/proc/$node/status" >>"$dir/results"
  rm -r "$dir/copy"
}

for records in 100000 1000000; do
  echo "loading $records records" >&2
  restart
  ((records > 100000)) || write_indexed_keys
  bench --clients 128 --load-time-max 20m --operations 1
  wait_for_rest
  for library in "" "$dir/16.so"; do
    store=$records${library:+/16}
    echo "measuring $store" >&2
    restart "$library"
    for work in gets queries pages; do measure "$store" $work; done
    measure_backup "$store"
  done
done

awk '{ value[$1, $2] = $3; if (!seen[$2]++) names[++count] = $2 }
  END {
    printf "%-18s %9s %9s %9s %9s %14s\n", "", "0.4 GiB", "16 cores", "4 GiB", "16 cores", "highest ratio"
    for (i = 1; i <= count; i++) {
      a = value[100000, names[i]]; b = value["100000/16", names[i]]; c = value[1000000, names[i]]; d = value["1000000/16", names[i]]
      most = b > c ? b : c; most = most > d ? most : d
      printf "%-18s %9.0f %9.0f %9.0f %9.0f %14.2f\n", names[i], a, b, c, d, most / (a > 1 ? a : 1)
    }
  }' "$dir/results"
