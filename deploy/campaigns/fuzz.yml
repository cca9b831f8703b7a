# Fuzzes new seeds of the general swarm (randomly generated scenarios) every night on eight machines. Copy
# this file to .github/workflows/ in a fork of Cartwheel. For any other repository, see fuzz-your-code.yml.
name: fuzz
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  build:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v5
      - run: cargo build --release --locked --bin cartwheel-lab
      - uses: actions/upload-artifact@v7
        with:
          name: cartwheel
          path: target/release/cartwheel-lab
  fuzz:
    needs: build
    runs-on: ubuntu-latest
    timeout-minutes: 60
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4, 5, 6, 7, 8]
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: cartwheel
      # `exec` lets the fuzzer receive the signal when the job is cancelled, and save its findings.
      - env:
          SHARD: ${{ matrix.shard }}/${{ strategy.job-total }}
        run: |
          chmod +x cartwheel-lab
          first=$((GITHUB_RUN_NUMBER * 10000000))
          exec ./cartwheel-lab fuzz --seeds "$first..$((first + 10000000))" --shard "$SHARD" --budget 50m --junit fuzz-failures/junit.xml
      - if: ${{ !success() }}
        uses: actions/upload-artifact@v7
        with:
          name: failures-${{ matrix.shard }}
          path: fuzz-failures
