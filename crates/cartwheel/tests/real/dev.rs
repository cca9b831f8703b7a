use std::io::{BufRead, BufReader, Lines};
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt;
use std::process::{Child, ChildStdout, Command, Stdio};

use rustix::process::{Pid, Signal, kill_process};

use crate::cluster::{assert_no_panic, cartwheel, command, free_ports as consecutive_free_ports, wait_until};
use crate::http::{get, put};
use crate::pb::Client;

struct DevCluster {
    process: Child,
    dir: std::path::PathBuf,
    lines: Lines<BufReader<ChildStdout>>,
    nodes: Vec<(SocketAddr, Pid)>,
}

impl DevCluster {
    /// Starts the cluster and waits until all nodes are ready.
    fn start(data: &str, port: u16) -> Self {
        Self::start_with(data, port, &[])
    }

    fn start_with(data: &str, port: u16, words: &[&str]) -> Self {
        Self::start_command(cartwheel(), data, port, words)
    }

    fn start_command(mut command: Command, data: &str, port: u16, words: &[&str]) -> Self {
        let mut process = command
            .args(["dev", "--data", data, "--http-port", &port.to_string()])
            .args(words)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()
            .expect("the binary");
        let lines = BufReader::new(process.stdout.take().expect("piped")).lines();
        let mut dev = Self {
            process,
            dir: command.get_current_dir().unwrap_or(".".as_ref()).join(data),
            lines,
            nodes: Vec::new(),
        };
        assert_eq!(dev.line(), format!("status page: http://127.0.0.1:{port}/status"));
        loop {
            let line = dev.line();
            if line.starts_with("ready") {
                return dev;
            }
            if line.contains("https://") || line.contains("protocol buffers") {
                continue;
            }
            dev.nodes.push(parse_node(&line));
        }
    }

    fn line(&mut self) -> String {
        self.lines.next().expect("another line").expect("text")
    }

    fn stop(mut self) {
        signal(&self.process, Signal::TERM);
        assert!(self.process.wait().expect("the process has exited").success());
        for (http, _) in &self.nodes {
            assert!(get(*http, "/ping").is_err(), "{http} has stopped, too");
        }
    }
}

impl Drop for DevCluster {
    /// Stops the nodes if a test has failed.
    fn drop(&mut self) {
        if self.process.try_wait().is_ok_and(|ended| ended.is_none()) {
            signal(&self.process, Signal::TERM);
            drop(self.process.wait());
        }
        for node in ["n1", "n2", "n3", "n4"] {
            let log = std::fs::read_to_string(self.dir.join(node).join("node.log"));
            assert_no_panic(&log.unwrap_or_default());
        }
    }
}

fn all_stopped_cleanly(data: &str) -> bool {
    ["n1", "n2", "n3"].iter().all(|node| {
        let boot = std::fs::read_to_string(format!("{data}/{node}/data/boot")).expect("a boot file");
        boot.lines().any(|line| line == "stop = clean")
    })
}

fn signal(process: &Child, signal: Signal) {
    let pid = Pid::from_raw(process.id().try_into().expect("a pid")).expect("a pid");
    kill_process(pid, signal).expect("signalled");
}

/// Parses a line such as `n1  http://127.0.0.1:8098  pid 123`.
fn parse_node(line: &str) -> (SocketAddr, Pid) {
    let words: Vec<&str> = line.split_whitespace().collect();
    let ["n1" | "n2" | "n3" | "n4", url, "pid", pid] = words.as_slice() else {
        panic!("{line:?} names no node")
    };
    let http = url
        .strip_prefix("http://")
        .and_then(|http| http.parse().ok())
        .expect("an address");
    (
        http,
        Pid::from_raw(pid.parse().expect("a number")).expect("a pid"),
    )
}

/// The number of consecutive ports that four nodes need. HTTP ports are 10 apart, each followed by the peer
/// and HTTPS ports.
const PORTS: u16 = 33;
/// The distance between the protocol-buffers port and the HTTP port of a node.
const PB_OFFSET: u16 = 11;

/// Returns the HTTP port for the first node. No other test uses the `count` ports from there on, or the
/// [`PB_OFFSET`] ports below.
fn free_ports(count: u16) -> u16 {
    consecutive_free_ports(count + PB_OFFSET) + PB_OFFSET
}

#[test]
fn a_cluster_keeps_its_data_when_a_node_is_killed_and_when_it_is_restarted() {
    let dir = tempfile::tempdir().expect("a directory");
    let port = free_ports(PORTS);
    // The commands that `dev` prints must work in any directory, even if its own path is relative.
    let start = || {
        let mut command = cartwheel();
        command.current_dir(dir.path());
        DevCluster::start_command(command, "dev", port, &[])
    };
    let mut dev = start();
    let http: Vec<SocketAddr> = dev.nodes.iter().map(|(http, _)| *http).collect();
    assert_eq!(
        http.iter().map(SocketAddr::port).collect::<Vec<_>>(),
        [port, port + 10, port + 20]
    );
    let path = "/buckets/b/keys/k";
    assert_eq!(put(http[0], path, None, "milk").expect("answered").status, 204);
    let mut binary = Client::connect(([127, 0, 0, 1], port + 10 - PB_OFFSET).into());
    assert_eq!(
        binary.get("b", "k").content[0].value,
        "milk",
        "protocol buffers at 11 below HTTP"
    );

    kill_process(dev.nodes[1].1, Signal::KILL).expect("killed");
    assert!(
        dev.line().starts_with("n2 (pid "),
        "the output names the node that died"
    );
    let hint = dev.line();
    let (_, command) = hint
        .split_once("start it again with: ")
        .expect("says how to start it again");
    assert_eq!(get(http[2], path).expect("answered").values(), ["milk"]);

    let mut words = command.split_whitespace().skip(1);
    let mut again = cartwheel()
        .args(words.by_ref())
        .stderr(Stdio::null())
        .spawn()
        .expect("the binary");
    wait_until("n2 answers again", || get(http[1], "/ping").is_ok());
    assert_eq!(get(http[1], path).expect("answered").values(), ["milk"]);
    signal(&again, Signal::TERM);
    assert!(again.wait().expect("the process has exited").success());
    dev.stop();

    let dev = start();
    assert_eq!(
        get(http[1], path).expect("answered").values(),
        ["milk"],
        "the same cluster again"
    );
    dev.stop();
}

#[test]
fn all_nodes_stop_when_the_terminal_closes_or_dev_is_killed() {
    let dir = tempfile::tempdir().expect("a directory");
    let data = dir.path().join("dev").display().to_string();
    let port = free_ports(PORTS);
    // If these tests were started with `nohup`, they ignore SIGHUP, and all their child processes would
    // ignore it too. On other systems than Linux, `dev` handles the signal regardless.
    let mut with_default_hangup = command("env");
    if cfg!(target_os = "linux") {
        with_default_hangup.arg("--default-signal=HUP");
    }
    with_default_hangup.arg(cartwheel().get_program());
    let mut dev = DevCluster::start_command(with_default_hangup, &data, port, &[]);
    assert!(!all_stopped_cleanly(&data), "the nodes are still running");
    signal(&dev.process, Signal::HUP);
    assert!(dev.process.wait().expect("the process has exited").success());
    assert!(all_stopped_cleanly(&data), "dev has waited for its nodes");

    let mut dev = DevCluster::start(&data, port);
    assert!(!all_stopped_cleanly(&data), "the nodes are still running");
    signal(&dev.process, Signal::KILL);
    dev.process.wait().expect("the process has exited");
    wait_until("the nodes have stopped by themselves", || {
        all_stopped_cleanly(&data)
    });
}

#[test]
#[cfg(target_os = "linux")]
fn a_cluster_started_with_nohup_continues_after_the_terminal_has_closed() {
    let dir = tempfile::tempdir().expect("a directory");
    let data = dir.path().join("dev").display().to_string();
    let mut nohup = command("nohup");
    nohup.arg(cartwheel().get_program());
    let dev = DevCluster::start_command(nohup, &data, free_ports(PORTS), &[]);
    signal(&dev.process, Signal::HUP);
    dev.nodes
        .iter()
        .for_each(|(_, pid)| kill_process(*pid, Signal::HUP).expect("signalled"));
    assert_eq!(
        put(dev.nodes[0].0, "/buckets/b/keys/k?w=all", None, "milk")
            .expect("answered")
            .status,
        204
    );
    dev.stop();
}

#[test]
fn a_cluster_created_with_tls_keeps_using_it_also_on_new_nodes() {
    let dir = tempfile::tempdir().expect("a directory");
    let data = dir.path().join("dev").display().to_string();
    let port = free_ports(PORTS);
    DevCluster::start_with(&data, port, &["--tls"]).stop();
    for path in [data.clone(), format!("{data}/n1")] {
        let mode = std::fs::metadata(&path).expect("the path exists").mode() & 0o777;
        assert_eq!(mode, 0o700, "other accounts have no access to {path}");
    }
    let dev = DevCluster::start(&data, port);
    let ca = format!("{data}/tls/ca.pem");
    let status = |port: u16| {
        let node = format!("https://localhost:{port}");
        let result = cartwheel()
            .args(["cluster", "status", "--node", &node, "--ca", &ca])
            .output();
        let result = result.expect("the binary");
        let output = String::from_utf8_lossy(&[result.stdout, result.stderr].concat()).into_owned();
        assert!(result.status.success(), "{output}");
        output
    };
    assert!(status(port + 12).contains("n3"));
    let path = "/buckets/b/keys/k?w=all&timeout=20000";
    wait_until("all replicas accept a write", || {
        put(dev.nodes[0].0, path, None, "milk").is_ok_and(|response| response.status == 204)
    });

    let added = cartwheel()
        .args(["dev", "add", "--data", &data])
        .output()
        .expect("the binary");
    assert!(added.status.success(), "{added:?}");
    let config = format!("{data}/n4/node.toml");
    let mut n4 = cartwheel()
        .args(["serve", "--config", &config])
        .stderr(std::fs::File::create(format!("{data}/n4/node.log")).expect("a log"))
        .spawn()
        .expect("the binary");
    wait_until("n4 has contacted the cluster", || status(port + 2).contains("n4"));
    signal(&n4, Signal::TERM);
    assert!(n4.wait().expect("the process has exited").success());
    dev.stop();
}

#[test]
fn the_number_of_nodes_cannot_be_changed_by_a_restart() {
    let dir = tempfile::tempdir().expect("a directory");
    let data = dir.path().display().to_string();
    let port = free_ports(PORTS);
    DevCluster::start(&data, port).stop();
    let refused = cartwheel()
        .args(["dev", "--nodes", "4", "--data", &data])
        .output()
        .expect("the binary");
    assert_eq!(refused.status.code(), Some(2));
    let why = String::from_utf8(refused.stderr).expect("text");
    assert!(why.contains("holds 3 nodes, not 4; omit --nodes"), "{why}");
}

#[test]
fn a_second_start_does_not_change_a_running_cluster() {
    let dir = tempfile::tempdir().expect("a directory");
    let data = dir.path().join("dev").display().to_string();
    let dev = DevCluster::start(&data, free_ports(PORTS));
    let config = || std::fs::read_to_string(format!("{data}/n1/node.toml")).expect("readable");
    let before = config();
    let elsewhere = free_ports(PORTS).to_string();
    let second = cartwheel()
        .args(["dev", "--data", &data, "--http-port", &elsewhere])
        .output()
        .expect("the binary");
    assert_eq!(second.status.code(), Some(2));
    let why = String::from_utf8_lossy(&second.stderr).into_owned();
    assert!(why.contains("n1 is running"), "{why}");
    assert_eq!(config(), before);
    dev.stop();
}

#[test]
fn a_second_cluster_needs_its_own_ports() {
    let dir = tempfile::tempdir().expect("a directory");
    let data = |name| dir.path().join(name).display().to_string();
    let port = free_ports(PORTS);
    let dev = DevCluster::start(&data("first"), port);
    let second = cartwheel()
        .args(["dev", "--data", &data("second"), "--http-port", &port.to_string()])
        .output()
        .expect("the binary");
    assert_eq!(second.status.code(), Some(2));
    let why = String::from_utf8_lossy(&second.stderr).into_owned();
    assert!(
        why.contains("is in use, perhaps by another `cartwheel dev`"),
        "{why}"
    );
    dev.stop();
}

#[test]
#[ignore = "second tier: slow"]
fn a_node_can_be_added_with_the_printed_commands_and_stays_a_member() {
    let dir = tempfile::tempdir().expect("a directory");
    let data = dir.path().join("dev").display().to_string();
    let port = free_ports(PORTS);
    let dev = DevCluster::start(&data, port);
    let node = format!("http://127.0.0.1:{port}");
    // A node can have a security file. A node that is added later needs its own copy.
    let first = dir.path().join("dev/n1/node.toml");
    let config = std::fs::read_to_string(&first).expect("a configuration");
    std::fs::write(&first, format!("security = \"security.toml\"\n{config}")).expect("a disk");
    std::fs::write(first.with_file_name("security.toml"), "enabled = false\n").expect("a disk");
    let output = cartwheel()
        .args(["dev", "add", "--data", &data])
        .output()
        .expect("the binary");
    let output = String::from_utf8(output.stdout).expect("text");
    let after = |label: &str| {
        let line = output
            .lines()
            .find_map(|line| line.trim().strip_prefix(label))
            .expect("the output has a line with this label");
        line.split_whitespace()
            .skip(1)
            .map(str::to_owned)
            .collect::<Vec<_>>()
    };
    let mut added = cartwheel()
        .args(after("start it with:"))
        .stderr(Stdio::null())
        .spawn()
        .expect("the binary");
    let http = SocketAddr::from(([127, 0, 0, 1], port + 30));
    wait_until("n4 can be staged to join", || {
        cartwheel()
            .args(after("then stage its join:"))
            .output()
            .expect("the binary")
            .status
            .success()
    });
    for step in ["see what would move:", "and commit the plan:"] {
        let done = cartwheel().args(after(step)).output().expect("the binary");
        assert!(done.status.success(), "{step} {done:?}");
    }
    let watched = cartwheel()
        .args(["cluster", "transfers", "--watch", "--node", &node])
        .output()
        .expect("the binary");
    assert!(watched.status.success(), "{watched:?}");
    let path = "/buckets/b/keys/k";
    assert_eq!(put(http, path, None, "milk").expect("answered").status, 204);
    signal(&added, Signal::TERM);
    assert!(added.wait().expect("the process has exited").success());
    dev.stop();

    let dev = DevCluster::start(&data, port);
    assert_eq!(dev.nodes.len(), 4);
    assert_eq!(get(http, path).expect("answered").values(), ["milk"]);
    dev.stop();
}
