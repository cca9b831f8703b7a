#!/usr/bin/env bash
# Tests the two Python packages.
#
#   ci/python.sh client     installs the client from a git URL without Rust, and tests it on nodes of $CARTWHEEL_BINARY
#   ci/python.sh wheel      builds the whole package, and tests the rest: on three versions of Python, and on a local Ray
set -euo pipefail
cd "$(dirname "$0")/.."
tools=$(realpath -m "${CARGO_TARGET_DIR:-target}")/script-tools
PATH=$tools/bin:$PATH
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

options=(--quiet --timeout 600 -p no:cacheprovider)
client_tests=(python/tests/test_{bucket_types,certificates,client,conveniences,many,ports,removals,table,update}.py)

client() {
  # The repository has today's files, whether they are committed or not.
  git init --quiet "$work/clone"
  git --git-dir "$work/clone/.git" --work-tree . add Cargo.toml LICENSE python
  git -C "$work/clone" -c user.name=CI -c user.email=ci@example.org -c commit.gpgsign=false commit --quiet --message Client

  python -m venv "$work/venv"
  ln -s "$(command -v git)" "$work/venv/bin"
  alone() { env -u CARTWHEEL_BINARY PATH="$work/venv/bin" "$@"; }
  alone pip install --quiet -c ci/constraints.txt "git+file://$work/clone#subdirectory=python/client"

  for call in 'run("shopping-cart")' 'fuzz(cartwheel.App)'; do
    said=$(alone python -c "import cartwheel; cartwheel.$call" 2>&1) || true
    [[ $said == *'`pip install ./python`'* ]] || { echo "$call does not say how to get the simulator: $said"; exit 1; }
  done
  PYTHONPATH=$(echo "$work"/venv/lib/*/site-packages) pytest "${options[@]}" "${client_tests[@]}" -k "not simulat"
}

wheel() {
  # The tests must use the binary in the wheel.
  unset CARTWHEEL_BINARY
  # Using the same settings as ci/binary.sh lets the wheel reuse that build.
  (cd python && maturin build --quiet --profile optimized --features tokio/test-util --locked --out "$work")
  pip install --quiet --force-reinstall --no-deps "$work"/*.whl
  pytest "${options[@]}" python "${client_tests[@]/#/--ignore=}"
  pytest "${options[@]}" "${client_tests[@]}" -k simulat

  # The simulation relies on CPython internals, so also test it on the oldest and newest supported versions.
  for python in "$tools"/python3.*/bin/python; do
    "$python" -m pip install --quiet --root-user-action ignore --force-reinstall --no-deps "$work"/*.whl
    "$python" -m pytest "${options[@]}" python/tests/test_fuzz*.py -k 'not test_why'
  done
  sweep_on_ray
}

sweep_on_ray() {
  pip install --quiet -c ci/constraints.txt ray
  mypy --strict --allow-untyped-calls --cache-dir "$work/mypy" deploy/campaigns/ray_sweep.py
  # Ray listens on all interfaces and queries cloud metadata services, so it gets a network with only loopback.
  # Despite its name, the second variable also makes it use that address on Linux.
  RAY_USAGE_STATS_ENABLED=0 RAY_ENABLE_WINDOWS_OR_OSX_CLUSTER=0 \
    unshare --map-root-user --net sh -c 'ip link set lo up && exec "$@"' sh \
    python deploy/campaigns/ray_sweep.py tie-by-arrival 2000 "$work/ray.parquet"
  python -c "import cartwheel, polars, sys
assert polars.read_parquet(sys.argv[1]).to_dicts() == cartwheel.sweep('tie-by-arrival', seeds=2000)" "$work/ray.parquet"
}

case ${1-} in
  client | wheel) $1 ;;
  *) echo "usage: ci/python.sh client|wheel" >&2; exit 2 ;;
esac
