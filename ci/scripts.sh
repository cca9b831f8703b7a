#!/usr/bin/env bash
# Checks everything in Python and JavaScript: lints, types, the wheel, and the tests with it. Also lints the workflow for GitHub.
#
#   ci/scripts.sh [ray]      `ray` also compares a sweep on a local Ray with one in a single process
set -euo pipefail
cd "$(dirname "$0")/.."
tools=$(realpath -m "${CARGO_TARGET_DIR:-target}")/script-tools

[ -x "$tools/bin/pip" ] || python3 -m venv "$tools"
PATH=$tools/bin:$PWD/ci/lint/node_modules/.bin:$PATH
pip install --quiet maturin mypy pandas polars pytest pyyaml ruff urllib3
command -v actionlint >/dev/null || { micromamba create -y -q -p "$tools/conda" -c conda-forge actionlint >/dev/null && PATH=$PATH:$tools/conda/bin; }
npm install --silent --no-package-lock --prefix ci/lint

ruff check --no-cache
ruff format --no-cache --check
mypy --strict --cache-dir "$tools/mypy" python/src bench/applications.py
eslint --config ci/lint/eslint.config.mjs examples/fetch ci/lint/*.mjs
tsc --noEmit --allowJs --checkJs --strict --target es2022 --module nodenext examples/fetch/cart.mjs
actionlint deploy/campaigns/fuzz.yml

rm -rf "$tools/wheels"
(cd python && maturin build --quiet --release --locked --out "$tools/wheels")
pip install --quiet --force-reinstall --no-deps "$tools"/wheels/*.whl
pytest --quiet -p no:cacheprovider python

if [ "${1-}" = ray ]; then
  pip install --quiet ray
  mypy --strict --allow-untyped-calls --cache-dir "$tools/mypy" deploy/campaigns/ray_sweep.py
  RAY_USAGE_STATS_ENABLED=0 python deploy/campaigns/ray_sweep.py tie-by-arrival 2000 "$tools/ray.parquet"
  python -c "import cartwheel, polars, sys
assert polars.read_parquet(sys.argv[1]).to_dicts() == cartwheel.sweep('tie-by-arrival', seeds=2000)" "$tools/ray.parquet"
fi
