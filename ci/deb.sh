#!/usr/bin/env bash
# Builds the Debian package around a binary of this machine's architecture, and prints its path.
#
#   ci/deb.sh BINARY [OPTION...]      the options go to `cargo deb`
set -euo pipefail
binary=$(realpath -e "$1")
cd "$(dirname "$0")/.."
PATH=$PATH:$(realpath -m "${CARGO_TARGET_DIR:-target}")/script-tools/bin
command -v cargo-deb >/dev/null || { echo "cargo-deb is missing: cargo install cargo-deb" >&2; exit 1; }
command -v dpkg-shlibdeps >/dev/null || { echo "dpkg-shlibdeps is missing: apt-get install dpkg-dev" >&2; exit 1; }
# The project has no mailbox, and nobody can register this domain.
maintainer="The Cartwheel developers <cartwheel@example.org>"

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
gzip -9n <CHANGELOG.md >$share/doc/cartwheel/changelog.gz

read -r _ version _ < <("$binary" --version)
cat >$stage/changelog <<EOF
cartwheel ($version-1) unstable; urgency=medium

  * Release $version. CHANGELOG.md lists the changes and the steps to upgrade.

 -- $maintainer  $(date -R -r CHANGELOG.md)
EOF

package=$(cargo deb --package cartwheel --no-build --no-strip --locked --quiet --maintainer "$maintainer" "${@:2}")
# cargo-deb omits the libraries if dpkg-shlibdeps fails.
if [[ $(objdump -p "$binary") == *NEEDED* && $(dpkg-deb --field "$package" Depends) != *libc6* ]]; then
  rm "$package"
  echo "dpkg-shlibdeps cannot tell which packages have the libraries that $binary needs" >&2
  exit 1
fi
echo "$package"
