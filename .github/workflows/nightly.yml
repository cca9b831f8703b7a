# Runs new seeds of the swarm and of the drawn drills every night.
name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  campaign:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        shard: [0, 1, 2, 3]
    steps:
      - uses: actions/checkout@v5
      - run: rustup toolchain install 1.95 --profile minimal && rustup default 1.95
      - env:
          SHARD: ${{ matrix.shard }}
        run: ci/sim/campaign.sh $((GITHUB_RUN_NUMBER * 10000000 + SHARD * 1000000))
      - if: ${{ !success() }}
        uses: actions/upload-artifact@v5
        with:
          name: failures-${{ matrix.shard }}
          path: fuzz-failures
