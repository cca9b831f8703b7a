//! Tells the crate the commit from which it is built, whether the sources differ from it, and whether it is
//! optimized.

use std::env;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::Path;
use std::process::Command;

/// The variable that names the commit where git cannot, such as in a container.
const COMMIT: &str = "CARTWHEEL_COMMIT";
const COMMIT_DIGITS: usize = 10;

const ALL_SOURCES: &[&str] = &[
    "../../crates",
    "../../sim-scenarios",
    "../../Cargo.toml",
    "../../Cargo.lock",
];

/// The sources that decide a run. A change of these compiles the simulator again anyway.
const SOURCES_OF_RUNS: &[&str] = &[
    "src",
    "../check/src",
    "../core/src",
    "../lab/spec/src",
    "../server/journal/src",
    "../server/link/src",
    "../server/wire/src",
    "../util/experiment/src",
    "../util/toml/src",
];

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rerun-if-env-changed={COMMIT}");

    // Other builds keep their name while runs stay the same, or each commit would compile all tests again.
    let is_release = env::var("PROFILE").is_ok_and(|profile| profile == "release");
    let sources = if is_release { ALL_SOURCES } else { SOURCES_OF_RUNS };

    let given = given_commit();
    let head = commit_from_git(is_release, given.is_none());
    let changes = head.as_ref().and_then(|_| uncommitted_changes(sources));
    let commit = given.or(head).map(|commit| match changes {
        Some(hash) => format!("{commit}+uncommitted.{hash:08x}"),
        None => commit,
    });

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
fn commit_from_git(follows_head: bool, warns: bool) -> Option<String> {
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
        _ if !warns => return None,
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
    if follows_head && Path::new(log).exists() {
        println!("cargo::rerun-if-changed={log}");
    }
    Some(commit.to_owned())
}

/// Returns a hash of how `sources` differ from the last commit, if they do. It tells two edits apart.
fn uncommitted_changes(sources: &[&str]) -> Option<u32> {
    for path in sources {
        println!("cargo::rerun-if-changed={path}");
    }

    let git = |words: &[&str]| {
        let output = Command::new("git").args(words).arg("--").args(sources).output();
        output.map(|output| output.stdout).unwrap_or_default()
    };
    let mut changes = git(&["diff", "--no-ext-diff", "--no-color", "HEAD"]);
    for path in
        String::from_utf8_lossy(&git(&["ls-files", "--others", "--exclude-standard", "-z"])).split('\0')
    {
        changes.extend(std::fs::read(path).unwrap_or_default());
    }

    let mut hasher = DefaultHasher::new();
    changes.hash(&mut hasher);
    (!changes.is_empty()).then(|| hasher.finish() as u32)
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
