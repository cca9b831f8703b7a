# Builds a wheel and a binary for each platform, and tests the wheel there. The results are artifacts of the run: nothing is published.
name: release
on:
  push:
    tags: ["v*"]
  workflow_dispatch:
permissions:
  contents: read
jobs:
  build:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { runner: ubuntu-24.04, target: x86_64-unknown-linux-gnu }
          - { runner: ubuntu-24.04-arm, target: aarch64-unknown-linux-gnu }
          - { runner: macos-15-intel, target: x86_64-apple-darwin }
          - { runner: macos-15, target: aarch64-apple-darwin }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      # On Linux, this builds in a container with glibc 2.28, so that the binary runs on older systems too.
      - uses: PyO3/maturin-action@v1
        with:
          working-directory: python
          target: ${{ matrix.target }}
          rust-toolchain: "1.95"
          manylinux: "2_28"
          args: --release --locked --out dist
      - name: Test the wheel
        run: |
          pip install python/dist/*.whl -r python/requirements-test.txt
          pytest --timeout 600 python
          cartwheel fuzz --seeds 0..500 --digests | cmp ci/digests.txt -
      # An artifact keeps no permissions, so the wheel's binary goes into an archive.
      - name: Pack the binary
        env:
          TARGET: ${{ matrix.target }}
        run: |
          mkdir release
          cp python/dist/*.whl release
          tar -czf "release/cartwheel-$TARGET.tar.gz" LICENSE -C "$(dirname "$(command -v cartwheel)")" cartwheel
      - uses: actions/upload-artifact@v5
        with:
          name: cartwheel-${{ matrix.target }}
          path: release
          if-no-files-found: error
