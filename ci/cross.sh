# Chooses the toolchain for another target. Source this file.

# Uses the installed toolchain if it has TARGET. Otherwise micromamba installs conda-forge's newest in FOLDER, which
# is older than the release that Cargo.toml requires. Pass "${cross[@]}" to cargo.
use_target() { # use_target TARGET FOLDER
  local version=1.96.0 library=rust-std-$1
  cross=(--target "$1")
  [ -d "$(rustc --print target-libdir --target "$1")" ] && return

  command -v micromamba >/dev/null || { echo "Rust cannot build for $1; run: rustup target add $1" >&2; exit 1; }
  echo "Rust $version builds for $1, because the installed toolchain lacks that target" >&2
  if [ "$1" = aarch64-unknown-linux-gnu ]; then
    # conda-forge has no such standard library for this release.
    library=rust-src
    export RUSTC_BOOTSTRAP=1 CARGO_UNSTABLE_BUILD_STD=std
  fi
  [ -d "$2" ] || micromamba create -y -p "$2" -c conda-forge "rust=$version" "$library=$version" >&2
  PATH=$2/bin:$PATH
  cross+=(--ignore-rust-version)

  # The code uses these features, which that release has only as unstable ones.
  local features="-Zcrate-attr=feature(never_type,result_option_map_or_default)"
  export RUSTC_WORKSPACE_WRAPPER=$2/with-features
  printf '#!/bin/sh\nRUSTC_BOOTSTRAP=1 exec "$@" "%s" -Aunused-features\n' "$features" >"$RUSTC_WORKSPACE_WRAPPER"
  chmod +x "$RUSTC_WORKSPACE_WRAPPER"
}
