//! Tests that a run's report leads with the result, fits a terminal, and does not contradict itself.

use std::process::Command;

use crate::unwrapped;

const SMALL: &str = include_str!("small.toml");

/// Runs the command in a directory that contains `scenario` as `s.toml`.
fn printed(scenario: &str, arguments: &str) -> String {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("s.toml"), scenario).unwrap();
    let mut command = Command::new(crate::binary());
    command
        .args(arguments.split(' '))
        .current_dir(&directory)
        .env_remove("GITHUB_ACTIONS");
    let output = command.output().unwrap();
    assert_ne!(output.status.code(), Some(2), "{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn labels(text: &str) -> Vec<&str> {
    let labels = text.lines().filter(|line| !line.starts_with(' '));
    labels
        .map(|line| line.get(..13).unwrap_or(line).trim_end())
        .collect()
}

fn assert_fits_80_columns(text: &str) {
    for line in text.lines().filter(|line| !line.contains("  cartwheel ")) {
        assert!(line.chars().count() <= 80, "{line}");
    }
}

fn with_last_write_wins() -> String {
    SMALL.replace("[cluster]", "[cluster]\nlast_write_wins = true") + "[expect]\nlost_writes_min = 1\n"
}

#[test]
fn a_passing_run_fits_a_small_terminal_however_many_faults_it_has_missed() {
    let missed = "[[fault]]\njoin = { at = '1ms', node = 1 }\n".repeat(30);
    let scenario = format!("{SMALL}{missed}[nemesis]\nevery = '1h'\nlasts = '1s'\ncrash = 1\npause = 1\n");
    for (arguments, answer) in [
        ("sim run s.toml", "verdict       green: "),
        ("fuzz --scenario s.toml --seeds 2", "result        no failure"),
    ] {
        let text = printed(&scenario, arguments);
        assert!(text.starts_with(answer) && text.lines().count() < 24, "{text}");
        assert_fits_80_columns(&text);
        for label in ["faults", "missed", "availability", "latency"] {
            assert!(labels(&text).contains(&label), "{text}");
        }
    }
}

#[test]
fn a_failing_run_is_explained_once_before_the_command_and_the_counts() {
    let text = printed(
        SMALL,
        "sim run s.toml --seed 0 --flaw actor-from-clock --why-seeds 0",
    );
    assert_eq!(
        labels(&text)[..4],
        ["verdict", "why", "replay", "also broken"],
        "{text}"
    );
    assert!(
        text.contains("  cartwheel sim run s.toml --seed 0 --flaw actor-from-clock\n"),
        "{text}"
    );
    assert_eq!(text.matches("DotUnique").count(), 1, "{text}");
    assert!(!text.contains("FAILS") && !text.contains("held ("), "{text}");
    assert_fits_80_columns(&text);
}

#[test]
fn a_missed_expectation_does_not_hide_the_measurements() {
    let scenario = format!("{SMALL}[expect.happened]\ncrashes = 3\n");
    let text = printed(&scenario, "sim run s.toml");
    assert!(
        text.starts_with("verdict       green, but NOT as expected: "),
        "{text}"
    );
    assert!(
        text.contains("expectation   FAILS  crashes: 0, at least 3\n"),
        "{text}"
    );
    for text in [
        text,
        printed(&scenario, "fuzz --scenario s.toml --seeds 1 --triage 0s"),
    ] {
        assert!(
            ["faults", "availability", "latency"]
                .iter()
                .all(|label| labels(&text).contains(label)),
            "{text}"
        );
    }
    let text = printed(&scenario, "shrink --scenario s.toml");
    assert!(
        unwrapped(&text).contains("nothing to shrink") && !text.contains("does not fail"),
        "{text}"
    );
}

#[test]
fn an_injected_kind_of_fault_is_not_reported_as_missed() {
    let scenario = format!(
        "{SMALL}[[fault]]\npartition = {{ at = '100ms', lasts = '50ms', side = [1] }}\n\
         [nemesis]\nevery = '1h'\nlasts = '1s'\npartition = 1\n"
    );
    for command in ["sim run s.toml", "fuzz --scenario s.toml --seeds 1"] {
        let details = unwrapped(&printed(&scenario, &format!("{command} --details")));
        assert!(
            details.contains("the nemesis added no `partition` of its own"),
            "{details}"
        );
        for text in [unwrapped(&printed(&scenario, command)), details] {
            assert!(
                text.contains("faults 1 partition; ") && !text.contains("never struck"),
                "{text}"
            );
            assert!(!text.contains(" 1 seeds"), "{text}");
        }
    }
}

#[test]
fn lost_writes_are_not_reported_as_surviving() {
    for command in ["sim run s.toml --why-seeds 0", "fuzz --scenario s.toml --seeds 1"] {
        for options in ["", " --details"] {
            let text = unwrapped(&printed(&with_last_write_wins(), &format!("{command}{options}")));
            if command.starts_with("fuzz") && options.is_empty() {
                assert!(text.contains("1 seed is red on purpose"), "{text}");
            } else {
                assert!(text.contains("red") && text.contains("lost"), "{text}");
            }
            assert!(
                !text.contains("survives") && !text.contains("held Kept,"),
                "{text}"
            );
        }
    }
}

#[test]
fn replicas_are_reported_to_agree_only_if_convergence_was_checked() {
    assert!(printed(SMALL, "sim run s.toml").contains("all replicas agree"));
    let unchecked = SMALL.replace(
        "[cluster]",
        "[cluster]\nanti_entropy = false\nread_repair = false",
    );
    let text = printed(&unchecked, "sim run s.toml");
    assert!(
        text.starts_with("verdict       green: ") && !text.contains("agree"),
        "{text}"
    );
}
