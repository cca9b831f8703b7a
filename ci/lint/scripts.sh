#!/usr/bin/env bash
# Lints and type-checks all Python and JavaScript, lints the GitHub workflows, and tests ci/steps.py and ci/sim/aim.py.
set -euo pipefail
shopt -s globstar
cd "$(dirname "$0")/../.."
tools=$(realpath -m "${CARGO_TARGET_DIR:-target}")/script-tools

ci/tools.sh
PATH=$tools/bin:$PWD/ci/node_modules/.bin:$PATH:$tools/conda/bin

ruff check --no-cache
ruff format --no-cache --check
mypy --strict --cache-dir "$tools/mypy" python/src bench/{applications,causes}.py examples/fuzz/shop.py ci/{inputs,steps}.py ci/sim/{aim,digests,forks,reach}.py ci/{docs,lint,real}
# This folder has a link to ci/real/launcher.py, which mypy would take for a second module of that name.
MYPYPATH=python/src mypy --strict --cache-dir "$tools/mypy" bench/costs
eslint --config ci/lint/eslint.config.mjs examples/fetch examples/fuzz examples/node/fuzz.mjs ci/lint ci/pages ci/sim/packages ci/site crates/**/src/**/*.js
tsc --project ci/lint
actionlint deploy/campaigns/*.yml .github/workflows/*.yml
pytest --quiet -p no:cacheprovider ci/test_steps.py ci/sim/test_aim.py
