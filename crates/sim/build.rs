//! Tells the crate the commit from which it is built, and whether it is optimized.

use std::env;
use std::path::Path;
use std::process::Command;

/// The variable that names the commit where git cannot, such as in a container.
const COMMIT: &str = "CARTWHEEL_COMMIT";
const COMMIT_DIGITS: usize = 10;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-env-changed={COMMIT}");

    // Debug builds do not ask git, because each commit would compile the simulator and all its tests again.
    let is_release = env::var("PROFILE").is_ok_and(|profile| profile == "release");
    let mut commit = given_commit();
    if commit.is_none() && is_release {
        commit = commit_from_git();
    }

    let mut build = env!("CARGO_PKG_VERSION").to_owned();
    if let Some(commit) = commit {
        println!("cargo::rustc-env=CARTWHEEL_BUILD_COMMIT={commit}");
        build += &format!(" ({commit})");
    }
    println!("cargo::rustc-env=CARTWHEEL_BUILD={build}");

    if env::var("OPT_LEVEL").is_ok_and(|level| level != "0") {
        println!("cargo::rustc-env=CARTWHEEL_BUILD_IS_OPTIMIZED=1");
    }
}

fn given_commit() -> Option<String> {
    let mut commit = env::var(COMMIT).ok().filter(|commit| !commit.is_empty())?;
    let is_hash = commit.len() >= 7 && commit.bytes().all(|byte| byte.is_ascii_hexdigit());
    if !is_hash {
        println!("cargo::error={COMMIT} is {commit:?}; set it to the output of `git rev-parse HEAD`");
        return None;
    }

    commit.truncate(COMMIT_DIGITS);
    Some(commit)
}

/// Returns `None` if the sources are not Cartwheel's git repository, or if git cannot read it.
fn commit_from_git() -> Option<String> {
    let short = format!("--short={COMMIT_DIGITS}");
    let query = [
        "rev-parse",
        "--show-prefix",
        "--git-path",
        "logs/HEAD",
        &short,
        "HEAD",
    ];
    let output = match Command::new("git").args(query).output() {
        Ok(output) if output.status.success() => output,
        Ok(output) => {
            warn_in_checkout(&String::from_utf8_lossy(&output.stderr));
            return None;
        }
        Err(error) => {
            warn_in_checkout(&error.to_string());
            return None;
        }
    };

    let text = String::from_utf8_lossy(&output.stdout);
    // With another prefix, the sources are a part of a foreign repository, whose commits say nothing about
    // them.
    let ["crates/sim/", log, commit] = text.lines().collect::<Vec<_>>()[..] else {
        return None;
    };

    // Git adds a line to this log whenever HEAD changes. If the file is missing, cargo would run this script
    // at every build.
    if Path::new(log).exists() {
        println!("cargo::rerun-if-changed={log}");
    }
    Some(commit.to_owned())
}

/// Warns that git has failed, if the sources are a git checkout.
fn warn_in_checkout(problem: &str) {
    if Path::new("../../.git").exists() {
        let problem = problem.lines().next().unwrap_or_default();
        println!(
            "cargo::warning=this build will not name its commit, because git failed ({problem}); set {COMMIT}"
        );
    }
}
