#!/usr/bin/env bash
# Runs the tests that take minutes, or need more than Rust and a C compiler. Installs nothing, and fails
# immediately if a tool is missing.
#
#   ci/second-tier.sh             everything
#   ci/second-tier.sh rust        only the tests that `cargo test` ignores. These need strace, libfaketime and user namespaces
#   ci/second-tier.sh processes   everything that starts the binary: real nodes, the CLI, Python and JavaScript
#   ci/second-tier.sh libraries   the rest: the libraries' slow tests, which need a separate build
set -euo pipefail
cd "$(dirname "$0")/.."

part=${1-}

command -v strace >/dev/null || { echo "strace is missing: install it"; exit 1; }
unshare -rm true || { echo "user namespaces are missing: allow them, or run this as root"; exit 1; }
[ -e /usr/lib/x86_64-linux-gnu/faketime/libfaketime.so.1 ] || { echo "libfaketime is missing: install faketime"; exit 1; }
CARTWHEEL_BINARY=$(ci/binary.sh)
export CARTWHEEL_BINARY

if [[ $part == "" || $part == processes ]]; then
  ci/tools.sh
  ci/real/scenarios.sh
  ci/scripts.sh
  SEEDS=20 ci/sim/any-language.sh node
fi

if [ "$part" != libraries ]; then
  # The CLI tests only launch that binary, so they need no optimization. `just ci-full` runs the skipped ones.
  ci/test.sh --lib --bins --test commands --test real -- --ignored --skip one_fault_trial \
    --skip full_disks::keys_near --skip full_disks::index_entries --skip full_disks::a_leave_that_does_not_fit_ends
fi

[ "$part" != processes ] || exit 0
# Rebuild the other test binaries with optimization, but only those that have ignored tests. `just ci-full`
# runs `examples`.
programs=$(ci/test.sh --color never --test '*' -- --ignored --list 2>&1 | awk '
  $1 == "Running" { name = $NF; gsub(/.*\/|-.*/, "", name) }
  /: test$/ && name !~ /^(commands|real|examples)$/ && !seen[name]++ { print "--test=" name }')
ci/test.sh --profile optimized $programs -- --ignored
