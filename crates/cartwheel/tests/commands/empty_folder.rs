//! Tests that the binary needs no files: all commands work in an empty folder.

use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::{Command, Output};

fn cartwheel(directory: &Path, args: &[&str]) -> Output {
    Command::new(crate::binary())
        .args(args)
        .current_dir(directory)
        .output()
        .unwrap()
}

fn run_successfully(directory: &Path, args: &[&str]) -> String {
    let output = cartwheel(directory, args);
    assert!(
        output.status.success(),
        "{args:?}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    String::from_utf8(output.stdout).unwrap()
}

#[test]
#[ignore = "second tier: slow"]
fn built_in_scenarios_are_found_by_name_unless_there_is_such_a_file() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let list = run_successfully(here, &["sim", "list"]);
    assert!(
        list.lines()
            .any(|line| line.starts_with("tie-by-arrival ") && line.contains(" museum ")),
        "{list}"
    );
    let built_in = run_successfully(here, &["sim", "run", "tie-by-arrival"]);
    assert!(built_in.contains("tie-by-arrival"), "{built_in}");
    for args in [
        &["replay", "tie-by-arrival", "--until", "1s"][..],
        &["fuzz", "--scenario", "tie-by-arrival", "--seeds", "2"],
        &["sweep", "tie-by-arrival", "--seeds", "2"],
        &[
            "shrink",
            "--scenario",
            "tie-by-arrival",
            "--flaw",
            "tie-by-arrival",
            "--budget",
            "1s",
        ],
        &["museum", "--flaw", "tie-by-arrival", "--no-fuzz"],
    ] {
        run_successfully(here, args);
    }

    let text = run_successfully(here, &["sim", "list", "--show", "tie-by-arrival"]);
    let changed = text.replacen("name = \"tie-by-arrival\"", "name = \"changed\"", 1);
    std::fs::write(here.join("tie-by-arrival"), changed).unwrap();
    assert!(run_successfully(here, &["sim", "run", "tie-by-arrival"]).contains("changed"));
}

#[test]
fn a_shrunk_file_replays_with_its_own_command_whatever_its_name() {
    let directory = tempfile::tempdir().unwrap();
    // The file systems of macOS accept only UTF-8.
    let non_ascii: &[u8] = if cfg!(target_os = "linux") {
        b"\xff"
    } else {
        "ß".as_bytes()
    };
    let name = [b"it's\t100%s\n\x1b7\\", non_ascii, b".toml"].concat();
    let path = directory.path().join(std::ffi::OsStr::from_bytes(&name));

    let bug = "amnesia-reuses-actor";
    let shrink = ["shrink", bug, "--flaw", bug, "--budget", "0s", "--why-seeds", "0"];
    let shrunk = Command::new(crate::binary())
        .args(shrink)
        .arg("--output")
        .arg(&path)
        .output()
        .unwrap();
    assert!(shrunk.status.success(), "{shrunk:?}");

    let file = std::fs::read_to_string(&path).unwrap();
    let arguments = file
        .lines()
        .find_map(|line| line.strip_prefix("# Replay: cartwheel "))
        .unwrap();
    assert!(
        String::from_utf8_lossy(&shrunk.stdout).contains(arguments),
        "{shrunk:?}"
    );
    let script = format!("\"$0\" {arguments} --why-seeds 0");
    let replay = Command::new("sh")
        .args(["-c", &script, &crate::binary()])
        .output()
        .unwrap();
    assert_eq!(replay.status.code(), Some(1), "{replay:?}");
}

#[test]
fn no_output_replaces_the_scenario() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    let text = run_successfully(here, &["sim", "list", "--show", "tie-by-arrival"]);
    std::fs::write(here.join("own.toml"), &text).unwrap();
    std::fs::hard_link(here.join("own.toml"), here.join("link.jsonl")).unwrap();
    for line in [
        "sim run own.toml --report ./own.toml",
        "sim run own.toml --trace own.toml --trace-format chrome",
        "explore own.toml --export own.toml",
        "replay own.toml --trace link.jsonl",
        "fuzz --scenario own.toml --seeds 1 --junit own.toml",
    ] {
        let output = cartwheel(here, &Vec::from_iter(line.split(' ')));
        assert_eq!(output.status.code(), Some(2), "{line}");
        assert!(
            String::from_utf8_lossy(&output.stderr).contains("is the scenario"),
            "{line}"
        );
        assert_eq!(
            std::fs::read_to_string(here.join("own.toml")).unwrap(),
            text,
            "{line}"
        );
    }
}

#[cfg(target_os = "linux")]
#[test]
fn a_result_that_cannot_be_written_is_an_error() {
    let full_disk = std::fs::File::create("/dev/full").unwrap();
    let mut command = Command::new(crate::binary());
    let output = command.args(["sim", "list"]).stdout(full_disk).output().unwrap();
    let error = String::from_utf8(output.stderr).unwrap();
    assert_eq!(
        (output.status.code(), error.lines().count()),
        (Some(2), 1),
        "{error}"
    );
}

#[test]
fn a_mistyped_scenario_gets_one_line_with_the_nearest_name() {
    let directory = tempfile::tempdir().unwrap();
    for args in [
        &["sim", "run", "shoping-cart"][..],
        &["sim", "list", "--show", "shopping-crat"],
    ] {
        let output = cartwheel(directory.path(), args);
        let error = String::from_utf8(output.stderr).unwrap();
        assert_eq!(
            (output.status.code(), error.lines().count()),
            (Some(2), 1),
            "{error}"
        );
        assert!(
            error
                .trim_end()
                .ends_with("there is a built-in scenario shopping-cart"),
            "{error}"
        );
    }
}

#[test]
fn wrong_arguments_get_a_tip() {
    let directory = tempfile::tempdir().unwrap();
    for (args, tip) in [
        (
            &["sim", "run"][..],
            "tip: for example shopping-cart; `cartwheel sim list` shows all built-in scenarios",
        ),
        (
            &["sim", "run", "shopping-cart", "--seed", "abc"],
            "tip: use an integer, such as 42",
        ),
        (&["bench", "--clients", "many"], "tip: use an integer, such as 42"),
    ] {
        let output = cartwheel(directory.path(), args);
        let error = String::from_utf8(output.stderr).unwrap();
        assert_eq!(output.status.code(), Some(2), "{error}");
        assert!(error.contains(tip), "{args:?}: {error}");
    }
}

#[test]
fn completions_and_man_pages_cover_all_commands() {
    let directory = tempfile::tempdir().unwrap();
    let here = directory.path();
    assert!(run_successfully(here, &["completions", "bash"]).contains("--seeds-max"));
    assert!(run_successfully(here, &["man"]).contains("cartwheel\\-museum(1)"));
    run_successfully(here, &["man", "--dir", "."]);
    assert!(
        std::fs::read_to_string(here.join("cartwheel-sim-run.1"))
            .unwrap()
            .contains("\\-\\-seed")
    );
}

#[test]
#[ignore = "second tier: slow"]
fn papers_print_the_json_that_scripts_read() {
    let directory = tempfile::tempdir().unwrap();
    let json = |args: &str| -> serde_json::Value {
        let text = run_successfully(directory.path(), &args.split(' ').collect::<Vec<_>>());
        serde_json::from_str(&text).unwrap()
    };
    let is_near =
        |value: &serde_json::Value, to: f64| value.as_f64().is_some_and(|number| (number - to).abs() < 0.03);
    let fig8 = json("paper fig8 --nodes 30 -n 3 --tokens 2 --partitions 1000 --json --plot fig8.svg");
    assert!(
        fig8["rows"][0]["strategy"] == 1 && is_near(&fig8["rows"][0]["efficiency"], 0.53),
        "{fig8}"
    );
    assert!(directory.path().join("fig8.svg").is_file());
    let pbs = json("paper pbs -n 3 -r 1 -w 1 --w-exp 0.1 --ars-exp 1 --trials 5000 --json");
    assert!(
        is_near(&pbs["p_consistent"]["0"], 0.42) && pbs["t999_ms"].is_f64(),
        "{pbs}"
    );
}

#[test]
fn operations_are_written_as_csv_and_as_parquet() {
    let directory = tempfile::tempdir().unwrap();
    let write = |file: &str| {
        let args = ["sim", "run", "tie-by-arrival", "--json", "--operations", file];
        let report: serde_json::Value =
            serde_json::from_str(&run_successfully(directory.path(), &args)).unwrap();
        let requests = ["gets", "puts"].map(|kind| report[kind]["attempted"].as_u64().unwrap());
        (
            requests.iter().sum::<u64>(),
            std::fs::read(directory.path().join(file)).unwrap(),
        )
    };
    let (requests, csv) = write("rows.csv");
    let csv = String::from_utf8(csv).unwrap();
    assert!(
        csv.starts_with("client,zone,node,key,kind,start_us,end_us,"),
        "{csv}"
    );
    assert!(
        requests > 0 && csv.lines().count() as u64 == requests + 1,
        "{csv}"
    );
    assert!(write("rows.parquet").1.ends_with(b"PAR1"));
}

#[test]
fn the_help_lists_each_command_under_its_audience() {
    let help = run_successfully(Path::new("."), &["--help"]);
    let commands_of = |heading: &str| -> Vec<&str> {
        let lines = help.lines().skip_while(|line| *line != heading).skip(1);
        lines.map_while(|line| line.split_whitespace().next()).collect()
    };
    assert!(commands_of("Simulate:").contains(&"fuzz"), "{help}");
    assert!(commands_of("Run a cluster:").contains(&"restore"), "{help}");
    assert!(commands_of("Work with data:").contains(&"export"), "{help}");
    assert_eq!(commands_of("Install:"), ["completions", "man"], "{help}");
}
