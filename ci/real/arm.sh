#!/usr/bin/env bash
# Builds for ARM Linux, and runs a scenario, 100 seeds and three nodes under QEMU. The digests must be those of
# x86-64. Needs Debian's qemu-user, g++-aarch64-linux-gnu and libc6-dev-arm64-cross.
set -euo pipefail
cd "$(dirname "$0")/../.."
source ci/cross.sh
source ci/nodes.sh
target=aarch64-unknown-linux-gnu
build=$(realpath -m "${CARGO_TARGET_DIR:-target}")/arm
port=${PORT:-27100}

use_target $target "$build/rust"
CARGO_INCREMENTAL=0 CARGO_TARGET_AARCH64_UNKNOWN_LINUX_GNU_LINKER=aarch64-linux-gnu-gcc \
  cargo build --profile quick --locked --bin cartwheel "${cross[@]}" --target-dir "$build"
cartwheel=(qemu-aarch64 -L /usr/aarch64-linux-gnu "$build/$target/quick/cartwheel")

"${cartwheel[@]}" sim run lesson-hints
"${cartwheel[@]}" fuzz --seeds 0..100 --digests | cmp <(head -n 100 ci/sim/digests.txt) -

work=$(mktemp -d)
trap 'stop_all; rm -rf "$work"' EXIT
for i in 1 2 3; do
  {
    printf "cluster = 'arm'\nnode = 'n%s'\ndata = 'n%s'\n" $i $i
    printf "http = '127.0.0.1:%s'\npeer = '127.0.0.1:%s'\n" $((port + i)) $((port + 10 + i))
    for j in 1 2 3; do printf "[[member]]\nname = 'n%s'\npeer = '127.0.0.1:%s'\n" $j $((port + 10 + j)); done
  } >"$work/n$i.toml"
  start "$work/n$i.log" "${cartwheel[@]}" serve "$work/n$i.toml"
done

at() { "${cartwheel[@]}" "${@:2}" --node "127.0.0.1:$((port + $1))"; }
for i in 1 2 3; do wait_until $! "$work/n$i.log" at $i cluster ready; done
at 3 put carts alice milk
kill -KILL $!
at 1 put carts bob tea
[ "$(at 2 get carts alice)" = milk ]
[ "$(at 2 get carts bob)" = tea ]
echo "ARM gives the digests of x86-64, and its cluster survives the loss of a node"
