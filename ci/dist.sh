#!/usr/bin/env bash
# Builds the release binary with link-time and profile-guided optimization, and checks it.
#
#   ci/dist.sh                 builds target/dist/cartwheel
#   ci/dist.sh train           only records the profile, and prints the variables for a build with `--profile dist`, such as maturin's
#   ci/dist.sh check BINARY    checks that a binary reports this commit, and reproduces the committed digests
#
# Needs an llvm-profdata that matches rustc's LLVM version. Training runs three nodes on loopback, on ports
# around $PORT (23098).
set -euo pipefail
cd "$(dirname "$0")/.."
source ci/nodes.sh
mkdir -p "${CARGO_TARGET_DIR:-target}"
target=$(cd "${CARGO_TARGET_DIR:-target}" && pwd)
binary=$target/${CARGO_BUILD_TARGET:+$CARGO_BUILD_TARGET/}dist/cartwheel
port=${PORT:-23098}

fail() { echo "ci/dist.sh: $*" >&2; exit 1; }
step() { echo "=== $* ($(date -u +%H:%M:%S))" >&2; }

CARTWHEEL_COMMIT=${CARTWHEEL_COMMIT:-$(git rev-parse HEAD)} || fail "a released binary must name its commit; set CARTWHEEL_COMMIT"
export CARTWHEEL_COMMIT
# Otherwise clang would instrument the C libraries too, possibly with a different profile format.
export CFLAGS="${CFLAGS-} -fno-profile-generate -fno-profile-use"

find_profdata() {
  local version tool
  version=$(rustc -vV | sed -n 's/^LLVM version: \([0-9]*\).*/\1/p')
  for tool in "$(rustc --print target-libdir)/../bin/llvm-profdata" "llvm-profdata-$version" llvm-profdata; do
    if [[ $("$tool" --version 2>/dev/null) == *"version $version."* ]]; then echo "$tool"; return; fi
  done
  fail "llvm-profdata $version is missing; run \`rustup component add llvm-tools\`, or install Debian's llvm-$version"
}

load_a_cluster() { # load_a_cluster DIRECTORY
  local cluster pb http options
  start_cluster "$binary" "$1/nodes.log" --data "$1/nodes" --http-port "$port" || fail "PORT moves the nodes to other ports"
  cluster=$!
  pb=pb://127.0.0.1:$((port - 11)),127.0.0.1:$((port - 1)),127.0.0.1:$((port + 9))
  http=http://127.0.0.1:$port,127.0.0.1:$((port + 10)),127.0.0.1:$((port + 20))
  # Fixed operation counts, unlike durations, give the same mix on every machine. There are enough inserts to
  # flush and compact tables.
  options=(--records 10000 --warmup 0s --duration 5m --allow-failed 5)
  "$binary" bench "$pb" --workload insert --operations 150000 "${options[@]}"
  "$binary" bench "$pb" --workload a --operations 100000 "${options[@]}"
  "$binary" bench "$pb" --workload read --keys uniform --operations 200000 "${options[@]}"
  "$binary" bench "$http" --workload a --operations 50000 "${options[@]}"
  # A process writes its profile on exit.
  stop "$cluster"
}

train() {
  local profdata work=$target/dist-profile
  profdata=$(find_profdata)
  rm -rf "$work"
  mkdir "$work"
  trap stop_all EXIT
  step "1 of 3: build a binary that records its profile"
  # Build scripts are instrumented too, and must not add to the profile.
  LLVM_PROFILE_FILE=/dev/null RUSTFLAGS="${RUSTFLAGS-} -Cprofile-generate=$work/raw" cargo build --profile dist --locked --bin cartwheel
  step "2 of 3: train it on the swarm, and on a cluster under load"
  # These seeds differ from those in ci/sim/digests.txt, which are used to measure speed. Multiple threads would
  # contend for the counters.
  local swarm=("$binary" fuzz --threads 1 --shrink 0s)
  "${swarm[@]}" --seeds 1000..1400 >&2
  "${swarm[@]}" --seeds 1000..1050 --data-types >&2
  "${swarm[@]}" --seeds 1000..1020 --large-data-types >&2
  load_a_cluster "$work" >&2
  "$profdata" merge --output "$work/merged" "$work/raw"
  # Cargo only notices a new profile if its name changes.
  profile=$work/$(cksum <"$work/merged" | cut -d ' ' -f 1).profdata
  mv "$work/merged" "$profile"
  rm -r "$work/raw" "$work/nodes"
  step "the playground, for \`explore --export\`"
  ci/site/playground.sh >&2
  export CARTWHEEL_EMBED_PLAYGROUND=$target/playground.html
}

check() { # check BINARY
  [[ $("$1" --version) == *"(${CARTWHEEL_COMMIT:0:10})" ]] || fail "$1 does not name the commit ${CARTWHEEL_COMMIT:0:10}"
  "$1" fuzz --seeds 0..500 --digests 2>/dev/null | cmp ci/sim/digests.txt - || fail "$1 gives other digests than ci/sim/digests.txt"
  CARTWHEEL_PLAYGROUND= "$1" explore lesson-hints --export "$target/dist-export.html" >/dev/null || fail "$1 has no playground"
}

case ${1-} in
  train)
    train
    printf '%s\n' "RUSTFLAGS=${RUSTFLAGS-} -Cprofile-use=$profile" "CFLAGS=$CFLAGS" \
      "CARTWHEEL_EMBED_PLAYGROUND=$CARTWHEEL_EMBED_PLAYGROUND"
    ;;
  check) check "${2:?which binary?}" ;;
  "")
    train
    step "3 of 3: build with the profile"
    RUSTFLAGS="${RUSTFLAGS-} -Cprofile-use=$profile" cargo build --profile dist --locked --bin cartwheel
    check "$binary"
    echo "$binary: $("$binary" --version), $(($(wc -c <"$binary") / 1000000)) MB"
    ;;
  *) fail "unknown action $1; allowed: train, check" ;;
esac
