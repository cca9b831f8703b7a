//! Tests that the files under `deploy/` match the node.

use std::collections::BTreeSet;
use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

use crate::cluster::{Cluster, Node, cartwheel, wait_until};
use crate::http::{connect, get};

fn deploy(file: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../deploy")
        .join(file)
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// Extracts the file from the ConfigMap.
fn kubernetes_configuration() -> String {
    let manifest = read(&deploy("kubernetes/cartwheel.yaml"));
    let (_, rest) = manifest.split_once("  node.toml: |\n").expect("a configuration");
    let lines = rest
        .lines()
        .take_while(|line| line.is_empty() || line.starts_with("    "));
    lines.map(|line| format!("{}\n", line.trim_start())).collect()
}

/// Runs `cartwheel config check` with the environment of the node `node`, and returns its output.
fn check(file: &Path, node: &str, advertise: Option<&str>) -> String {
    let mut check = cartwheel();
    check
        .args(["config", "check"])
        .arg(file)
        .env("CARTWHEEL_SET_NODE", node);
    if let Some(advertise) = advertise {
        check.env("CARTWHEEL_SET_ADVERTISE", advertise);
    }
    let result = check.output().expect("the binary");
    assert!(result.status.success(), "{result:?}");
    String::from_utf8(result.stdout).expect("text")
}

#[test]
fn the_configurations_for_containers_are_valid() {
    for node in ["n1", "n2", "n3"] {
        let output = check(&deploy("docker/node.toml"), node, None);
        assert!(
            output.contains(&format!(
                "good; node {node}, a founding member of cluster compose, which has 3 founding members"
            )),
            "{output}"
        );
    }
    let dir = tempfile::tempdir().expect("a directory");
    let file = dir.path().join("node.toml");
    fs::write(&file, kubernetes_configuration()).expect("written");
    let nodes = [
        ("cartwheel-0", "a founding member"),
        ("cartwheel-7", "a joining node"),
        ("cartwheel-b-0", "a joining node"),
    ];
    for (node, role) in nodes {
        let output = check(&file, node, Some(&format!("{node}.cartwheel-peers:8099")));
        assert!(
            output.contains(&format!("node {node}, {role} of cluster cartwheel")),
            "{output}"
        );
    }
}

/// Configuration folders are read-only, and each service has only one writable folder.
#[test]
fn nodes_write_only_to_the_folder_of_their_service() {
    for (text, writable) in [
        (read(&deploy("docker/node.toml")), "/data/"),
        (kubernetes_configuration(), "/data/"),
        (read(&deploy("systemd/node.toml")), "/var/lib/cartwheel/"),
    ] {
        let file: toml::Table = text.parse().expect("valid");
        let path = file["data"].as_str().expect("a path");
        assert!(path.starts_with(writable), "{path:?} is not below {writable}");
    }
}

/// Creates the certificates as the manual describes, and checks `deploy/systemd/node.toml` with them.
#[test]
fn the_configuration_for_systemd_is_valid_and_turns_security_on() {
    let dir = tempfile::tempdir().expect("a directory");
    let path = |name: &str| dir.path().join(name).display().to_string();
    for arguments in [
        vec!["authority".to_owned(), path("ca")],
        [
            "node",
            "n1",
            "--host",
            "n1.example",
            "--ca",
            &path("ca"),
            "-o",
            &path(""),
        ]
        .map(str::to_owned)
        .into(),
    ] {
        let made = cartwheel()
            .arg("cert")
            .args(arguments)
            .output()
            .expect("the binary");
        assert!(made.status.success(), "{made:?}");
    }
    fs::copy(path("ca/ca.pem"), path("ca.pem")).expect("copied");
    for file in ["node.toml", "security.toml"] {
        fs::copy(deploy("systemd").join(file), path(file)).expect("copied");
    }
    let output = check(&dir.path().join("node.toml"), "n1", None);
    assert!(
        output.contains("good; node n1, a founding member of cluster carts"),
        "{output}"
    );
    assert!(
        read(&dir.path().join("security.toml"))
            .lines()
            .any(|line| line == "enabled = true")
    );
}

/// systemd restarts a service forever if its ExecStartPre fails, because RestartPreventExitStatus applies
/// only to its main process.
#[test]
fn systemd_does_not_restart_a_node_with_a_bad_configuration() {
    let unit = read(&deploy("systemd/cartwheel.service"));
    assert!(
        unit.lines().any(|line| line == "RestartPreventExitStatus=2"),
        "{unit}"
    );
    assert!(
        !unit.lines().any(|line| line.starts_with("ExecStartPre=")),
        "{unit}"
    );
}

/// With a dynamic user, systemd moves the service's directory, which fails if that is a mount point.
#[test]
fn systemd_can_start_a_node_with_a_dedicated_disk() {
    let unit = read(&deploy("systemd/cartwheel.service"));
    assert!(
        !unit.lines().any(|line| line.starts_with("DynamicUser=")),
        "{unit}"
    );
}

#[test]
fn a_pod_does_not_wait_long_for_pods_that_are_deleted_with_it() {
    let manifest = read(&deploy("kubernetes/cartwheel.yaml"));
    assert!(
        manifest.contains(r#""ok-to-stop", "--wait", "--give-up-after""#),
        "{manifest}"
    );
}

/// When a node is ready, other nodes may still have hints for it. Kubernetes cannot see them.
#[test]
fn kubernetes_leaves_time_for_hints_before_it_restarts_the_next_node() {
    let manifest = read(&deploy("kubernetes/cartwheel.yaml"));
    assert!(
        manifest
            .lines()
            .any(|line| line.starts_with("  minReadySeconds: ")),
        "{manifest}"
    );
}

#[test]
fn the_health_check_of_the_image_works_with_users() {
    let dockerfile = read(&deploy("docker/Dockerfile"));
    let check = dockerfile
        .lines()
        .find(|line| line.starts_with("HEALTHCHECK "))
        .expect("a health check");
    let (_, command) = check.split_once(" CMD ").expect("a command");
    let command: Vec<String> = serde_json::from_str(command).expect("a list");

    let dir = tempfile::tempdir().expect("a directory");
    let mut node = Node::new(&dir, "n1");
    node.configure("shop", &[("n1", node.peer)]);
    node.configure_also("security = \"security.toml\"", "");
    fs::write(node.dir().join("security.toml"), "enabled = true\n").expect("written");
    let arguments = command
        .iter()
        .skip(1)
        .map(|word| word.replace("127.0.0.1:8098", &node.http.to_string()));
    let arguments: Vec<String> = arguments.collect();
    let exit_status = || {
        let mut check = cartwheel();
        check
            .args(&arguments)
            .env("CARTWHEEL_USER", "oscar")
            .output()
            .expect("the binary")
            .status
            .code()
    };
    assert_eq!(
        exit_status(),
        Some(1),
        "the health check fails while the node is stopped"
    );
    node.spawn();
    wait_until("it is healthy", || exit_status() == Some(0));
}

#[test]
fn alerts_use_existing_metrics_and_are_documented() {
    let alerts = read(&deploy("prometheus/alerts.yaml"));
    let incidents = read(&deploy("../docs/operate/incidents.md"));
    let names = alerts
        .lines()
        .filter_map(|line| line.trim().strip_prefix("- alert: "));
    for name in names {
        assert!(
            incidents.contains(&format!("### {name}\n")),
            "{name} is not explained"
        );
        let link = format!("incidents.md#{}\n", name.to_lowercase());
        assert!(alerts.contains(&link), "{name} does not link to its entry");
    }
    let cluster = Cluster::of_three();

    // Histograms and the counters of refusals appear with their first sample.
    get(cluster.http(0), "/buckets/b/keys/k").expect("answered");
    get(cluster.http(0), "/buckets/b/keys/k?r=many").expect("answered");
    let mut garbled = connect(cluster.http(0)).expect("connected");
    garbled.write_all(&[0xff; 64]).expect("written");
    let metrics = || get(cluster.http(0), "/metrics").expect("answered").body;
    wait_until("the refusal is counted", || {
        metrics().contains("connections_refused_total{")
    });

    let page = metrics();
    let is_name = |c: char| c.is_ascii_lowercase() || c == '_';
    let used: BTreeSet<&str> = alerts
        .split(|c: char| !is_name(c))
        .filter(|word| word.starts_with("cartwheel_"))
        .collect();
    assert!(used.len() >= 8, "{used:?}");
    for name in used {
        if name.starts_with("cartwheel_memory_") && !cfg!(target_os = "linux") {
            continue;
        }
        let family = name.trim_end_matches("_bucket").trim_end_matches("_total");
        assert!(
            page.contains(&format!("# TYPE {family} ")),
            "{name} is not measured"
        );
    }
}
