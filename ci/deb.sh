#!/usr/bin/env bash
# Builds the Debian package around a binary of this machine's architecture, and prints its path.
#
#   ci/deb.sh BINARY [OPTION...]      the options go to `cargo deb`
set -euo pipefail
binary=$(realpath -e "$1")
cd "$(dirname "$0")/.."
PATH=$PATH:$(realpath -m "${CARGO_TARGET_DIR:-target}")/script-tools/bin
command -v cargo-deb >/dev/null || { echo "cargo-deb is missing: cargo install cargo-deb" >&2; exit 1; }

# crates/cartwheel/Cargo.toml names this folder.
stage=target/deb
share=$stage/share
mkdir -p target
exec 9>$stage.lock
flock 9
rm -rf $stage
mkdir -p $share/{man/man1,doc/cartwheel,bash-completion/completions,zsh/vendor-completions,fish/vendor_completions.d}
cp "$binary" $stage/cartwheel

"$binary" man --dir $share/man/man1
gzip -9n $share/man/man1/*
"$binary" completions bash >$share/bash-completion/completions/cartwheel
"$binary" completions zsh >$share/zsh/vendor-completions/_cartwheel
"$binary" completions fish >$share/fish/vendor_completions.d/cartwheel.fish
# The manual keeps the layout of the repository, so that its links work.
cp -rL README.md CHANGELOG.md docs deploy $share/doc/cartwheel

cargo deb --package cartwheel --no-build --no-strip --locked --quiet "${@:2}"
