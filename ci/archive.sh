#!/usr/bin/env bash
# Packs a binary with the manual and the files for deployments. The archive has one folder, named like itself.
#
#   ci/archive.sh BINARY NAME.tar.gz
set -euo pipefail
root=$(dirname "$0")/..
name=$(basename "$2" .tar.gz)
stage=$(mktemp -d)
trap 'rm -rf "$stage"' EXIT

mkdir "$stage/$name"
cp "$1" "$stage/$name/cartwheel"
cp -RL "$root"/{LICENSE,README.md,CHANGELOG.md,docs,deploy} "$stage/$name"
tar -czf "$2" -C "$stage" "$name"
