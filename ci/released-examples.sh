#!/usr/bin/env bash
# Runs the last release's examples and its scenarios for users, unchanged, with today's crates, Python package and
# binary. Needs a clone with its history, and `ci/tools.sh install all`.
#
#   ci/released-examples.sh [rust] [python] [clients] [scenarios]
#
# All run by default. PROFILE names the build whose libraries the Rust examples link to.
set -euo pipefail
shopt -s inherit_errexit
cd "$(dirname "$0")/.."
. ci/nodes.sh

# 0.2.0
release=8bc4a11c
root=$PWD
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
python=$target/script-tools/bin/python
CARTWHEEL_BINARY=$(ci/binary.sh)
export CARTWHEEL_BINARY

work=$(mktemp -d)
trap 'stop_all; rm -rf "$work"' EXIT
git archive $release examples sim-scenarios crates/{app,cartwheel,sim}/examples python/{examples,conftest.py} ci/real/launcher.py |
  tar -x -C "$work"
cd "$work"

# Cargo would build all dependencies again for another workspace, so rustc gets those of the tests, wherever
# Cargo says that they are.
compile() { # compile FILE RUSTC_OPTION...
  [ -e externs ] || "$root/ci/test.sh" --profile "${PROFILE:-optimized}" --test examples --example c3 --no-run --message-format json-render-diagnostics |
    jq -r '(.filenames[]? | select(test("[.](rlib|so|dylib)$"))) as $file
      | "-Ldependency=\($file | sub("/[^/]*$"; ""))",
        (.target.name | select(test("^(bytes|cartwheel.*|serde_json|tempfile|tokio)$")) | "--extern=\(.)=\($file)")' |
    sort -u >externs
  CARGO_MANIFEST_DIR=$work/crates/sim rustc --edition 2024 @externs "$@"
}

# Other gates run today's copy.
is_same() { git -C "$root" diff --quiet $release -- "$@"; }

rust() {
  if ! is_same examples/rust; then
    compile examples/rust/tests/main.rs --test
    ./main --include-ignored
  fi
  compile crates/sim/examples/read_policy.rs
  ./read_policy
  compile crates/cartwheel/examples/c3.rs
  ./c3 sweep replica-selection --vary read_policy=least_outstanding,c3 --seeds 1
  # A benchmark, and a figure of two scenarios that run below.
  compile crates/app/examples/cart_load.rs --emit metadata
  compile crates/sim/examples/handoff_storm.rs --emit metadata
}

python() {
  # One example expects two racing conditional writes to succeed.
  is_same python/{examples,conftest.py} ||
    PYTHONPATH=$root/python/src:$work/ci/real "$python" -B -m pytest --quiet --timeout 600 python/examples \
      -k "not ConditionAsLock"
  "$CARTWHEEL_BINARY" fuzz --seeds 10 -- "$python" examples/fuzz/shop.py
}

clients() {
  compile examples/rust/shopping_cart.rs
  "$python" -m pip install --quiet --target riak -r examples/python/requirements.txt

  start_cluster "$CARTWHEEL_BINARY" dev.log --data cluster --http-port 14598
  local nodes=(127.0.0.1:14587 127.0.0.1:14597)
  ./shopping_cart "${nodes[@]}" | tee rust.out
  PYTHONPATH=riak "$python" examples/python/shopping_cart.py "${nodes[@]}" | tee python.out
  for output in rust.out python.out; do grep -qx 'merged  *bread, eggs, milk, tea' $output; done
  stop_all
}

scenarios() {
  # ci/sim/each-scenario.sh runs those that are still the same.
  for file in {sim-scenarios/{.,claims,datatypes,lessons,studies,sweeps,workloads},examples/protocol,python/examples}/*.toml; do
    [[ $file == sim-scenarios/* ]] && cmp -s "$file" "$root/$file" || echo "$file"
  done |
    xargs -n 1 -P "$(getconf _NPROCESSORS_ONLN)" bash -c \
      'report=$("$CARTWHEEL_BINARY" sim run "$0" 2>&1) || { printf "%s\nFAILED: %s\n" "$report" "$0"; exit 1; }'
}

[ $# -gt 0 ] || set -- rust python clients scenarios
for part; do
  case $part in
    rust | python | clients | scenarios) $part ;;
    *) echo "no such part: $part"; exit 2 ;;
  esac
  echo "$part: ok"
done
