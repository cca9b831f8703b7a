# Fuzzes your application against a simulated Cartwheel cluster: fixed seeds for each change, and fresh ones
# every night. Copy this file to .github/workflows/ in your repository, and edit the three values under `env`.
name: fuzz
on:
  pull_request:
  # Pull requests can use a build that was cached on the default branch, but not each other's.
  push:
    branches: [main]
  schedule:
    - cron: "17 2 * * *"
permissions:
  contents: read
env:
  # The git URL of Cartwheel, and a tag, a branch or a full commit ID.
  CARTWHEEL_GIT_URL: ""
  CARTWHEEL_REF: main
  # Your test, after any commands that install its dependencies. For example:
  #   pip install pytest && pytest -rP
  #   npm ci && cartwheel fuzz -- node fuzz.mjs
  #   cartwheel fuzz scenario.toml
  FUZZ_COMMAND: pip install pytest && pytest -rP
jobs:
  # The wheel has both the command and the Python package. It is built once for each commit of Cartwheel.
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - id: source
        run: |
          git init --quiet cartwheel
          git -C cartwheel fetch --quiet --depth 1 "${CARTWHEEL_GIT_URL:?set it in this workflow}" "$CARTWHEEL_REF"
          git -C cartwheel checkout --quiet FETCH_HEAD
          echo "commit=$(git -C cartwheel rev-parse HEAD)" >>"$GITHUB_OUTPUT"
      - id: cache
        uses: actions/cache@v5
        with:
          key: cartwheel-ubuntu-24.04-${{ runner.arch }}-${{ steps.source.outputs.commit }}
          path: wheel
      - if: steps.cache.outputs.cache-hit != 'true'
        run: python3 -m pip wheel --no-deps --wheel-dir wheel ./cartwheel/python
      - uses: actions/upload-artifact@v7
        with:
          name: cartwheel-wheel
          path: wheel
          retention-days: 1
  fuzz:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4]
    env:
      PYTHONHASHSEED: "0"
      CARTWHEEL_SHARD: ${{ matrix.shard }}/${{ strategy.job-total }}
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v8
        with:
          name: cartwheel-wheel
          path: ${{ runner.temp }}/wheel
      - run: |
          python3 -m venv "$RUNNER_TEMP/venv"
          "$RUNNER_TEMP/venv/bin/pip" install --quiet "$RUNNER_TEMP"/wheel/*.whl
          echo "$RUNNER_TEMP/venv/bin" >>"$GITHUB_PATH"
      - run: |
          if [ "$GITHUB_EVENT_NAME" != schedule ]; then
            CARTWHEEL_SEEDS=0..100 bash -eo pipefail -c "$FUZZ_COMMAND"
            exit
          fi
          # All tests get the same seeds in each round, so they share the time, however many there are.
          JOB_SECONDS=600
          CARTWHEEL_DEADLINE=$(date -d "$JOB_SECONDS seconds" +%s)
          export CARTWHEEL_DEADLINE
          first=$((GITHUB_RUN_NUMBER * 1000000)) count=100
          while true; do
            CARTWHEEL_SEEDS=$first..$((first + count)) bash -eo pipefail -c "$FUZZ_COMMAND"
            [ "$(date +%s)" -lt "$CARTWHEEL_DEADLINE" ] || break
            first=$((first + count)) count=$((count + count / 2))
          done
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: fuzz-failures-${{ matrix.shard }}
          path: "**/fuzz-failures"
