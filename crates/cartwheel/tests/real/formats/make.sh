#!/bin/sh
# Creates data.tar.gz and, if the release can, backup.tar.gz, export.jsonl and folders.tar.gz in a folder. Run
# it with the binary of that release:
#
#     unshare -rn faketime --exclude-monotonic -m -f -2y ./make.sh /path/to/cartwheel 2
#
# `unshare` creates a separate network, so that the addresses stored in the data can be ones where nothing
# listens on other machines. `faketime` ensures that the short TTLs have expired even on a machine whose clock
# is behind.
set -eu
cartwheel=$(realpath "$1")
here=$(realpath "$2")
ip link set lo up
cd "$(mktemp -d)"
# From 0.1.1 on, nodes send large sets as deltas, give tombstones a retention timestamp, and number retries.
has_format_3() { [ "$("$cartwheel" -V)" != "cartwheel 0.1.0" ]; }
# From 0.1.2 on, nodes grant leases, number retries of data type changes, and merge tables themselves.
has_leases() { "$cartwheel" -V | grep -Eqv '^cartwheel 0\.1\.[01]( |$)'; }
century=3155760000
retention=
if has_format_3; then
    retention=$(printf 'request_timeout_ms = 1000\nreap_after_ms = 1000\ntombstone_retention_ms = 315360000000')
fi
member() {
    mkdir "$1"
    cat >"$1/node.toml" <<EOF
cluster = "shop"
node = "$1"
data = "data"
http = "127.0.0.1:$2"
peer = "127.0.0.1:$3"
partitions = 16
n = 2
$retention
[[member]]
name = "n1"
peer = "127.0.0.1:1"
[[member]]
name = "n2"
peer = "127.0.0.1:2"
EOF
}
member n1 8001 1
member n2 8002 2
"$cartwheel" serve --config n1/node.toml 2>n1/log & n1=$!
"$cartwheel" serve --config n2/node.toml 2>n2/log & n2=$!
trap 'kill $n1 $n2 2>/dev/null || true' EXIT
until curl -sf 127.0.0.1:8001/ready && curl -sf 127.0.0.1:8002/ready; do
    kill -0 $n1 $n2 || { cat n1/log n2/log; exit 1; }
    sleep 0.2
done
sleep 3

keys=127.0.0.1:8001/buckets/carts/keys
put() { curl -sf -X PUT -H 'Content-Type: text/plain' "$@"; }
put -d one "$keys/siblings"
put -d two "$keys/siblings"
put -d three -H 'X-Riak-Index-town_bin: Ulm' "$keys/indexed"
post() { curl -sf -H 'Content-Type: application/json' -d "$2" "127.0.0.1:8001/$1"; }
data_type() {
    post cartwheel/types/create "{\"name\":\"$1s\",\"props\":{\"datatype\":\"$1\"}}"
    post cartwheel/types/activate "{\"name\":\"$1s\"}"
    sleep 1
    post "types/$1s/buckets/b/datatypes/$2" "$3"
}
context_of() { curl -sfi "$keys/$1" | tr -d '\r' | sed -n 's/^[Xx]-[Rr]iak-[Vv]clock: //p'; }
data_type counter visits 5
if has_format_3; then
    put -d first -H "X-Cartwheel-Request-Id: $(printf %032d 7)" -H 'X-Cartwheel-Attempt: 1' "$keys/retried"
    put -d second -H "X-Riak-Vclock: $(context_of retried)" "$keys/retried"
    put -d gone "$keys/stamped"
    curl -sf -X DELETE -H "X-Riak-Vclock: $(context_of stamped)" "$keys/stamped"
    # Both nodes confirm the tombstone in two rounds.
    sleep 10
fi
increment() {
    curl -sf -H 'Content-Type: application/json' -H "X-Cartwheel-Request-Id: $(printf %032d "$2")" \
        -H "X-Cartwheel-Attempt: $3" -d 1 "127.0.0.1:8001/types/counters/buckets/b/datatypes/$1"
}
if has_leases; then
    increment retried 8 1
    # A change after an expiry starts a new generation of its actor.
    post 'types/counters/buckets/b/datatypes/renewed?ttl=1' 3
    sleep 3
    post types/counters/buckets/b/datatypes/renewed 4
    # Everything so far goes into merged tables, and the rest stays in the journal.
    "$cartwheel" cluster compact --node http://127.0.0.1:8001
fi
# The releases that can export also support expiry.
can_export() { "$cartwheel" export --help >/dev/null 2>&1; }
if can_export; then
    data_type set "k?ttl=$century" '{"add_all":["milk","eggs"]}'
    post "types/sets/buckets/b/datatypes/k?ttl=$century" '{"remove":"eggs"}'
    data_type map k '{"update":{"name_register":"Ann","paid_flag":"enable"}}'
    data_type gset k '{"add_all":["rice"]}'
    data_type hll k '{"add_all":["a","b"]}'
    curl -sf -X PUT -H 'Content-Type: application/json' -d "{\"props\":{\"ttl\":$century}}" 127.0.0.1:8001/buckets/sessions/props
    put -d lasting -H 'X-Riak-Meta-shop: 7' 127.0.0.1:8001/buckets/sessions/keys/lasting
    # These expire after the files are written.
    put -d over "$keys/expired-since?ttl=60"
    put -d over "$keys/siblings?ttl=60"
    post 'types/counters/buckets/b/datatypes/expired?ttl=60' 3
    "$cartwheel" export "$here/export.jsonl" --node http://127.0.0.1:8001
    put -d over "$keys/expired-before?ttl=1"
fi
# The journal holds later updates of a large set as deltas. Kill the node, so that it leaves its journal
# behind.
signal=TERM
if has_format_3; then
    signal=KILL
    post types/sets/buckets/b/datatypes/large "{\"add_all\":[$(seq -s, -f '"%0100g"' 200)]}"
    for element in a b c d; do post types/sets/buckets/b/datatypes/large "{\"add\":\"$element\"}"; done
fi
put -d gone "$keys/deleted"
# From now on, n1 stores hints for n2, and does not remove any tombstones.
kill -9 $n2
curl -sf -X DELETE -H "X-Riak-Vclock: $(context_of 'deleted?r=1')" "$keys/deleted?w=1&r=1"
put -d owed "$keys/owed?w=1"
if has_leases; then
    # Without a lease from n2, a counter keeps more than the 512 request IDs that 0.1.1 can read.
    sleep 2
    for request in $(seq 1001 1520); do increment 'busy?w=1' "$request" 0; done
fi
sleep 3
# Up to 0.2.0, a node makes backups of itself.
if "$cartwheel" cluster backup --help >/dev/null 2>&1; then
    "$cartwheel" cluster backup old --node http://127.0.0.1:8001
    tar -C n1/backups -Sc old | gzip -9 >"$here/backup.tar.gz"
fi
kill -s $signal $n1
wait $n1 || true
tar -C n1 -Sc data | gzip -9 >"$here/data.tar.gz"

# Writes what `backup create` leaves of three members with N = 3: `complete`, `killed` and `member-down`. From
# 0.2.0 on, also `nightly`, whose second backup shares files with its first.
backup_folders() {
    cd "$(mktemp -d)"
    pids=
    trap 'kill $pids 2>/dev/null || true' EXIT
    for number in 1 2 3; do
        member n$number 800$number $number
        sed -i 's/^n = 2$/n = 3/' n$number/node.toml
        printf '[[member]]\nname = "n3"\npeer = "127.0.0.1:3"\n' >>n$number/node.toml
        "$cartwheel" serve --config n$number/node.toml 2>n$number/log &
        pids="$pids $!"
    done
    n3=$!
    for number in 1 2 3; do
        curl -sf --retry 60 --retry-delay 1 --retry-all-errors 127.0.0.1:800$number/ready
    done
    sleep 3

    for number in $(seq 40); do put -d "value-$number" "$keys/key-$number?w=all"; done
    put -d one "$keys/siblings?w=all"
    put -d two "$keys/siblings?w=all"
    put -d gone "$keys/deleted?w=all"
    curl -sf -X DELETE -H "X-Riak-Vclock: $(context_of deleted)" "$keys/deleted?w=all"
    data_type counter 'visits?w=all' 5
    export CARTWHEEL_NODE=http://127.0.0.1:8001
    "$cartwheel" backup create complete

    nightly=
    if "$cartwheel" backup create --help | grep -q -- --full; then
        nightly=nightly
        put -d first "$keys/first-night?w=all"
        put -d first "$keys/every-night?w=all"
        "$cartwheel" backup create nightly --keep 3
        sleep 2
        curl -sf -X DELETE -H "X-Riak-Vclock: $(context_of first-night)" "$keys/first-night?w=all"
        put -d second -H "X-Riak-Vclock: $(context_of every-night)" "$keys/every-night?w=all"
        put -d second "$keys/second-night?w=all"
        "$cartwheel" backup create nightly --keep 3
    fi

    # At this rate, the command has copied a part of each member when it is killed.
    "$cartwheel" backup create killed --rate-limit 1kB &
    sleep 6
    kill -9 $!
    wait $! || true

    kill -9 $n3
    put -d owed "$keys/owed"
    sleep 3
    "$cartwheel" backup create member-down || [ $? = 1 ]
    tar -Sc complete killed member-down $nightly | gzip -9 >"$here/folders.tar.gz"
}
if "$cartwheel" backup create --help >/dev/null 2>&1; then backup_folders; fi
ls -l "$here"
