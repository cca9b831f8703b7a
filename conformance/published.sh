#!/usr/bin/env bash
# Runs the unmodified suites of `basho/riak-go-client` and `basho/riak-nodejs-client` against a running
# cluster. No package registry has them, so the variables below must point to checkouts.
#
#   published.sh go|node unit|plain|wide|security
#
# RIAK_GOPATH         colon-separated directories that contain src/github.com/basho/riak-go-client and its imports (basho/backoff, and
#                     golang/protobuf 1.3 or earlier); Go 1.12 or later
# RIAK_NODEJS_CLIENT  a checkout of riak-nodejs-client
# TEST_CA             the certificates that both expect at tools/test-ca, for their unit tests and for `security`
# TOOLS               a directory for temporary files
#
# `plain` needs three nodes with N = 3, and `wide` a cluster with N = 4, for tests that set an `n_val` of 4.
# `security` needs users and TLS, and a node named riak-test. The node listens on RIAK_HOST and RIAK_PORT.
set -euo pipefail

# Copies a checkout, and adds the certificates.
copy() { # copy FROM TO
  rm -rf "$2"
  mkdir -p "$2"
  cp -r "$1/." "$2/"
  rm -rf "$2/tools/test-ca"
  mkdir -p "$2/tools"
  cp -r "$TEST_CA" "$2/tools/test-ca"
}

go_suite() {
  local from= folder into=$TOOLS/gopath/src/github.com/basho/riak-go-client
  for folder in ${RIAK_GOPATH//:/ }; do
    [ -d "$folder/src/github.com/basho/riak-go-client" ] && from=$folder/src/github.com/basho/riak-go-client
  done
  [ -n "$from" ] || { echo "RIAK_GOPATH has no src/github.com/basho/riak-go-client" >&2; exit 1; }
  copy "$from" "$into"
  export GO111MODULE=off GOFLAGS= GOPATH=$TOOLS/gopath:$RIAK_GOPATH
  cd "$into"
  local tags=$1 run
  case $1 in
  unit) run=. tags=none ;;
  wide) run='^TestSetAndResetBucketTypeProperties$' tags=integration ;;
  security) run=WithSecurity ;;
  plain)
    tags=integration
    # Skipped: MapReduce and search; an `n_val` above the cluster's N (9 on a bucket; `wide` covers 4 on a
    # bucket type); and a connection attempt that must time out, which depends on the network.
    run="^($(go test -vet=off -tags integration -list '^(Test|Example)' . | grep -E '^(Test|Example)' |
      grep -vE 'MapReduce|Yokozuna|^TestSetAndResetBucket(Type)?Properties$|^TestConnectionTimeout$' | paste -sd'|'))\$"
    ;;
  esac
  go test -vet=off -tags "$tags" -count=1 -v -run "$run" . >"$TOOLS/go-$1.log" 2>&1 || {
    grep -E -B3 '^ *--- FAIL|^panic|cannot find|^FAIL' "$TOOLS/go-$1.log"
    return 1
  }
  echo "$(grep -c '^--- PASS' "$TOOLS/go-$1.log") tests passed"
}

node_suite() {
  local into=$TOOLS/riak-nodejs-client suite pick=(-g .)
  copy "$RIAK_NODEJS_CLIENT" "$into"
  # The dependencies come from the published package, as do the .proto files, which are a submodule in the
  # checkout.
  ln -sfn "$TOOLS/node/node_modules" "$into/node_modules"
  [ -f "$into/lib/protobuf/riak_pb/src/riak.proto" ] ||
    cp -r "$TOOLS/node/node_modules/basho-riak-client/lib/protobuf/riak_pb" "$into/lib/protobuf/"
  case $1 in
  unit) suite='test/unit/**/*.js' ;;
  wide)
    suite='test/integration/kv/fetchandsetbuckettypeprops.js'
    pick=(-g 'should-store-for-non-default')
    ;;
  security) suite='test/security/*.js' ;;
  plain)
    suite='test/integration/{*.js,core/*.js,crdt/*.js,kv/*.js}'
    # Skipped: MapReduce, search and time series; an `n_val` above the cluster's N (see `wide`); a connection
    # attempt that must time out; and two tests that run their own server, whose shutdown newer versions of
    # Node.js do not detect.
    pick=(-i -g 'should-store-for-non-default|emits-on-connect-timeout|emits-on-(failed|successful)-healthcheck')
    ;;
  esac
  cd "$into"
  NODE_OPTIONS="--no-deprecation --no-warnings" node_modules/.bin/mocha --reporter dot --require test/disable-log "${pick[@]}" "$suite"
}

case $1 in
go) go_suite "$2" ;;
node) node_suite "$2" ;;
*) echo "published.sh go|node unit|plain|wide|security" >&2; exit 2 ;;
esac
