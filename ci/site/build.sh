#!/usr/bin/env bash
# Builds the static site in target/site: the manual, the API docs and the playground. Needs Node, and installs
# mdBook and lychee with micromamba if they are missing.
set -euo pipefail
cd "$(dirname "$0")/../.."
target=$(realpath -m "${CARGO_TARGET_DIR:-target}")
site=$target/site

PATH=$PATH:$target/site-tools/bin
if ! command -v mdbook >/dev/null || ! command -v lychee >/dev/null; then
  command -v micromamba >/dev/null || { echo "mdBook or lychee is missing; run: cargo install mdbook lychee --locked"; exit 1; }
  micromamba create -y -q -p "$target/site-tools" -c conda-forge mdbook=0.5.2 lychee=0.23.0
fi

rm -rf "$site" "$target/book" "$target/doc"
node ci/site/book.mjs "$target/book"
mdbook build "$target/book" --dest-dir "$site"

# The docs of every crate must build without warnings. The site has only those of the crates that users call.
export RUSTDOCFLAGS="-D warnings"
published=(cartwheel-{client,app,sim,core,check})
cargo doc --no-deps --locked --workspace "${published[@]/#/--exclude=}"
rm -r "$target/doc"
cargo doc --no-deps --locked --features cartwheel-client/testing "${published[@]/#/--package=}"
cp -r "$target/doc" "$site/api"
# Rustdoc leaves links unresolved in the docs that it inherits from other crates.
find "$site/api" -name '*.html' -exec sed -i -E 's/<a href="([A-Za-z_]+::[A-Za-z_:]+|dispatcher#[a-z-]+)"/<a/g' {} +
# It also refers to a list of implementors for a trait that has none.
grep -rhoE --include='trait.*.html' 'trait\.impl/[^"]*\.js' "$site/api" | sort -u | while read -r list; do
  [ -e "$site/api/$list" ] || install -D -m 644 /dev/null "$site/api/$list"
done
echo '<!doctype html><meta http-equiv="refresh" content="0; url=../more.html">' >"$site/api/index.html"

ci/site/playground.sh
cp "$target/playground.html" "$site"
# Scripts interpret the fragments of the playground and some of rustdoc's, so only those files are checked.
lychee --offline --no-progress --no-ignore --extensions html --include-fragments --index-files index.html \
  --remap '^(.*/site/(api/.*|playground\.html))#.* $1' "$site"
node ci/site/links.mjs "$site"
echo "the site is in $site"
