#!/usr/bin/env bash
# Fails if the tests turn on features that make cargo compile a crate of the command a second time, with all that depends on it.
set -euo pipefail
cd "$(dirname "$0")/.."

features() { cargo tree --locked --prefix none --format '{p} [{f}]' "$@" | sed 's/ (\*)$//' | sort -u; }
# A release must have neither tokio's paused clock nor the runner of Rust applications, which needs it.
differing=$(comm -23 <(features --edges normal,build) <(features --workspace) | grep -vE '^(tokio|cartwheel-app) ' || true)
if [ -n "$differing" ]; then
  printf '%s\n' "$differing" 'the tests use these crates with other features than `cargo run` does; make them the same'
  exit 1
fi
