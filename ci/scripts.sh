#!/usr/bin/env bash
# Tests all Python and JavaScript: the wheel, and the pages in a browser.
#
#   ci/scripts.sh
#   ci/scripts.sh client     tests only the Python client, from its source, on real nodes of $CARTWHEEL_BINARY
#   ci/scripts.sh ray        installs Ray under target/, and compares a sweep on a local Ray with one in a single process
set -euo pipefail
cd "$(dirname "$0")/.."
tools=$(realpath -m "${CARGO_TARGET_DIR:-target}")/script-tools

ci/tools.sh
PATH=$tools/bin:$PATH

if [ "${1-}" = client ]; then
  PYTHONPATH=$PWD/python/src exec pytest --quiet --timeout 600 -p no:cacheprovider \
    python/tests/test_{bucket_types,certificates,client,conveniences,many,ports,removals,table,update}.py -k "not simulat"
fi

rm -rf "$tools/wheels"
# Using the same settings as ci/binary.sh lets the wheel reuse that build.
(cd python && maturin build --quiet --profile optimized --features tokio/test-util --locked --out "$tools/wheels")
pip install --quiet --force-reinstall --no-deps "$tools"/wheels/*.whl

if [ "${1-}" = ray ]; then
  pip install --quiet -c ci/constraints.txt ray
  mypy --strict --allow-untyped-calls --cache-dir "$tools/mypy" deploy/campaigns/ray_sweep.py
  # Ray listens on all interfaces and queries cloud metadata services, so it gets a network with only loopback.
  # Despite its name, the second variable also makes it use that address on Linux.
  RAY_USAGE_STATS_ENABLED=0 RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER=0 \
    unshare --map-root-user --net sh -c 'ip link set lo up && exec "$@"' sh \
    python deploy/campaigns/ray_sweep.py tie-by-arrival 2000 "$tools/ray.parquet"
  python -c "import cartwheel, polars, sys
assert polars.read_parquet(sys.argv[1]).to_dicts() == cartwheel.sweep('tie-by-arrival', seeds=2000)" "$tools/ray.parquet"
  exit
fi

# The tests must use the binary in the wheel.
env -u CARTWHEEL_BINARY pytest --quiet --timeout 600 -p no:cacheprovider python
# The simulation relies on CPython internals, so also test it on the oldest and newest supported versions.
for python in "$tools"/python3.*/bin/python; do
  "$python" -m pip install --quiet --root-user-action ignore --force-reinstall --no-deps "$tools"/wheels/*.whl
  env -u CARTWHEEL_BINARY "$python" -m pytest --quiet --timeout 600 -p no:cacheprovider python/tests/test_fuzz*.py -k 'not test_why'
done
CARTWHEEL_BINARY=$(ci/binary.sh) node --test --test-concurrency=1 --test-timeout=600000 ci/pages/*.test.mjs
