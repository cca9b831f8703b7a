//! Tests that an unoptimized build warns before long-running or benchmarked work, and only then.

use std::process::{Command, Stdio};

use cartwheel_sim::IS_OPTIMIZED;

pub const WARNING: &str = "warning: this build is not optimized";

const SCENARIO: &str = r#"
    name = "calm"
    about = "Nothing fails."
    duration = "200ms"
    settle = "30s"
    cluster = { nodes = 3, partitions = 8 }
    workload.cart = { clients = 1, carts = 1, think = { fixed = { value = "50ms" } } }
"#;

const NODE: &str = r#"
    cluster = "shop"
    node = "n1"
    data = "data"
    http = "127.0.0.1:0"
    peer = "127.0.0.1:0"
    n = 1
    member = [{ name = "n1", peer = "127.0.0.1:0" }]
"#;

/// Runs this build's binary, ignoring `CARTWHEEL_BINARY`, and counts its warnings.
fn warnings(arguments: &str) -> usize {
    let directory = tempfile::tempdir().unwrap();
    std::fs::write(directory.path().join("calm.toml"), SCENARIO).unwrap();
    std::fs::write(directory.path().join("node.toml"), NODE).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_cartwheel"));
    let output = command
        .args(arguments.split(' '))
        .current_dir(&directory)
        .stdin(Stdio::null())
        .output()
        .unwrap();
    assert!(
        !String::from_utf8_lossy(&output.stdout).contains("not optimized"),
        "{output:?}"
    );
    String::from_utf8_lossy(&output.stderr)
        .matches("this build is not optimized")
        .count()
}

#[test]
fn long_or_measured_work_gets_one_warning() {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let bench = format!(
        "bench pb://{} --duration 100ms --timeout 100ms",
        listener.local_addr().unwrap()
    );
    // The server hangs up immediately, which ends the benchmark.
    std::thread::spawn(move || listener.incoming().for_each(drop));
    for arguments in [
        "fuzz --scenario calm.toml --seeds 1 --json",
        "sweep calm.toml --seeds 1",
        "serve --config node.toml --stop-with-input",
        &bench,
    ] {
        assert_eq!(warnings(arguments), usize::from(!IS_OPTIMIZED), "{arguments}");
    }
}

#[test]
fn single_runs_and_refusals_get_none() {
    for arguments in [
        "sim run calm.toml",
        "fuzz --scenario missing.toml",
        "serve --config missing.toml",
    ] {
        assert_eq!(warnings(arguments), 0, "{arguments}");
    }
}
