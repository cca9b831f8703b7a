#!/usr/bin/env bash
# Checks that runs do not depend on the word size, by comparing the digests of the swarm's first seeds
# natively and on wasm32. Needs Node. If Rust lacks the target, micromamba installs a toolchain that has it.
set -euo pipefail
cd "$(dirname "$0")/.."
seeds=${1:-200}
target=wasm32-unknown-unknown
repository=$PWD
work=$(realpath -m "${CARGO_TARGET_DIR:-target}/wasm")
mkdir -p "$work/src"

if [ -z "${CARTWHEEL:-}" ]; then
  cargo build --release --locked
  CARTWHEEL=${CARGO_TARGET_DIR:-target}/release/cartwheel
fi
# Status 1 means that a seed failed, which `ci/fuzz.sh` reports.
"$CARTWHEEL" fuzz --seeds "$seeds" --digests --keep-going --shrink 0s >"$work/native" || [ $? = 1 ]

if [ ! -d "$(rustc --print target-libdir --target $target)" ]; then
  command -v micromamba >/dev/null || { echo "Rust cannot build for $target; run: rustup target add $target"; exit 1; }
  [ -d "$work/rust" ] || micromamba create -y -q -p "$work/rust" -c conda-forge rust=1.96.0 rust-std-$target=1.96.0
  PATH=$work/rust/bin:$PATH
fi

# Exporting a function needs an unsafe attribute, which the workspace forbids, so this crate lives outside it.
cat >"$work/Cargo.toml" <<END
package = { name = "digests", edition = "2024" }
lib.crate-type = ["cdylib"]
dependencies.cartwheel-sim.path = "$repository/crates/sim"
profile.dev = { opt-level = 1, debug = false, incremental = false }
[workspace]
END
cat >"$work/src/lib.rs" <<'END'
#[unsafe(no_mangle)]
pub extern "C" fn digest(seed: u64) -> *const u8 {
    cartwheel_sim::swarm::file(seed).run(seed).trace_digest.leak().as_ptr()
}
END
cp Cargo.lock "$work"
cargo build --quiet --manifest-path "$work/Cargo.toml" --target-dir "$work/target" --target $target

node - "$work/target/$target/debug/digests.wasm" "$seeds" >"$work/wasm" <<'END'
const code = new WebAssembly.Module(require("fs").readFileSync(process.argv[2]));
const { digest, memory } = new WebAssembly.Instance(code).exports;
for (let seed = 0; seed < Number(process.argv[3]); seed++) {
  const address = digest(BigInt(seed));
  console.log(`${seed} ${Buffer.from(memory.buffer, address, 32)}`);
}
END
diff "$work/native" "$work/wasm"
echo "$(wc -l <"$work/wasm") seeds have the same digest natively and as wasm32"
