mod comparing;
mod merging;
mod publishing;
mod refused;
mod request_files;
mod table;

use std::path::Path;
use std::process::{Command, Output};

const SCENARIO: &str = include_str!("small.toml");

const SIX_RUNS: [&str; 4] = ["--vary", "r=1,2,3", "--seeds", "2"];

/// Creates a directory that contains the scenario as `small.toml`.
fn directory() -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("small.toml"), SCENARIO).unwrap();
    directory
}

fn sweep(directory: &Path, args: &[&str]) -> Output {
    let binary = crate::binary();
    Command::new(binary)
        .arg("sweep")
        .args(args)
        .current_dir(directory)
        .output()
        .unwrap()
}

fn run_successfully(directory: &Path, args: &[&str]) -> String {
    let output = sweep(directory, args);
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{args:?}: {error}");
    String::from_utf8(output.stdout).unwrap()
}

fn run_six(directory: &Path, args: &[&str]) -> String {
    run_successfully(directory, &[&["small.toml"], &SIX_RUNS[..], args].concat())
}

/// Runs a sweep that must be rejected, and returns its single-line error message.
fn run_refused(directory: &Path, args: &[&str]) -> String {
    let output = sweep(directory, args);
    let error = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(2), "{args:?}: {error}");
    assert_eq!(error.lines().count(), 1, "{args:?}: {error}");
    error.trim_end().strip_prefix("cartwheel: ").unwrap().to_owned()
}

fn read_file(directory: &Path, name: &str) -> Vec<u8> {
    std::fs::read(directory.join(name)).unwrap()
}

/// Lists the directory, omitting the scenario file.
fn list_files(directory: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(directory).unwrap();
    let mut names: Vec<String> = entries
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .collect();
    names.retain(|name| name != "small.toml");
    names.sort();
    names
}
