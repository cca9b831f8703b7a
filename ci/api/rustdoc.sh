#!/usr/bin/env bash
# A rustdoc wrapper that writes JSON for the crates in $API_CRATES to $API_JSON. Only rustdoc gets
# RUSTC_BOOTSTRAP, because build scripts watch it, and cargo would recompile their crates.
set -euo pipefail
[[ " $API_CRATES " == *" ${CARGO_CRATE_NAME-} "* ]] || exit 0
arguments=()
while (($#)); do
  if [ "$1" = -o ]; then shift; else arguments+=("$1"); fi
  shift
done
RUSTC_BOOTSTRAP=1 exec rustdoc "${arguments[@]}" --cap-lints allow -Z unstable-options --output-format json --document-hidden-items -o "$API_JSON"
