#!/usr/bin/env bash
# Mutation testing of the core with cargo-mutants. Each mutant is a small code change that a test should
# detect.
#
#   ci/sim/mutants.sh [protocol|claim|again] [OPTIONS OF cargo-mutants, such as --shard 1/10 or -f 'crates/core/src/machines/replica/*.rs']
#
# `protocol` (the default) tests quorums, siblings, hints, handoff and reaping. `claim` tests the choice of
# homes for partitions. `again` retries the mutants that the last run missed, for example after you have
# written a test for them.
#
# The test sets run fastest first, each only on the mutants that all earlier sets missed. All mutants are
# built in the same copy of the tree, so that builds are incremental.
set -euo pipefail
cd "$(dirname "$0")/../.."

command -v cargo-mutants >/dev/null || { echo "cargo install cargo-mutants --locked"; exit 1; }
what=protocol
case ${1:-} in protocol | claim | again) what=$1; shift ;; esac

export CARGO_TARGET_DIR=${CARGO_TARGET_DIR:-$PWD/target}
# Non-incremental builds take four times as long. Tests are expected to fail here, so backtraces would only
# cost time.
export CARGO_INCREMENTAL=1 RUST_BACKTRACE=0
work=$CARGO_TARGET_DIR/mutants-of-core
tree=$work/tree
rm -rf "$tree"
mkdir -p "$tree"
git ls-files -z --cached --others --exclude-standard | xargs -0 cp --parents --no-dereference -t "$tree"
# Limit memory, because a mutant can allocate without bound.
ulimit -v 8000000

if [ "$what" = again ]; then
  what=$(cat "$work/what")
  left=$work/left.txt
  [ -s "$left" ] || { echo "nothing is left over"; exit; }
else
  echo "$what" >"$work/what"
  left=
fi
core=crates/core/src
case $what in
  protocol) chosen=(-f "$core/io/quorum.rs" -f "$core/model/version/siblings.rs" -f "$core/machines/{hinted_handoff,ownership_handoff,reap}.rs") ;;
  claim) chosen=(-f "$core/model/ring/claim.rs") ;;
esac
options=("$@")
case " $* " in *" -f "* | *" --file "*) chosen=() ;; esac
case " $* " in *" --shard "*) options+=(--sharding round-robin) ;; esac

# After the first set of tests, mutants are selected by name. A name contains the line and the column.
by_name() { sed 's/[][\.*^$+?(){}|]/\\&/g; s/.*/^&$/' "$1"; }
choose() {
  chosen=() options=()
  while read -r name; do chosen+=(--re "$name"); done < <(by_name "$1")
  while read -r file; do chosen+=(-f "$file"); done < <(cut -d: -f1 "$1" | sort -u)
}
[ -z "$left" ] || choose "$left"
rm -rf "$work"/pass-*
seen=
pass() { # pass NAME PACKAGE TARGET OPTIONS... -- ARGUMENTS OF ITS TESTS
  [ $((${#chosen[@]} + ${#options[@]})) -gt 0 ] || return 0
  echo "== $1"
  local out=$work/pass-$1 package=$2 target=$3 status=0
  shift 3
  # Every cargo command gets the package and the target. Otherwise cargo would build all tests of the core.
  cargo mutants --dir "$tree" --in-place --output "$out" --profile quick --colors never --package cartwheel-core \
    --exclude-re 'check_invariants|awaits_reply' \
    "${chosen[@]}" "${options[@]}" --test-package "$package" \
    --cargo-arg=--package="$package" --cargo-arg="$target" "$@" || status=$?
  # 2: mutants were missed. 3: tests timed out.
  case $status in 0 | 2 | 3) ;; *) exit "$status" ;; esac
  # cargo-mutants always adds the mutants that omit a struct field, even if they are not selected. Count only
  # those that the earlier sets missed too.
  cp "$out/mutants.out/missed.txt" "$work/missed.txt"
  [ -z "$seen" ] || grep -Fxf "$seen" "$out/mutants.out/missed.txt" >"$work/missed.txt" || true
  mv "$work/missed.txt" "$work/left.txt"
  seen=$work/left.txt
  choose "$seen"
}

# These tests take only milliseconds. Optimization would take most of the build time, so it is off.
unoptimised=--cargo-arg=--config=profile.quick.package.cartwheel-core.opt-level=0
if [ "$what" = claim ]; then
  pass unit cartwheel-core --lib -- -- ring::
else
  # These tests are slow, and cover other code.
  slow=(ring::claim membership:: bucket:: merkle_tree:: coordinator::listings deferred_removes requests_across_restarts)
  pass unit cartwheel-core --lib "$unoptimised" -- -- "${slow[@]/#/--skip=}"
  pass stories cartwheel-core --test=stories "$unoptimised" -- -- --include-ignored --skip=schedules::
fi
pass smoke cartwheel-sim --test=sim -- -- --include-ignored smoke::

echo "== result"
outcome() { cat "$work"/pass-*/mutants.out/"$1".txt | { grep "^$2:" || true; } | sort -u; }
for file in $(cat "$work"/pass-*/mutants.out/{caught,missed,timeout,unviable}.txt | cut -d: -f1 | sort -u); do
  viable=$({ outcome caught "$file"; outcome missed "$file"; outcome timeout "$file"; } | sort -u | wc -l)
  timeout=$(outcome timeout "$file" | wc -l) unviable=$(outcome unviable "$file" | wc -l)
  missed=$(grep -c "^$file:" "$work/left.txt" || true)
  caught=$((viable - missed))
  echo "$file: $caught of $viable viable mutants caught ($((viable > 0 ? 100 * caught / viable : 100)) %, $timeout by timeout), $unviable unviable"
done
cat "$work/left.txt"
