//! Tests the paired differences and the plot of a sweep.

use super::{directory, list_files, read_file, run_refused, run_six, run_successfully};

#[test]
fn a_setting_without_effect_has_a_paired_difference_of_exactly_zero() {
    let directory = directory();
    let args = [
        "small.toml",
        "--vary",
        "hint_bytes_max=1000000,2000000",
        "--seeds",
        "3",
        "--column",
        "get_p99_us",
    ];
    let text = run_successfully(directory.path(), &args);
    let (means, differences) = text
        .split_once("differences from hint_bytes_max=1000000")
        .expect(&text);
    assert!(
        !means.trim_end().ends_with("± 0") && differences.contains("+0 ± 0\n"),
        "{text}"
    );
}

#[test]
fn a_plot_names_its_column_and_its_setting() {
    let directory = directory();
    run_six(directory.path(), &["--column", "get_p99_us", "--plot", "r.svg"]);
    let plot = String::from_utf8(read_file(directory.path(), "r.svg")).unwrap();
    assert!(plot.starts_with("<svg"), "{plot}");
    assert!(
        plot.contains("99th percentile of gets (ms)") && plot.contains("read quorum R"),
        "{plot}"
    );
}

#[test]
fn a_setting_with_words_has_them_on_its_axis() {
    let directory = directory();
    let varied = [
        "--vary",
        "read_policy=all_at_once,hedged",
        "--vary",
        "hint_interval=200ms,3s",
    ];
    run_successfully(
        directory.path(),
        &[&["small.toml", "--seeds", "1", "--plot", "a.svg"], &varied[..]].concat(),
    );
    let plot = String::from_utf8(read_file(directory.path(), "a.svg")).unwrap();
    for text in [
        "read policy",
        "hedged",
        "hint interval: 200 ms",
        "hint interval: 3 s",
        "requests that succeed (%)",
        "100",
    ] {
        assert!(plot.lines().any(|line| line == text), "{text}: {plot}");
    }
}

#[test]
fn a_wrong_column_or_plot_is_refused_before_the_runs() {
    let directory = directory();
    for (args, reason) in [
        (&["--column", "get_p99"][..], "the closest match is get_p99_us"),
        (&["--plot", "a.svg"], "add --vary"),
        (&["--vary", "r=1,2", "--plot", "a.png"], ".svg"),
    ] {
        let error = run_refused(
            directory.path(),
            &[&["small.toml", "--seeds", "1000000"], args].concat(),
        );
        assert!(error.contains(reason), "{error}");
    }
    assert_eq!(list_files(directory.path()), [""; 0]);
}

fn plot_of(args: &[&str]) -> String {
    let directory = directory();
    std::fs::copy(
        directory.path().join("small.toml"),
        directory.path().join("other.toml"),
    )
    .unwrap();
    run_successfully(
        directory.path(),
        &[&["--seeds", "1", "--plot", "a.svg"], args].concat(),
    );
    String::from_utf8(read_file(directory.path(), "a.svg")).unwrap()
}

fn assert_has_texts(plot: &str, texts: &[&str]) {
    for text in texts {
        assert!(plot.lines().any(|line| line == *text), "{text}: {plot}");
    }
}

#[test]
fn lists_of_faults_and_files_are_categories() {
    let faults = r#"fault=[],[{crash={at="10ms",lasts="10ms",node=1}}]"#;
    let plot = plot_of(&["small.toml", "other.toml", "--vary", faults]);
    assert_has_texts(&plot, &["none", "crash", "scenario: small", "scenario: other"]);
}

#[test]
fn an_adaptive_delay_is_not_a_number() {
    assert_has_texts(
        &plot_of(&["small.toml", "--vary", "hedge_after=0s,2ms"]),
        &["adaptive", "2 ms"],
    );
}

#[test]
fn a_plot_can_show_distributions_or_runs_over_time() {
    let plot = plot_of(&[
        "small.toml",
        "--vary",
        "r=1,3",
        "--cdf",
        "get_latency_us,gets",
        "--log",
        "x,y",
    ]);
    assert_has_texts(
        &plot,
        &[
            "get latency (ms)",
            "90 %",
            "runs with at most this value",
            "read quorum R: 3",
        ],
    );
    assert_has_texts(
        &plot_of(&["small.toml", "--vary", "r=1,3", "--over-time"]),
        &["simulated time (s)", "read quorum R: 1"],
    );
    let error = run_refused(
        directory().path(),
        &["small.toml", "--plot", "a.svg", "--cdf", "latency"],
    );
    assert!(
        error.starts_with("--cdf latency: ") && error.contains("get_latency_us"),
        "{error}"
    );
}

#[test]
fn a_plot_over_time_has_a_panel_for_each_column() {
    let columns = "bytes_puts,stale_reads/gets_succeeded,get_p50_us";
    let plot = plot_of(&["small.toml", "--over-time", "--column", columns]);
    for title in [
        "traffic for puts (",
        "stale reads (% of successful gets)",
        "median of gets (ms)",
    ] {
        assert!(
            plot.lines().any(|line| line.starts_with(title)),
            "{title}: {plot}"
        );
    }
}

#[test]
fn each_pair_of_a_later_setting_and_its_companion_is_a_line() {
    let line = "small.toml --vary network.loss=0,0.01 --vary r=1,2 --with w=3,2";
    assert_has_texts(
        &plot_of(&Vec::from_iter(line.split(' '))),
        &[
            "read quorum R: 1, write quorum W: 3",
            "read quorum R: 2, write quorum W: 2",
        ],
    );
}
