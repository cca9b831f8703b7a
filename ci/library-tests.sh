#!/usr/bin/env bash
# Runs the ignored tests that have no step of their own in ci/steps.toml. Only the binaries that have such integration
# tests are rebuilt with optimization; for unit tests, that would compile their whole crate again.
set -euo pipefail
cd "$(dirname "$0")/.."

ci/test.sh --lib --bins -- --ignored

programs=$(ci/test.sh --color never --test '*' -- --ignored --list 2>&1 | awk '
  $1 == "Running" { name = $NF; gsub(/.*\/|-.*/, "", name) }
  /: test$/ && name !~ /^(commands|real|drills|store|stories)$/ && !seen[name]++ { print "--test=" name }')
ci/test.sh --profile optimized $programs -- --ignored --skip smoke::scripted_scenarios
