//! Builds the files of `sim-scenarios` into the binary, and tells the binary the commit from which it is built. The
//! folder is a link, so that the package contains the scenarios too.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs, io};

/// The folder, the name and the path of a scenario.
type ScenarioFile = (String, String, PathBuf);

fn main() -> io::Result<()> {
    write_scenarios()?;
    if env::var("PROFILE").is_ok_and(|profile| profile == "release") {
        set_commit();
    }
    Ok(())
}

/// Writes an expression with all scenarios, which `src/scenario.rs` includes.
fn write_scenarios() -> io::Result<()> {
    let directory = Path::new("sim-scenarios").canonicalize()?;
    println!("cargo::rerun-if-changed={}", directory.display());
    let mut files = Vec::new();
    find(&directory, "", &mut files)?;
    files.sort();
    let mut code = String::from("&[\n");
    for (folder, name, path) in files {
        code += &format!(
            "BuiltInScenario {{ folder: {folder:?}, name: {name:?}, text: include_str!({path:?}) }},\n"
        );
    }
    code += "]\n";
    fs::write(Path::new(&env::var_os("OUT_DIR").unwrap_or_default()).join("scenarios.rs"), code)
}

fn find(directory: &Path, folder: &str, files: &mut Vec<ScenarioFile>) -> io::Result<()> {
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        let name = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
        if path.is_dir() {
            find(&path, &name, files)?;
        } else if path.extension().is_some_and(|extension| extension == "toml") {
            files.push((folder.to_owned(), name, path));
        }
    }
    Ok(())
}

/// Sets the version with the commit, if the sources are a git repository. Debug builds have no commit, because each commit would compile this
/// package and its tests again.
fn set_commit() {
    let query = ["rev-parse", "--show-prefix", "--git-path", "logs/HEAD", "--short=10", "HEAD"];
    let Ok(output) = Command::new("git").args(query).output() else { return };
    let text = String::from_utf8_lossy(&output.stdout);
    let lines: Vec<&str> = text.lines().collect();
    // With another prefix, the sources are a part of a foreign repository, whose commits say nothing about them.
    if output.status.success()
        && let ["crates/cartwheel/", log, commit] = lines[..]
    {
        println!("cargo::rustc-env=CARTWHEEL_LONG_VERSION={} ({commit})", env!("CARGO_PKG_VERSION"));
        // Git adds a line to this log whenever HEAD changes. If the file is missing, cargo would run this script at every build.
        if Path::new(log).exists() {
            println!("cargo::rerun-if-changed={log}");
        }
    }
}
