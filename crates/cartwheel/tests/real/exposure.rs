//! Tests that a node serves other machines only with users, and peers only with TLS, unless it is `insecure`.

use std::fs;
use std::io::{Read, Write};

use crate::cluster::{Cluster, Node};
use crate::data_commands::run;
use crate::http;

fn check(node: &Node, status: i32) -> String {
    run(
        node,
        &["config", "check", node.config().to_str().unwrap()],
        status,
    )
    .1
}

#[test]
fn an_open_port_needs_the_setting_even_with_old_data() {
    let mut cluster = Cluster::of_size(1, |_| String::new());
    let node = &mut cluster.nodes[0];
    assert!(node.terminate().success());
    let config = fs::read_to_string(node.config()).expect("configured");

    for (key, way_on) in [("peer", "add [tls]"), ("http", "turn it on")] {
        let open = config.replacen(&format!("{key} = \"127.0.0.1"), &format!("{key} = \"0.0.0.0"), 1);
        fs::write(node.config(), open).expect("written");
        let at_start = run(node, &["serve", node.config().to_str().unwrap()], 2).1;
        for error in [check(node, 2), at_start] {
            assert!(
                error.contains(way_on) && error.contains("insecure = true"),
                "{error}"
            );
        }

        node.configure_also("insecure = true", "");
        check(node, 0);
    }
}

#[test]
fn reads_for_a_name_that_nobody_has_configured_are_refused() {
    for (line, status) in [
        ("", "403"),
        ("web_origins = ['https://shop.example']", "200"),
        ("insecure = true", "200"),
    ] {
        let cluster = Cluster::of_size(1, |_| line.to_owned());
        for (path, status) in [
            ("/cartwheel/security", status),
            ("/ping", status),
            ("/health", "200"),
        ] {
            let mut stream = http::connect(cluster.http(0)).expect("connected");
            write!(
                stream,
                "GET {path} HTTP/1.1\r\nHost: shop.example:1\r\nConnection: close\r\n\r\n"
            )
            .expect("sent");
            let mut response = String::new();
            stream.read_to_string(&mut response).expect("answered");
            assert!(
                response.starts_with(&format!("HTTP/1.1 {status}")),
                "{line}: {response}"
            );
        }
    }
}

/// In a network namespace of its own, 192.0.2.1 stands for the address of another machine.
#[cfg(target_os = "linux")]
mod from_another_machine {
    use super::*;
    use crate::cluster::{cartwheel, command, wait_until};
    use crate::https::{Authority, client_tls_config};

    const SETUP: &str = r#"ip link set lo up && ip address add 192.0.2.1/32 dev lo && exec "$@""#;

    /// Runs a command in the node's network. Returns whether it succeeded, and its output.
    fn run_beside(node: &Node, line: &str) -> (bool, String) {
        let output = command("nsenter")
            .args(["--user", "--net", "--preserve-credentials", "--target"])
            .arg(node.pid().as_raw_nonzero().to_string())
            .arg(cartwheel().get_program())
            .args(line.split(' '))
            .env("CARTWHEEL_NODE", node.http.to_string())
            .env("CARTWHEEL_CA", node.dir().join("../ca/ca.pem"))
            .env("CARTWHEEL_PASSWORD", "milk")
            .output()
            .expect("nsenter");
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        (output.status.success(), text)
    }

    #[test]
    #[ignore = "second tier: needs user namespaces"]
    fn clients_are_served_only_while_security_is_on() {
        let dir = tempfile::tempdir().expect("a directory");
        let authority = Authority::new(&dir.path().join("ca"));
        let mut node = Node::new(&dir, "n1");
        node.configure("shop", &[("n1", node.peer)]);
        let [ca, own] = [dir.path().join("ca"), node.dir().to_owned()].map(|path| path.display().to_string());
        run(
            &node,
            &[
                "cert",
                "node",
                "n1",
                "--host",
                "192.0.2.1",
                "--host",
                "127.0.0.1",
                "--ca",
                &ca,
                "-o",
                &own,
            ],
            0,
        );
        node.configure_also(
            "https = '0.0.0.0:8443'\npb = '0.0.0.0:8087'",
            &client_tls_config(&authority, &node),
        );
        assert!(check(&node, 2).contains("only served with security on"));

        let mut program = command("unshare");
        program.args(["--map-root-user", "--net", "sh", "-c", SETUP, "sh"]);
        program.arg(cartwheel().get_program());
        node.spawn_with(program);
        node.wait_until_logged("started");
        let succeeds = |line: &str| {
            let (is_done, output) = run_beside(&node, line);
            assert!(is_done, "{line}: {output}");
        };
        let fails = |line: &str, why: &str| {
            let (is_done, output) = run_beside(&node, line);
            assert!(!is_done && output.contains(why), "{line}: {output}");
        };
        wait_until("its own machine is served", || run_beside(&node, "put b k v").0);

        let remote = "--node https://192.0.2.1:8443";
        succeeds(&format!("cluster ready {remote}"));
        fails(&format!("get b k {remote}"), "serves only loopback");
        fails(
            "bench pb://192.0.2.1:8087 --duration 1s --records 1",
            "serves only loopback",
        );

        succeeds(
            "admin security add-user oscar password=milk --from 0.0.0.0/0 --grant cartwheel.admin --on any",
        );
        succeeds("admin security enable");
        check(&node, 0);
        fails(
            &format!("admin security disable {remote} --user oscar"),
            "--force",
        );
        succeeds(&format!("admin security disable --force {remote} --user oscar"));
        fails(&format!("get b k {remote}"), "serves only loopback");
        check(&node, 2);
    }
}
