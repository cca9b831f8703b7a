//! Collects the files that the binary embeds.

use std::path::PathBuf;
use std::{env, fs, io};

/// Not the variable that the program reads, so that setting that one does not cause a rebuild.
const VARIABLE: &str = "CARTWHEEL_EMBED_PLAYGROUND";

fn main() -> io::Result<()> {
    let out = PathBuf::from(env::var_os("OUT_DIR").unwrap_or_default());
    for (link, target) in [
        ("configuration.md", "../../docs/operate/configuration.md"),
        ("alerts.yaml", "../../deploy/prometheus/alerts.yaml"),
        ("haproxy.cfg", "../../deploy/balancers/haproxy.cfg"),
        ("nginx.conf", "../../deploy/balancers/nginx.conf"),
        (
            "cartwheel-resolve.sh",
            "../../deploy/balancers/cartwheel-resolve.sh",
        ),
        (
            "cartwheel-resolve.service",
            "../../deploy/balancers/cartwheel-resolve.service",
        ),
    ] {
        fs::write(out.join(link), read_linked(link, target)?)?;
    }
    fs::write(out.join("playground.html"), playground()?)
}

/// Reads a file outside this crate, through a link that puts it into the package.
fn read_linked(link: &str, target: &str) -> io::Result<String> {
    // In a checkout without symbolic links, the link is a file that contains the path of its target.
    let path = if fs::read_to_string(link)? == target {
        target
    } else {
        link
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
