//! Tests `cartwheel replay`, and the recordings of `sim run`.

use std::path::Path;
use std::process::Command;

const LOSS: &str = "amnesia-reuses-actor --flaw amnesia-reuses-actor";

/// Returns standard output and standard error.
fn run(directory: &Path, arguments: &str, status: i32) -> (String, String) {
    let mut command = Command::new(crate::binary());
    let output = command
        .args(arguments.split(' '))
        .current_dir(directory)
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(status), "{arguments}: {output:?}");
    (
        String::from_utf8(output.stdout).unwrap(),
        crate::messages(&output.stderr),
    )
}

#[test]
fn a_replay_shows_a_moment_and_refuses_an_unknown_one_in_one_line() {
    let directory = tempfile::tempdir().unwrap();
    let replay = |options: &str, status| run(directory.path(), &format!("replay {LOSS} {options}"), status);

    let (state, _) = replay("--until 4.0025s --key cart-0", 0);
    assert!(state.contains("holds     w4"), "{state}");
    for mistake in ["--node n9", "--key apples", "--until 1h", "--trace run.txt"] {
        let (_, error) = replay(mistake, 2);
        assert_eq!(error.lines().count(), 1, "{mistake}: {error}");
    }
}

#[test]
#[ignore = "second tier: slow"]
fn recording_does_not_change_a_run() {
    let directory = tempfile::tempdir().unwrap();
    let directory = directory.path();
    let (report, _) = run(directory, &format!("sim run {LOSS}"), 1);

    for trace in ["run.jsonl", "run.json", "run.shiviz"] {
        let arguments = format!("sim run {LOSS} --trace {trace} --report run.html");
        assert_eq!(run(directory, &arguments, 1).0, report);
        let [trace, page] =
            [trace, "run.html"].map(|name| std::fs::read_to_string(directory.join(name)).unwrap());
        assert!(!trace.is_empty() && page.contains("</html>"));
    }
}
