#!/usr/bin/env bash
# Runs the examples of `cartwheel fuzz -- COMMAND`: each mistake must be found, explained and replayed, and
# the correct program must pass.
#
#   ci/sim/any-language.sh [node] [python] [go] [java] [riak] [celery] [riakdown]
#
# All run by default. The last two are public packages, which are installed from their registries.
# Go and Java are Debian's golang-go and default-jdk-headless
set -euo pipefail
cd "$(dirname "$0")/../.."
cartwheel=$(ci/binary.sh)
root=$PWD
examples=$root/examples
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
cd "$work"

expect() { # expect STATUS WORDS COMMAND...
  local status=0
  "$cartwheel" fuzz --seeds "$seeds" -- "${@:3}" >out || status=$?
  [ $status = "$1" ] && tr -s '\n ' ' ' <out | grep "$2" >/dev/null && return
  cat out
  echo "expected status $1 and \"$2\" from: ${*:3}"
  exit 1
}

finds() { # finds MISTAKE CAUSE
  seeds=100 expect 1 "$2" "${program[@]}" "$1"
  seeds=100 expect 1 "fails again, with the same digest" "${program[@]}" "$1"
}

[ $# -gt 0 ] || set -- node python go java riak celery riakdown
for language; do
  case $language in
    node) program=(node "$examples/fuzz/shop.mjs") ;;
    python) program=(python3 "$examples/fuzz/shop.py") ;;
    go)
      [ -z "$(gofmt -l "$examples/fuzz/go")" ]
      go vet "$examples"/fuzz/go/*.go
      go build -o shop "$examples"/fuzz/go/*.go
      program=(./shop)
      ;;
    java)
      javac -Xlint:all -Werror -d . "$examples/fuzz/Shop.java"
      program=(java Shop)
      ;;
    riak)
      cp "$examples"/node/{package.json,fuzz.mjs} .
      timeout --foreground 10m npm install --silent --no-audit
      program=(node fuzz.mjs)
      ;;
    celery)
      cp "$root"/{ci/sim/packages/celery_results,python/tests/programs/protocol,examples/python/compat}.py .
      python3 -m venv venv
      # Later versions of pip reject Celery's metadata.
      venv/bin/pip install --quiet 'pip<24.1'
      venv/bin/pip install --quiet celery==4.4.7 -r "$examples/python/requirements.txt"
      program=(venv/bin/python celery_results.py)
      ;;
    riakdown)
      cp "$root"/ci/sim/packages/*.mjs .
      timeout --foreground 10m npm install --silent --no-audit --ignore-scripts --prefix . riakdown@1.3.0
      program=(node riakdown.mjs)
      ;;
    *) echo "no such example: $language"; exit 2 ;;
  esac
  case $language in
    celery) seeds=100 expect 1 "a result is lost.*fails again in [1-9]" "${program[@]}" overwrite ;;
    riakdown) finds one-key "an item is lost" ;;
    *)
      finds first-sibling "replaced all that it had read"
      [ "$language" = riak ] || finds retry "That value is made up of"
      ;;
  esac
  seeds=${SEEDS:-100} expect 0 "all passed" "${program[@]}"
  echo "$language: ok"
done
