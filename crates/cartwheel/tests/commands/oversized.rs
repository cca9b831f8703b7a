//! Tests that the command refuses input that would exhaust its memory.

use std::fs::File;
use std::process::Command;

use cartwheel_sim::ScenarioFile;

/// Runs the command with 1 GB of memory and endless input, and returns the reason for its failure.
fn refusal(words: &str) -> String {
    let output = Command::new("sh")
        .args([
            "-c",
            &format!("ulimit -d 1000000; exec \"$0\" {words}"),
            &crate::binary(),
        ])
        .stdin(File::open("/dev/zero").unwrap())
        .output()
        .unwrap();
    let why = crate::unwrapped(&crate::messages(&output.stderr));
    assert!(matches!(output.status.code(), Some(1 | 2)), "{words}: {why}");
    why
}

#[test]
fn an_endless_file_is_refused() {
    for (words, limit) in [
        ("sim run /dev/zero", "104857600 bytes"),
        ("config check /dev/zero", "104857600 bytes"),
        ("security hash", "1048576 bytes"),
    ] {
        let why = refusal(words);
        assert!(why.contains(limit), "{words}: {why}");
    }
}

#[test]
fn a_benchmark_whose_requests_cannot_fit_is_refused() {
    let node = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let node = node.local_addr().unwrap();
    for options in [
        "--value-size 60000000 --clients 1000",
        "--clients 100000 --pipeline 10000 --value-size 0",
    ] {
        let why = refusal(&format!("bench {node} --timeout 10ms {options}"));
        assert!(
            why.contains("lower --clients, --pipeline or --value-size"),
            "{why}"
        );
    }
}

#[test]
fn a_scenario_is_refused_if_what_it_writes_cannot_fit() {
    let error_of = |text: &str| text.parse::<ScenarioFile>().err().map(|error| error.to_string());
    let large = |rest: &str| format!("duration = '60s'\n[workload]\nvalue_bytes = 16000000\n{rest}");

    for fits in [
        "workload.value_bytes = 1000\nworkload.ycsb.keys = 1000000".to_owned(),
        large("ycsb.keys = 100"),
        large("registers = { keys = 1000000, rate = 5 }"),
        large("cart = { carts = 10, clients = 10 }"),
    ] {
        assert_eq!(error_of(&fits), None, "{fits}");
    }

    for too_large in [
        large("ycsb.keys = 1000000"),
        large("preload = 5000\ncart = { carts = 5000, rate = 1 }"),
        large("registers = { keys = 1000000, rate = 1000 }"),
        large("registers = { keys = 100, clients = 100, think = '1ms' }"),
        large("cart = { carts = 1, clients = 100000 }"),
        "workload = { value_bytes = 5000, value_bytes_sigma = 3.0, ycsb.keys = 1000000 }".to_owned(),
        "cluster = { nodes = 32, n = 32 }\nworkload.ycsb.keys = 1000000".to_owned(),
    ] {
        let why = error_of(&too_large).unwrap_or_default();
        assert!(why.contains("allowed: 16 GiB"), "{too_large}: {why}");
    }
}
