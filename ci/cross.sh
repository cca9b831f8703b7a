# Chooses the toolchain for another target. Source this file.

# Uses the installed toolchain if it has TARGET. Otherwise micromamba installs conda-forge's newest in FOLDER, which
# is older than the release that Cargo.toml requires. Pass "${cross[@]}" to cargo.
use_target() { # use_target TARGET FOLDER
  local version=1.96.0
  cross=(--target "$1")
  [ -d "$(rustc --print target-libdir --target "$1")" ] && return

  command -v micromamba >/dev/null || { echo "Rust cannot build for $1; run: rustup target add $1" >&2; exit 1; }
  [ -d "$2" ] || micromamba create -y -q -p "$2" -c conda-forge "rust=$version" "rust-std-$1=$version"
  PATH=$2/bin:$PATH
  cross+=(--ignore-rust-version)
  # The node uses the type `!`, which that release has only as an unstable feature.
  export RUSTC_WORKSPACE_WRAPPER=$2/with-never-type
  printf '#!/bin/sh\nRUSTC_BOOTSTRAP=1 exec "$@" "-Zcrate-attr=feature(never_type)" -Aunused-features\n' >"$RUSTC_WORKSPACE_WRAPPER"
  chmod +x "$RUSTC_WORKSPACE_WRAPPER"
  echo "Rust $version builds for $1, because the installed toolchain lacks that target" >&2
}
