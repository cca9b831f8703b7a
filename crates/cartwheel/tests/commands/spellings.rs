//! Tests alternative spellings of commands and settings, and the tips for wrong ones.

use std::process::Command;

const NODE: &str = r#"
cluster = "shop"
node = "n1"
data = "~/d"
http = "localhost:8098"
peer = "localhost:8099"
n = 1
member = [{ name = "n1", peer = "localhost:8099" }]
"#;

/// Runs a command beside a `k.toml` that begins with `settings`, and returns all its output.
fn run(words: &str, settings: &str, variables: &[(&str, &str)], status: i32) -> String {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("k.toml"), format!("{settings}{NODE}")).unwrap();
    let mut command = Command::new(crate::binary());
    let output = command
        .current_dir(&dir)
        .args(words.split(' '))
        .envs(variables.iter().copied())
        .output()
        .unwrap();
    assert_eq!(output.status.code(), Some(status), "{words}: {output:?}");
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[test]
fn a_guessed_command_gets_a_tip() {
    for (words, tip) in [
        ("status", "cluster status"),
        ("run x", "sim run SCENARIO"),
        ("version", "--version"),
        ("sim k.toml", "sim run k.toml"),
        ("sim split-carts", "sim run split-carts"),
        ("backup monday", "backup create DIR"),
    ] {
        let text = run(words, "", &[], 2);
        assert!(text.contains(&format!("try `cartwheel {tip}`")), "{text}");
    }
    assert!(run("sim lsit", "", &[], 2).contains("'list'"));
}

#[test]
fn settings_take_units_localhost_and_the_home_directory() {
    let settings = "request_timeout = '7s'\nbody_bytes_max = '16MiB'\nslow_request_ms = 1\nstart_wait = '1s'";
    let variables = [
        ("HOME", "/home/ann"),
        ("CARTWHEEL_SET_SLOW_REQUEST", "2s"),
        ("CARTWHEEL_SET_START_WAIT_MS", "3000"),
    ];
    let shown = run("config show --config k.toml", settings, &variables, 0);
    for line in [
        "request_timeout_ms = 7000",
        "body_bytes_max = 16777216",
        "slow_request_ms = 2000",
        "start_wait_ms = 3000",
        "http = \"127.0.0.1:8098\"",
        "data = \"/home/ann/d\"",
    ] {
        assert!(shown.lines().any(|shown| shown == line), "{line}: {shown}");
    }
    assert!(run("config check --config k.toml", "", &[], 0).ends_with("1 founding member\n"));
}

#[test]
fn a_wrong_setting_is_refused_with_its_position() {
    for (settings, why) in [
        (
            "start_wait_ms = 5\nstart_wait = '5s'",
            "2: start_wait: start_wait_ms is the same setting",
        ),
        ("start_wait = 5", "1: start_wait: expected a duration with a unit"),
        (
            "start_wait_ms = '5s'",
            "1: start_wait_ms: expected a number of milliseconds",
        ),
        ("reap_after = '5us'", "1: reap_after: must be a whole number"),
        (
            "hint_bytes_max = '-1MiB'",
            "1: hint_bytes_max: \"-1MiB\" is not a size",
        ),
        ("\nbody_bytes_max = '5GiB'", "2: body_bytes_max: invalid value"),
    ] {
        let text = run("config check k.toml", settings, &[], 2);
        assert!(text.contains(&format!("k.toml:{why}")), "{text}");
    }
    assert!(run("serve k.toml", "=", &[], 2).contains("k.toml:1: "));
}
