#!/usr/bin/env bash
# Checks the Prometheus and Grafana files: each alert fires in its test, Prometheus scrapes three nodes, and
# each dashboard query returns data. Needs prometheus, promtool, jq and curl, and a binary from
# `cargo build --release`.
set -euo pipefail
cd "$(dirname "$0")/../.."
source ci/nodes.sh
cartwheel=${CARTWHEEL_BINARY:-${CARGO_TARGET_DIR:-target}/release/cartwheel}
port=${PORT:-28098}
prometheus=127.0.0.1:$((port + 50))

fail() { echo "$*" >&2; exit 1; }
for tool in prometheus promtool jq curl "$cartwheel"; do
  command -v "$tool" >/dev/null || fail "$tool is missing"
done

promtool check config deploy/prometheus/prometheus.yaml
promtool test rules ci/real/prometheus/*.test.yaml
for alert in $(sed -n 's/.*- alert: //p' deploy/prometheus/alerts.yaml); do
  grep -q "alertname=\"$alert\"" ci/real/prometheus/*.test.yaml || fail "$alert has no test"
done

work=$(mktemp -d)
trap 'stop_all; rm -rf "$work"' EXIT

eventually() { # eventually WHAT COMMAND...
  for _ in {1..240}; do "${@:2}" && return; sleep 0.5; done
  tail "$work"/*.log >&2
  fail "not in time: $1"
}

has_data() { # has_data QUERY: NaN, such as a percentile of zero requests, does not count as data
  curl -s "$prometheus/api/v1/query" --data-urlencode "query=$1" | jq -en 'input | any(.data.result[]?; .value[1] != "NaN")' &>/dev/null
}

write_and_read() {
  for key in {1..5}; do
    curl -sf -X PUT -H 'Content-Type: text/plain' -d milk "127.0.0.1:$port/buckets/carts/keys/$1-$key"
    curl -sf -o /dev/null "127.0.0.1:$port/buckets/carts/keys/$1-$key"
  done
}

start_cluster "$cartwheel" "$work/dev.log" --tls --data "$work/dev" --http-port "$port"
cp deploy/prometheus/alerts.yaml "$work"
sed "s/_interval: .*/_interval: 1s/; s/:8098/:$port/; s/:8108/:$((port + 10))/; s/:8118/:$((port + 20))/" deploy/prometheus/prometheus.yaml >"$work/prometheus.yaml"
start "$work/prometheus.log" prometheus --config.file "$work/prometheus.yaml" --storage.tsdb.path "$work/tsdb" --web.listen-address "$prometheus"
write_and_read before
eventually "three nodes are scraped" has_data 'sum(cartwheel_serves{job="cartwheel"}) == 3'
eventually "all clocks are compared" has_data 'count(cartwheel_clock_offset_seconds) == 6'
# A rule that misspells a check would never fire.
for check in $(sed -n 's/.*{check=~\?"\([a-z_|]*\)".*/\1/p' deploy/prometheus/alerts.yaml | tr '|' ' '); do
  eventually "all nodes report $check" has_data "count(cartwheel_health_check_failed{check=\"$check\"}) == 3"
done

# Hints and failed requests have series only after a fault.
kill -KILL "$(awk '$1 == "n3" && $3 == "pid" { print $4 }' "$work/dev.log")"
write_and_read after
curl -s -o /dev/null "127.0.0.1:$port/buckets/carts/keys/before-1?pr=3&timeout=1000"

mapfile -t queries < <(jq -r '.panels[].targets[]?.expr' deploy/grafana/dashboard.json | sed 's/$instance/.*/g; s/$__rate_interval/5m/g')
[ "${#queries[@]}" -gt 0 ] || fail "the dashboard has no queries"
for query in "${queries[@]}"; do
  eventually "$query" has_data "$query"
done
eventually "the killed node is noticed" has_data 'ALERTS{alertname="CartwheelNodeNotServing"}'
echo "Prometheus has scraped 3 nodes, and all ${#queries[@]} queries of the dashboard return data"
