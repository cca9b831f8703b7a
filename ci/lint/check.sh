#!/usr/bin/env bash
# Checks formatting, lints and licences. `ci/lint/workspaces.sh` covers the separate workspaces, and
# `ci/site/build.sh` the API docs.
set -euo pipefail
cd "$(dirname "$0")/../.."

cargo fmt --all --check
cargo clippy --workspace --all-targets --locked -- -D warnings
# Clippy has no lint for this.
if git grep -nE 'let \([^()]*,[^()]*\) = \([^()]*,[^()]*\);' -- '*.rs'; then
  echo "bind one name with each \`let\` (above)"
  exit 1
fi
for manifest in $(git grep -l '^doctest = false' -- 'crates/*/Cargo.toml'); do
  # Every other fence opens a block.
  if git grep -nE '^ *//[/!] ```' "$(dirname "$manifest")/src" | sed -n '1~2p' | grep -vE '(text|toml|json|sh)$'; then
    echo "$manifest has \`doctest = false\`, so the example above would not be tested"
    exit 1
  fi
done

# Each crate must have everything that it needs in its own package.
cargo package --workspace --no-verify --allow-dirty --no-metadata --quiet
for manifest in $(git grep -l '^publish.workspace = true' -- 'crates/*/Cargo.toml'); do
  [ -f "$(dirname "$manifest")/LICENSE" ] || { echo "add a link to LICENSE beside $manifest"; exit 1; }
done
# A package can only include files from outside its crate through symlinks.
if grep -rnE 'include(_str|_bytes)?!\("(\.\./){3}' crates/*/src crates/*/*/src; then
  echo "these packages would not compile: add a link to the file to the crate"
  exit 1
fi

# The core must not use clocks, I/O, threads or OS randomness.
ci/lint/core-is-pure.sh
ci/lint/shared-build.sh
python3 -B ci/lint/test_layers.py
python3 -B ci/lint/layers.py
ci/docs/tables.py --check

PATH=$PATH:$(realpath -m "${CARGO_TARGET_DIR:-target}")/script-tools/conda/bin
command -v cargo-deny >/dev/null || { echo "cargo-deny is missing: ci/tools.sh install"; exit 1; }
# The dependency graph contains crates for other platforms, which the builds on this machine have not
# downloaded.
cargo fetch --quiet --locked
cargo deny --offline check bans licenses sources
