#!/usr/bin/env bash
# Checks an edit: formatting, clippy, the tests of the changed crates, and some seeds of the swarm.
#
#   ci/quick.sh [COMMIT]      the changes since COMMIT; by default the uncommitted ones, or else the last commit
set -euo pipefail
cd "$(dirname "$0")/.."
export CARGO_INCREMENTAL=1

step() { echo; echo "=== $1 ($(date -u +%H:%M:%S))"; }

cargo nextest --version >/dev/null 2>&1 || { echo "nextest is missing; run: cargo install cargo-nextest --locked"; exit 1; }
base=${1:-HEAD}
[ -n "${1-}$(git status --porcelain)" ] || base=HEAD~
changed=$(git diff --name-only --no-renames "$base" -- && git ls-files --others --exclude-standard)

crates=()
for manifest in $(git ls-files --cached --others --exclude-standard 'crates/*/Cargo.toml'); do
  if grep -q "^$(dirname "$manifest")/" <<<"$changed"; then
    crates+=("$(awk -F'"' '/^name = / { print $2; exit }' "$manifest")")
  fi
done

step "formatting"
cargo fmt --all --check
step "clippy"
cargo clippy --workspace --all-targets --locked -- -D warnings

step "the tests of: ${crates[*]:-no crate, because none has changed since $base}"
filter='none()'
for crate in "${crates[@]}"; do filter+=" | package(=$crate)"; done
# With `--package`, the dependencies would get other features, and be built again.
cargo nextest run --workspace --locked --status-level fail --no-tests warn --filterset "$filter"

step "50 seeds of the swarm"
"${CARGO_TARGET_DIR:-target}/debug/cartwheel" fuzz --seeds 0..50
step "the quick checks have passed"
