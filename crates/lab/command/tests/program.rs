//! Tests the program `cartwheel-lab`. The crate cartwheel tests the commands that the two share.

use std::process::Command;

use cartwheel_sim::ScenarioFile;

const SCENARIO: &str = r#"
    name = "calm"
    about = "Nothing fails."
    duration = "200ms"
    settle = "30s"
    cluster = { nodes = 3, partitions = 8 }
    workload.cart = { clients = 1, carts = 1, think = { fixed = { value = "50ms" } } }
"#;

/// Returns the exit status and the output of a command that leaves no file behind.
fn run(arguments: &str) -> (Option<i32>, String) {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("calm.toml"), SCENARIO).unwrap();
    std::fs::write(directory.path().join("requests.parquet"), "").unwrap();

    let mut command = Command::new(env!("CARGO_BIN_EXE_cartwheel-lab"));
    let output = command
        .args(arguments.split(' '))
        .current_dir(&directory)
        .output()
        .unwrap();
    assert_eq!(std::fs::read_dir(&directory).unwrap().count(), 2, "{arguments}");
    (
        output.status.code(),
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
    )
}

#[test]
fn a_run_has_the_digest_of_the_library() {
    let report = ScenarioFile::parse("calm.toml", SCENARIO).unwrap().run(7);
    let (status, text) = run("sim run calm.toml --seed 7");
    assert!(status == Some(0) && text.contains(&report.trace_digest), "{text}");
}

#[test]
fn what_needs_the_whole_command_is_refused_with_the_way_to_it() {
    for arguments in [
        "dev",
        "explore calm.toml",
        "fuzz -- true",
        "sweep calm.toml --seeds 1 --output runs.parquet",
        "sweep merge requests.parquet --output runs.csv",
        "sim run calm.toml --operations operations.parquet",
    ] {
        let (status, text) = run(arguments);
        assert!(
            status == Some(2) && text.contains("`cargo run --"),
            "{arguments}: {text}"
        );
    }
}
