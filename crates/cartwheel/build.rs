//! Embeds the playground for `cartwheel explore --export`, if the build has one. `ci/dist.sh` provides it.

use std::path::Path;
use std::{env, fs, io};

/// Not the variable that the program reads, so that setting that one does not cause a rebuild.
const VARIABLE: &str = "CARTWHEEL_EMBED_PLAYGROUND";

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-env-changed={VARIABLE}");
    let mut page = Vec::new();
    if let Some(path) = env::var_os(VARIABLE).filter(|path| !path.is_empty()) {
        println!("cargo::rerun-if-changed={}", path.display());
        page = fs::read(path)?;
    }
    fs::write(Path::new(&env::var_os("OUT_DIR").unwrap_or_default()).join("playground.html"), page)
}
