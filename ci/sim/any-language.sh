#!/usr/bin/env bash
# Runs the examples of `cartwheel fuzz -- COMMAND`: each mistake must be found, explained and replayed, and
# the correct program must pass.
#
#   ci/sim/any-language.sh [node] [go] [java] [riak]     all by default; Go and Java are Debian's golang-go and default-jdk-headless
set -euo pipefail
cd "$(dirname "$0")/../.."
cartwheel=$(ci/binary.sh)
examples=$PWD/examples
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

[ $# -gt 0 ] || set -- node go java riak
for language; do
  case $language in
    node) program=(node "$examples/fuzz/shop.mjs") ;;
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
      timeout 10m npm install --silent --no-audit
      program=(node fuzz.mjs)
      ;;
    *) echo "no such example: $language"; exit 2 ;;
  esac
  finds first-sibling "replaced all that it had read"
  [ "$language" = riak ] || finds retry "That value is made up of"
  seeds=${SEEDS:-100} expect 0 "all passed" "${program[@]}"
  echo "$language: ok"
done
