//! Tells the crate the commit from which it is built.

use std::env;
use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    // Debug builds have no commit, because each commit would compile the simulator and all its tests again.
    let is_release = env::var("PROFILE").is_ok_and(|profile| profile == "release");
    let mut build = env!("CARGO_PKG_VERSION").to_owned();
    if let Some(commit) = is_release.then(commit).flatten() {
        println!("cargo::rustc-env=CARTWHEEL_COMMIT={commit}");
        build += &format!(" ({commit})");
    }
    println!("cargo::rustc-env=CARTWHEEL_BUILD={build}");
}

/// Returns `None` if the sources are not Cartwheel's git repository.
fn commit() -> Option<String> {
    let query = ["rev-parse", "--show-prefix", "--git-path", "logs/HEAD", "--short=10", "HEAD"];
    let output = Command::new("git").args(query).output().ok().filter(|output| output.status.success())?;
    let text = String::from_utf8_lossy(&output.stdout);
    // With another prefix, the sources are a part of a foreign repository, whose commits say nothing about them.
    let ["crates/sim/", log, commit] = text.lines().collect::<Vec<_>>()[..] else { return None };
    // Git adds a line to this log whenever HEAD changes. If the file is missing, cargo would run this script at every build.
    if Path::new(log).exists() {
        println!("cargo::rerun-if-changed={log}");
    }
    Some(commit.to_owned())
}
