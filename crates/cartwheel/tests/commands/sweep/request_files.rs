//! Tests how commands find, replay and protect a scenario's request file.

use std::path::Path;
use std::process::Command;

use super::{read_file, run_refused, run_successfully, sweep};

const SCENARIO: &str = r#"
name = "played"
about = "A test."
duration = "1s"
settle = "30s"
cluster.nodes = 3
workload = { file = "a.csv", registers = { clients = 2 } }
"#;

const REQUESTS: &str = "time,key,kind,size\n0.1,007,put,100\n0.2,007,get,\n0.3,7,get,\n";

/// The scenario and its requests are in the folder `study`.
fn directory() -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    std::fs::create_dir(directory.path().join("study")).unwrap();
    write(directory.path(), "played.toml", SCENARIO);
    write(directory.path(), "a.csv", REQUESTS);
    directory
}

fn write(directory: &Path, name: &str, text: &str) {
    std::fs::write(directory.join("study").join(name), text).unwrap();
}

fn simulate(directory: &Path, args: &[&str]) -> Option<i32> {
    let mut command = Command::new(crate::binary());
    command
        .args(["sim", "run", "study/played.toml"])
        .args(args)
        .current_dir(directory)
        .output()
        .unwrap()
        .status
        .code()
}

#[test]
fn a_sweep_varies_the_file_and_plays_the_operations_of_another_run() {
    let directory = directory();
    let here = directory.path();
    assert_eq!(simulate(here, &["--operations", "study/b.parquet"]), Some(0));
    write(here, "c.csv", &format!("{REQUESTS}0.4,8,get,\n"));
    let args = [
        "study/played.toml",
        "--vary",
        "workload.file=a.csv,b.parquet,c.csv",
        "--seeds",
        "1",
        "--json",
    ];
    let requests = |line: &str| {
        let row: serde_json::Value = serde_json::from_str(line).unwrap();
        [&row["gets"], &row["puts"]].map(|count| count.as_u64().unwrap())
    };
    assert_eq!(
        Vec::from_iter(run_successfully(here, &args).lines().map(requests)),
        [[2, 1], [2, 1], [3, 1]]
    );
}

#[test]
fn a_bad_row_is_refused_before_the_runs() {
    let directory = directory();
    write(directory.path(), "a.csv", &REQUESTS.replace("0.3", "later"));
    let error = run_refused(directory.path(), &["study/played.toml", "--seeds", "1000000"]);
    assert!(
        error.starts_with("study/a.csv:4: time: `later`; allowed: "),
        "{error}"
    );
}

#[test]
fn an_assumed_unit_and_a_suspicious_key_are_reported_once() {
    let directory = directory();
    write(
        directory.path(),
        "a.csv",
        "ts,key,op\n1709287200000,7.0,put\n1709287200100,8.0,get\n",
    );
    let output = sweep(
        directory.path(),
        &["study/played.toml", "--vary", "r=1,2", "--seeds", "1"],
    );
    let warnings = crate::messages(&output.stderr);
    let [unit, key] = Vec::from_iter(warnings.lines())[..] else {
        panic!("{warnings}")
    };
    assert!(
        unit.starts_with("warning: study/a.csv: `ts` is read as milliseconds since 1970"),
        "{unit}"
    );
    assert!(
        key.starts_with("warning: study/a.csv:2: the key `7.0` keeps its `.0`"),
        "{key}"
    );
}

#[test]
fn no_output_replaces_the_requests() {
    let directory = directory();
    let here = directory.path();
    std::os::unix::fs::symlink("study/a.csv", here.join("link.csv")).unwrap();
    for output in ["study/a.csv", "link.csv"] {
        let error = run_refused(here, &["study/played.toml", "-o", output, "--force"]);
        assert!(
            error.ends_with("it is the scenario's request file; choose another file"),
            "{error}"
        );
        for option in ["--operations", "--report", "--trace"] {
            assert_eq!(simulate(here, &[option, output]), Some(2), "{option}");
        }
    }
    assert_eq!(read_file(here, "study/a.csv"), REQUESTS.as_bytes());
}
