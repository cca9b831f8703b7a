#!/usr/bin/env bash
# Fails if the tests enable features that make cargo recompile one of the binary's dependencies, and
# everything that depends on it.
set -euo pipefail
cd "$(dirname "$0")/../.."

features() { cargo tree --locked --prefix none --format '{p} [{f}]' "$@" | sed 's/ (\*)$//' | sort -u; }
# A release must include neither tokio's paused clock nor the Rust application runner, which needs it.
differing=$(comm -23 <(features --edges normal,build) <(features --workspace) | grep -vE '^(tokio|cartwheel-app) ' || true)
if [ -n "$differing" ]; then
  printf '%s\n' "$differing" 'the tests use these crates with other features than `cargo run` does; make them the same'
  exit 1
fi
