//! Tests `cartwheel fuzz` and `cartwheel shrink` with the built binary, as a CI system runs them.

mod triage;

use std::path::Path;
use std::process::{Command, Output};

use serde_json::Value;

use crate::unwrapped;

/// A scenario name that would escape the failures directory, with characters that are special in shells, XML
/// and GitHub's log.
const NAME: &str = "../../cart: 100% 'sure' <1>";

const FILE: &str = "my cart #1.toml";

/// Arguments for a campaign whose first seeds fail.
const RED: [&str; 6] = [
    "fuzz",
    "--scenario",
    FILE,
    "--flaw",
    "actor-from-clock",
    "--keep-going",
];

fn scenario() -> String {
    include_str!("small.toml").replace("\"small\"", &format!("\"{NAME}\""))
}

fn directory() -> tempfile::TempDir {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join(FILE), scenario()).unwrap();
    directory
}

fn cartwheel(directory: &Path, args: &[&str]) -> Output {
    let mut command = Command::new(crate::binary());
    command
        .args(args)
        .current_dir(directory)
        .env_remove("GITHUB_ACTIONS")
        .output()
        .unwrap()
}

/// Runs a printed command in a shell, and returns its exit status.
fn paste(directory: &Path, command: &Value) -> Option<i32> {
    let arguments = command.as_str().unwrap().strip_prefix("cartwheel ").unwrap();
    let command = format!("{} {arguments}", crate::binary());
    Command::new("sh")
        .args(["-c", &command])
        .current_dir(directory)
        .output()
        .unwrap()
        .status
        .code()
}

fn text(bytes: Vec<u8>) -> String {
    String::from_utf8(bytes).unwrap()
}

#[derive(Debug)]
struct TestCase {
    name: String,
    /// The message and the description.
    failure: Option<(String, String)>,
    system_out: Option<String>,
}

fn test_cases(report: &Path) -> Vec<TestCase> {
    let xml = std::fs::read_to_string(report).unwrap();
    let report = roxmltree::Document::parse(&xml).unwrap();
    let text = |node: roxmltree::Node| node.text().unwrap_or_default().to_owned();

    let mut cases = Vec::new();
    for case in report.descendants().filter(|node| node.has_tag_name("testcase")) {
        let child = |name: &str| case.children().find(|node| node.has_tag_name(name));
        cases.push(TestCase {
            name: case.attribute("name").unwrap().to_owned(),
            failure: child("failure").map(|node| (node.attribute("message").unwrap().to_owned(), text(node))),
            system_out: child("system-out").map(text),
        });
    }

    let failures = cases.iter().filter(|case| case.failure.is_some()).count();
    for (name, count) in [("tests", cases.len()), ("failures", failures)] {
        assert_eq!(
            report.root_element().attribute(name),
            Some(count.to_string().as_str())
        );
    }
    cases
}

#[test]
#[ignore = "second tier: slow"]
fn each_output_of_a_failing_campaign_explains_and_reproduces_the_failure() {
    let directory = directory();
    let dir = directory.path();
    let options = [
        "--seeds",
        "0..2",
        "--failures",
        "my failures/a",
        "--junit",
        "report.xml",
        "--github",
        "--json",
    ];
    let output = cartwheel(dir, &[&RED[..], &options].concat());
    assert_eq!(output.status.code(), Some(1));

    let json: Value = serde_json::from_slice(&output.stdout).expect("nothing but JSON");
    let failure = &json["failures"][0];
    let cause = failure["cause"].as_str().unwrap();
    let shrunk = &failure["shrunk"];
    assert!(
        cause.starts_with("Two writes got the same version number, "),
        "{cause}"
    );
    assert_eq!(failure["seed"], 0);
    assert_eq!(shrunk["file"], "my failures/a/cart- 100% 'sure' -1--0.toml");
    let scenario = std::fs::read_to_string(dir.join(shrunk["file"].as_str().unwrap())).unwrap();
    assert_eq!(shrunk["scenario"], scenario);
    for command in [&failure["replay"], &shrunk["replay"]] {
        assert_eq!(paste(dir, command), Some(1), "{command}");
    }

    let case = test_cases(&dir.join("report.xml")).remove(1);
    let (message, description) = case.failure.unwrap();
    assert_eq!((case.name.as_str(), message.as_str()), ("seed 0", cause));
    for part in [
        &failure["replay"],
        &shrunk["replay"],
        &shrunk["file"],
        &shrunk["scenario"],
    ] {
        assert!(
            description.as_str().contains(part.as_str().unwrap()),
            "{description:?} lacks {part}"
        );
    }

    let stderr = crate::messages(&output.stderr);
    let (found, annotations) = stderr.split_at(stderr.find("::error ").unwrap());
    let replay = failure["replay"].as_str().unwrap();
    assert!(
        found.contains(&format!("found         seed 0 (DotUnique): {replay}")),
        "{found}"
    );
    assert!(
        found.lines().all(|line| line.starts_with("found ")),
        "no progress: {found}"
    );
    let title = "::error title=seed 0 of ../../cart%3A 100%25 'sure' <1> fails::Two writes got";
    assert!(annotations.starts_with(title), "{annotations}");
    let replay = format!(
        "%0Areplay: {}",
        shrunk["replay"].as_str().unwrap().replace('%', "%25")
    );
    assert!(
        annotations.lines().next().unwrap().contains(&replay),
        "{annotations}"
    );
    assert!(
        annotations.lines().all(|line| line.starts_with("::error ")),
        "no progress: {annotations}"
    );
}

#[test]
fn each_output_says_how_many_seeds_were_run_before_the_budget_ended() {
    let directory = directory();
    let run = |options: &[&str]| {
        let seeds = [
            "--seeds",
            "1..18446744073709551615",
            "--shard",
            "2/2",
            "--threads",
            "1",
            "--budget",
            "0s",
        ];
        let args = [
            &["fuzz", "--scenario", FILE, "--junit", "report.xml"],
            &seeds[..],
            options,
        ]
        .concat();
        let output = cartwheel(directory.path(), &args);
        assert_eq!(output.status.code(), Some(0));
        text(output.stdout)
    };
    let note = "the time budget ended the campaign after 1 of 9223372036854775807 seeds";
    let printed = run(&["--github"]);
    let result = format!("result no failure in 1 seed of {FILE} stopped {note} ");
    assert!(unwrapped(&printed).starts_with(&result), "{printed}");
    assert!(
        printed.ends_with(&format!("::notice title=cartwheel fuzz::{note}\n")),
        "{printed}"
    );
    let case = test_cases(&directory.path().join("report.xml")).remove(0);
    assert_eq!(case.name.as_str(), "1 of 9223372036854775807 seeds");
    assert_eq!(case.system_out.unwrap().as_str(), note);
    let json: Value = serde_json::from_str(&run(&["--json"])).unwrap();
    assert_eq!(
        (&json["seeds"], &json["stopped_by"]),
        (&1.into(), &"budget".into())
    );
    assert_eq!(json["seeds_planned"], 9_223_372_036_854_775_807_u64);
}

#[test]
fn a_campaign_that_checked_nothing_does_not_pass() {
    let directory = directory();
    let dir = directory.path();
    let idle = "name = 'idle'\nabout = ''\nduration = '1ms'\nsettle = '9s'\ncluster.nodes = 3\nworkload.cart \
         = { clients = 1, carts = 1, think.fixed.value = '1h' }";
    std::fs::write(dir.join("idle.toml"), idle).unwrap();
    for options in [["--shard", "2/2"], ["--scenario", "idle.toml"]] {
        let output = cartwheel(
            dir,
            &[&["fuzz", "--seeds", "1", "--junit", "report.xml"], &options[..]].concat(),
        );
        assert_eq!(output.status.code(), Some(1), "{}", text(output.stderr));
        assert!(text(output.stdout).contains("result        nothing was checked: "));
        assert!(test_cases(&dir.join("report.xml"))[0].failure.is_some());
    }
}

#[test]
fn the_summary_lists_the_build_the_cases_and_the_missed_faults() {
    let directory = directory();
    let scenario = scenario() + "[[fault]]\njoin = { at = '1ms', node = 1 }\n";
    std::fs::write(directory.path().join(FILE), scenario).unwrap();
    let run = |option| {
        text(
            cartwheel(
                directory.path(),
                &["fuzz", "--scenario", FILE, "--seeds", "2", option],
            )
            .stdout,
        )
    };
    let printed = unwrapped(&run("--details"));
    for part in [
        cartwheel_sim::BUILD,
        "An acknowledged write survives: held (",
        "in 2 of 2 seeds, the fault at 1ms (join: node 1) never struck",
    ] {
        assert!(printed.contains(part), "{printed} lacks {part}");
    }
    assert!(run("--keep-going").contains("missed        in 2 of 2 seeds, the fault at 1ms"));
    let json: Value = serde_json::from_str(&run("--json")).unwrap();
    assert_eq!(json["build"], cartwheel_sim::BUILD);
    assert!(json["guarantees"]["Kept"]["cases"].as_u64() > Some(0), "{json}");
}

#[test]
#[ignore = "second tier: slow"]
fn scenarios_with_seeds_above_the_integers_of_toml_can_be_used_again() {
    let directory = directory();
    let dir = directory.path();
    let seeds = ["--seeds", "18446744073709551600..18446744073709551602"];
    let output = cartwheel(dir, &[&RED[..], &seeds, &["--json"]].concat());
    let json: Value = serde_json::from_slice(&output.stdout).unwrap();
    let shrunk = &json["failures"][0]["shrunk"];
    assert_eq!(paste(dir, &shrunk["replay"]), Some(1), "{shrunk}");
    let sweep = cartwheel(dir, &["sweep", shrunk["file"].as_str().unwrap(), "--seeds", "1"]);
    assert_eq!(sweep.status.code(), Some(0), "{}", text(sweep.stderr));
}

#[test]
#[ignore = "second tier: slow"]
fn an_event_that_did_not_happen_is_given_as_the_cause() {
    let directory = directory();
    let scenario = scenario() + "[expect.happened]\ncrashes = 3\n";
    std::fs::write(directory.path().join(FILE), scenario).unwrap();
    let output = cartwheel(directory.path(), &["fuzz", "--scenario", FILE, "--seeds", "0..1"]);
    let printed = unwrapped(&text(output.stdout));
    assert!(
        printed.contains("The run does not meet its scenario's expectations: crashes: 0, at least 3."),
        "{printed}"
    );
}

#[test]
#[ignore = "second tier: slow"]
fn a_seed_of_the_swarm_of_data_types_can_be_shrunk() {
    let directory = directory();
    let bug = [
        "--data-types",
        "--flaw",
        "retry-new-coordinator",
        "--budget",
        "1s",
    ];
    // Which seeds are red changes with the protocol.
    let mut outputs = (0..20).map(|seed| {
        cartwheel(
            directory.path(),
            &[&["shrink", "--seed", &seed.to_string()], &bug[..]].concat(),
        )
    });
    let output = outputs
        .find(|output| !text(output.stdout.clone()).contains("does not fail"))
        .expect("a seed finds the bug");
    assert_eq!(output.status.code(), Some(0), "{}", text(output.stdout));
    let scenario = std::fs::read_to_string(directory.path().join("shrunk.toml")).unwrap();
    assert!(scenario.contains("[workload.data_types]"), "{scenario}");
}

#[test]
#[ignore = "second tier: slow"]
fn the_files_of_a_campaign_reproduce_their_runs() {
    let directory = directory();
    let options = ["--seeds", "0..6", "--shrink", "200ms", "--why-seeds", "0"];
    let stderr = text(cartwheel(directory.path(), &[&RED[..], &options].concat()).stderr);
    assert!(!stderr.contains("WARNING"), "{stderr}");
    assert!(
        std::fs::read_dir(directory.path().join("fuzz-failures"))
            .unwrap()
            .count()
            > 0
    );
}

#[test]
fn an_optional_key_changes_the_run_in_each_command() {
    let directory = directory();
    let scenario = "name = 'cut'\nabout = ''\nduration = '1s'\nsettle = '30s'\n\
        cluster = { nodes = 5, partitions = 8, fallbacks_fill_reads = false }\n\
        workload.cart = { clients = 10, carts = 50, rate = 100 }\n\
        fault = [{ partition = { at = '100ms', lasts = '1s', side = [1, 2] } }]";
    std::fs::write(directory.path().join(FILE), scenario).unwrap();
    let printed = |args: &[&str]| text(cartwheel(directory.path(), args).stdout);
    let report: Value = serde_json::from_str(&printed(&["sim", "run", FILE, "--json"])).unwrap();
    let digest = report["trace_digest"].as_str().unwrap();
    assert!(printed(&["fuzz", "--scenario", FILE, "--seeds", "1..2", "--digests"]).contains(digest));
    let rows = printed(&[
        "sweep",
        FILE,
        "--seeds",
        "1..2",
        "--json",
        "--vary",
        "fallbacks_fill_reads=true,false",
    ]);
    assert_eq!(
        Vec::from_iter(rows.lines().map(|row| row.contains(digest))),
        [false, true],
        "{rows}"
    );
}
