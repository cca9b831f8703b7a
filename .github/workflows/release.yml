# Builds a wheel and a binary for each platform, and tests the wheel there. Also builds the Debian packages and the
# container image.
# For a tag, it attaches them all to its release, with their checksums.
name: release
on:
  push:
    tags: ["v*"]
  workflow_dispatch:
permissions:
  contents: read
env:
  # In a container, git refuses a checkout that belongs to another user, or there is none.
  CARTWHEEL_COMMIT: ${{ github.sha }}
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
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - uses: actions/setup-python@v6
        with:
          python-version: "3.11"
      - name: Train the profile
        env:
          CARGO_BUILD_TARGET: ${{ matrix.target }}
          # The container below could not run the build scripts that this machine compiles.
          CARGO_TARGET_DIR: target/training
        run: |
          rustup toolchain install 1.100 --profile minimal --component llvm-tools --target wasm32-unknown-unknown
          rustup default 1.100
          ci/dist.sh train >>"$GITHUB_ENV"
      # On Linux, this builds in a container with glibc 2.28, so that the binary runs on older systems too.
      - uses: PyO3/maturin-action@v1
        with:
          maturin-version: v1.17.3
          working-directory: python
          target: ${{ matrix.target }}
          rust-toolchain: "1.100"
          manylinux: "2_28"
          docker-options: -e CARTWHEEL_COMMIT -e CARTWHEEL_EMBED_PLAYGROUND -e RUSTFLAGS -e CFLAGS
          args: --profile dist --locked --out dist
      - name: Test the wheel
        run: |
          pip install -c ci/constraints.txt python/dist/*.whl -r python/requirements-test.txt
          pytest --timeout 600 python
          ci/dist.sh check "$(command -v cartwheel)"
      # An artifact keeps no permissions, so the wheel's binary goes into an archive.
      - name: Pack the binary
        env:
          TARGET: ${{ matrix.target }}
        run: |
          mkdir release
          cp python/dist/*.whl release
          ci/archive.sh "$(command -v cartwheel)" "release/cartwheel-$TARGET.tar.gz"
      - name: Build the Debian package
        if: runner.os == 'Linux'
        run: |
          RUSTFLAGS='' CFLAGS='' cargo install --debug --locked --version 3.8.0 cargo-deb
          ci/deb.sh "$(command -v cartwheel)" --output release
      - uses: actions/upload-artifact@v7
        with:
          name: cartwheel-${{ matrix.target }}
          path: release
          if-no-files-found: error
  image:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { runner: ubuntu-24.04, platform: amd64 }
          - { runner: ubuntu-24.04-arm, platform: arm64 }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 150
    steps:
      - uses: actions/checkout@v5
      - name: Build the image
        run: |
          docker build -f deploy/docker/Dockerfile --build-arg PROFILE=dist --build-arg CARTWHEEL_COMMIT -t cartwheel .
          docker save cartwheel | gzip >cartwheel-image-${{ matrix.platform }}.tar.gz
      - uses: actions/upload-artifact@v7
        with:
          name: cartwheel-image-${{ matrix.platform }}
          path: cartwheel-image-*.tar.gz
          if-no-files-found: error
  publish:
    if: github.ref_type == 'tag'
    needs: [build, image]
    runs-on: ubuntu-24.04
    permissions:
      contents: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
    steps:
      - uses: actions/download-artifact@v8
        with:
          merge-multiple: true
      - run: |
          sha256sum cartwheel[-_]* >SHA256SUMS
          gh release view "$GITHUB_REF_NAME" >/dev/null ||
            gh release create "$GITHUB_REF_NAME" --verify-tag --notes "CHANGELOG.md lists the changes."
          gh release upload "$GITHUB_REF_NAME" --clobber cartwheel[-_]* SHA256SUMS
