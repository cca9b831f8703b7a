//! Collects the files that the binary embeds.

use std::path::PathBuf;
use std::{env, fs, io};

/// Not the variable that the program reads, so that setting that one does not cause a rebuild.
const VARIABLE: &str = "CARTWHEEL_EMBED_PLAYGROUND";

fn main() -> io::Result<()> {
    let out = PathBuf::from(env::var_os("OUT_DIR").unwrap_or_default());
    fs::write(out.join("configuration.md"), configuration_page()?)?;
    fs::write(out.join("playground.html"), playground()?)
}

/// Reads the manual's page for `cartwheel config example`, through a link that puts it into the package.
fn configuration_page() -> io::Result<String> {
    const LINK: &str = "configuration.md";
    const TARGET: &str = "../../docs/operate/configuration.md";

    // In a checkout without symbolic links, the link is a file that contains the path of its target.
    let path = if fs::read_to_string(LINK)? == TARGET {
        TARGET
    } else {
        LINK
    };
    println!("cargo::rerun-if-changed={path}");
    fs::read_to_string(path)
}

/// Reads the playground for `cartwheel explore --export`, if the build has one. `ci/dist.sh` provides it.
fn playground() -> io::Result<Vec<u8>> {
    println!("cargo::rerun-if-env-changed={VARIABLE}");
    let mut page = Vec::new();
    if let Some(path) = env::var_os(VARIABLE).filter(|path| !path.is_empty()) {
        println!("cargo::rerun-if-changed={}", path.display());
        page = fs::read(path)?;
    }
    Ok(page)
}
