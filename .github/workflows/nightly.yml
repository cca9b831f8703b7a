# Runs every gate of ci/steps.toml, and the searches with new seeds, every night.
name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  gates:
    runs-on: ubuntu-24.04
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@v5
        with:
          # The scenarios of earlier releases come from the history.
          fetch-depth: 0
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v3
      - run: rustup toolchain install 1.100 --profile minimal --component clippy,rustfmt && rustup default 1.100
      - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" ci/steps.py full
      - if: ${{ !success() }}
        uses: actions/upload-artifact@v7
        with:
          name: logs
          path: target/steps/*.log
  campaign:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        shard: [0, 1, 2, 3]
    steps:
      - uses: actions/checkout@v5
      - run: rustup toolchain install 1.100 --profile minimal --component llvm-tools && rustup default 1.100
      - env:
          SHARD: ${{ matrix.shard }}
        run: ci/sim/campaign.sh $((GITHUB_RUN_NUMBER * 10000000 + SHARD * 1000000))
      - if: ${{ !success() }}
        uses: actions/upload-artifact@v7
        with:
          name: failures-${{ matrix.shard }}
          path: fuzz-failures
