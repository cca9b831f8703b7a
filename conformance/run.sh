#!/usr/bin/env bash
# Tests a three-node cluster with Riak's public Python and Node.js clients. The suites in this directory cover
# protocol buffers, HTTP and TLS. The published suites of the Python client and no-riak run too, as do those
# of the Go client and basho-riak-client if RIAK_GOPATH and RIAK_NODEJS_CLIENT point to checkouts (see
# published.sh).
#
#   conformance/run.sh [FEATURE]     runs only the tests whose names contain FEATURE
#
# Set CARTWHEEL to the binary to test. By default, the script builds it.
#
# Needs Python 3.10 or later with venv, and Node.js 26 or later with npm, and downloads the clients. If either
# is missing, the other suites still run, and the script then fails.
set -uo pipefail
cd "$(dirname "$0")/.."
source ci/nodes.sh
only=${1:-}

if [ -n "${CARTWHEEL:-}" ]; then
  cartwheel=$CARTWHEEL
else
  cargo build --release --quiet --locked || exit 1
  cartwheel=$PWD/${CARGO_TARGET_DIR:-target}/release/cartwheel
fi
tools=$PWD/target/riak-clients
work=$(mktemp -d)
failed=0
trap 'stop_all; [ "$failed" = 0 ] && rm -rf "$work" || echo "logs are kept in $work"' EXIT

say() { echo; echo "=== $1"; }
fail() { failed=1; echo "FAILED: $1"; }

cluster() { # cluster NAME HTTP-PORT OPTIONS...
  start_cluster "$cartwheel" "$work/$1.log" --data "$work/$1" --http-port "${@:2}" || { fail "the cluster does not start"; exit 1; }
}

# --- install the clients

python= node=
if command -v python3 >/dev/null && python3 -m venv "$tools/python" >/dev/null 2>&1 &&
  "$tools/python/bin/pip" install --quiet --disable-pip-version-check riak==2.7.0 2>"$work/pip.log"; then
  python=$tools/python/bin/python
  # The package reads a file that is missing from its wheel.
  touch "$("$python" -c 'import sysconfig; print(sysconfig.get_paths()["purelib"])')/README.md"
else
  cat "$work/pip.log" 2>/dev/null
  fail "the Python client could not be installed; its suites were not run"
fi
if command -v npm >/dev/null && mkdir -p "$tools/node" && cp conformance/node/* "$tools/node/" &&
  (cd "$tools/node" && npm ci --silent --no-audit --no-fund >"$work/npm.log" 2>&1); then
  node=node
else
  cat "$work/npm.log" 2>/dev/null
  fail "the Node clients could not be installed; their suites were not run"
fi

python_suite() { # python_suite NAME WORDS...
  [ -n "$python" ] || return 0
  say "$1"
  shift
  (cd conformance/python && "$python" "$@") || fail "python $*"
}
node_suite() {
  [ -n "$node" ] || return 0
  say "$1"
  shift
  (cd "$tools/node" && ONLY=$only NODE_NO_WARNINGS=1 NODE_OPTIONS=--no-deprecation node "$@") || fail "node $*"
}

pb=28087 http=28098 https=28100
export RIAK_PB_PORT=$pb RIAK_HTTP_PORT=$http ADMIN="$cartwheel admin --node http://127.0.0.1:$http"

# --- every request that the clients support

cluster plain $http
conformance/types.sh >"$work/types.log" || { cat "$work/types.log"; fail "bucket types"; }
python_suite "Python, protocol buffers" suite.py pbc --only "$only"
python_suite "Python, HTTP" suite.py http --only "$only"
[ -n "$only" ] || python_suite "migrate.py" migration.py
node_suite "Node, basho-riak-client" basho.js
node_suite "Node, no-riak" no-riak.js
stop_all

# --- the same requests with users, over TLS

cluster tls $http --tls
conformance/types.sh >"$work/types.log" || { cat "$work/types.log"; fail "bucket types"; }
ca=$work/tls/tls/ca.pem
for command in "add-user ada password=swordfish" "add-source ada 127.0.0.1/32 password" "add-user grace" \
  "add-source grace 127.0.0.1/32 certificate" "add-user nobody password=nothing" "add-source nobody 127.0.0.1/32 password"; do
  $ADMIN security $command >>"$work/security.log" 2>&1 || { cat "$work/security.log"; fail "security $command"; }
done
for permission in riak_kv.get riak_kv.put riak_kv.delete riak_kv.list_keys riak_kv.list_buckets riak_kv.index riak_kv.get_preflist \
  riak_kv.mapreduce riak_core.get_bucket riak_core.set_bucket riak_core.get_bucket_type riak_core.set_bucket_type; do
  $ADMIN security grant $permission on any to ada,grace >>"$work/security.log" 2>&1 || { cat "$work/security.log"; fail "grant $permission"; }
done
$ADMIN security enable >>"$work/security.log" 2>&1 || { cat "$work/security.log"; fail "security enable"; }
"$cartwheel" cert client grace --ca "$work/tls/tls" --output "$work" >>"$work/security.log" 2>&1 || { cat "$work/security.log"; fail "cert client"; }
export RIAK_HTTP_PORT=$https
python_suite "Python, protocol buffers, TLS and a password" suite.py pbc --only "$only" --user ada --password swordfish --ca "$ca"
python_suite "Python, HTTP, TLS and a password" suite.py http --only "$only" --user ada --password swordfish --ca "$ca"
python_suite "Python, protocol buffers, a certificate" suite.py pbc --only "put, get" --user grace --ca "$ca" --cert "$work/grace.pem" --key "$work/grace.key"
node_suite "Node, basho-riak-client, TLS and a password" basho.js ada swordfish "$ca"
node_suite "Node, no-riak, TLS and a password" no-riak.js ada swordfish
if [ -n "$python" ]; then
  say "users without permissions"
  (cd conformance/python && "$python" refused.py --ca "$ca" nobody nothing && "$python" refused.py --ca "$ca" ada wrong) || fail "refused.py"
fi
stop_all

# --- the clients' published suites

[ -n "$only" ] && exit "$failed"
export RIAK_TEST_PB_PORT=$pb RIAK_TEST_HTTP_PORT=$http CARTWHEEL_SET_RIAK_DEFAULTS=true
cluster conformance $http
conformance/prepare.sh types >"$work/types.log" || { cat "$work/types.log"; fail "bucket types"; }
python_suite "the Python client's own suite, protocol buffers" conformance.py pbc
python_suite "the Python client's own suite, HTTP" conformance.py http
stop_all

# This suite connects to 127.0.0.1:8087. Tests of MapReduce, search, TLS without forward secrecy, and the
# client's connection pool are skipped.
if [ -n "$node" ]; then
  cluster no-riak 8098
  ADMIN="$cartwheel admin" conformance/prepare.sh no-riak >"$work/types.log" || { cat "$work/types.log"; fail "bucket types"; }
  say "no-riak's own suite"
  (cd "$tools/node/node_modules/no-riak" &&
    NODE_OPTIONS=--no-deprecation ../.bin/mocha --reporter dot test/kv.js test/2i.js test/buckets.js test/other.js test/crdt) ||
    fail "no-riak's own suite"
  stop_all
fi

cluster secure $http --tls
conformance/prepare.sh types >"$work/types.log" || { cat "$work/types.log"; fail "bucket types"; }
conformance/prepare.sh security >"$work/security.log" 2>&1 || { cat "$work/security.log"; fail "security"; }
ca=$work/secure/tls
"$cartwheel" cert client riakuser --ca "$ca" --output "$work" >>"$work/security.log" 2>&1
"$cartwheel" cert authority "$work/other" >>"$work/security.log" 2>&1
export RIAK_TEST_HTTP_PORT=$https RIAK_TEST_SECURITY_CACERT=$ca/ca.pem RIAK_TEST_SECURITY_CERT=$work/riakuser.pem \
  RIAK_TEST_SECURITY_KEY=$work/riakuser.key RIAK_TEST_SECURITY_BAD_CERT=$work/other/ca.pem RIAK_TEST_SECURITY_REVOKED=$work/other/ca.pem
python_suite "the Python client's own suite, protocol buffers, security" conformance.py pbc --security
python_suite "the Python client's own suite, HTTP, security" conformance.py http --security
stop_all

# --- suites that no package registry has

published=()
if [ -n "${RIAK_GOPATH:-}" ] && command -v go >/dev/null; then
  published+=(go)
else
  echo "SKIPPED: the Go client's own suite: no Go, or RIAK_GOPATH names no checkout (conformance/published.sh)"
fi
if [ -n "${RIAK_NODEJS_CLIENT:-}" ] && [ -n "$node" ]; then
  published+=(node)
else
  echo "SKIPPED: basho-riak-client's own suite: no Node.js, or RIAK_NODEJS_CLIENT names no checkout (conformance/published.sh)"
fi
[ ${#published[@]} -gt 0 ] || exit "$failed"
published() { # published HEADING PART
  local client
  for client in "${published[@]}"; do
    say "the $client client's own suite$1"
    conformance/published.sh "$client" "$2" || fail "published.sh $client $2"
  done
}
export TOOLS=$tools TEST_CA=$work/test-ca RIAK_HOST=127.0.0.1 RIAK_PORT=$pb

cluster riak-test $http --tls
ca=$work/riak-test/tls n1=$work/riak-test/n1
mkdir -p "$TEST_CA/certs" "$TEST_CA/private"
{
  rm "$n1/n1.pem" "$n1/n1.key" &&
    "$cartwheel" cert node n1 --host riak-test --ca "$ca" --output "$n1" &&
    "$cartwheel" cert client riakuser --ca "$ca" --output "$TEST_CA" &&
    cp "$ca/ca.pem" "$TEST_CA/certs/cacert.pem" &&
    cp "$TEST_CA/riakuser.pem" "$TEST_CA/certs/riakuser-client-cert.pem" &&
    cp "$TEST_CA/riakuser.key" "$TEST_CA/private/riakuser-client-cert-key.pem" &&
    openssl pkcs12 -export -passout pass: -in "$TEST_CA/riakuser.pem" -inkey "$TEST_CA/riakuser.key" \
      -out "$TEST_CA/certs/riakuser-client-cert.pfx" &&
    conformance/prepare.sh security
} >"$work/security.log" 2>&1 || { cat "$work/security.log"; fail "certificates and users"; }
for _ in $(seq 100); do
  grep -q 'used what="certificates for clients"' "$n1/node.log" && break
  sleep 0.2
done
published ", the client alone" unit
published ", security" security
stop_all

cluster published $http
conformance/prepare.sh types >"$work/types.log" || { cat "$work/types.log"; fail "bucket types"; }
published "" plain
stop_all

CARTWHEEL_SET_N=4 cluster wide $http --nodes 4
conformance/prepare.sh types >"$work/types.log" || { cat "$work/types.log"; fail "bucket types"; }
published " with N = 4" wide
stop_all

exit "$failed"
