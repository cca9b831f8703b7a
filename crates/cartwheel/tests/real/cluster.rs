//! The test harness that starts, kills and inspects nodes.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::net::{SocketAddr, TcpListener};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::{Duration, Instant};

use cartwheel_real::ProcessGroup;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

use crate::http;
use crate::https::Login;

/// Generous, because the machine may be busy with other work.
pub const WAIT_MAX: Duration = Duration::from_secs(60);

/// The group of all processes that the tests start, so that they exit if the tests are killed.
static PROCESSES: LazyLock<ProcessGroup> = LazyLock::new(|| ProcessGroup::new().expect("a shell"));

/// `CARTWHEEL_BINARY` selects another build, such as an optimized one.
pub fn cartwheel() -> Command {
    command(std::env::var_os("CARTWHEEL_BINARY").unwrap_or_else(|| env!("CARGO_BIN_EXE_cartwheel").into()))
}

/// Returns a command whose process exits if the tests are killed.
pub fn command(program: impl AsRef<OsStr>) -> Command {
    // Each test starts a process before it connects, and all tests share one limit.
    cartwheel_node::raise_open_file_limit();

    let mut command = Command::new(program);
    command.process_group(PROCESSES.id());
    command
}

pub fn wait_until(what: &str, mut condition: impl FnMut() -> bool) {
    let end = Instant::now() + WAIT_MAX;
    while !condition() {
        assert!(Instant::now() < end, "waited {WAIT_MAX:?} until {what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Waits until `condition` succeeds. On timeout, panics with its last error.
pub fn wait_until_ok(what: &str, mut condition: impl FnMut() -> Result<(), String>) {
    let end = Instant::now() + WAIT_MAX;
    while let Err(why) = condition() {
        assert!(Instant::now() < end, "waited {WAIT_MAX:?} until {what}: {why}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// Returns the first of `count` consecutive free ports that no other test in this process gets. They are
/// below the ephemeral range, so that an outgoing connection cannot take a stopped node's port before it
/// restarts.
pub fn free_ports(count: u16) -> u16 {
    const FIRST: u16 = 18_000;
    const COUNT: u16 = 14_000;
    static NEXT: AtomicU16 = AtomicU16::new(0);
    // The start depends on the process id, so that other test runs on this machine probably use other ports.
    let start = u16::try_from(std::process::id() * 61 % u32::from(COUNT)).expect("below COUNT");
    loop {
        let offset = NEXT.fetch_add(count, Ordering::Relaxed) % (COUNT - count);
        let first = FIRST + (start + offset) % (COUNT - count);
        if (first..first + count).all(|port| TcpListener::bind(("127.0.0.1", port)).is_ok()) {
            return first;
        }
    }
}

pub fn free_address() -> SocketAddr {
    ([127, 0, 0, 1], free_ports(1)).into()
}

pub struct Node {
    pub name: String,
    pub http: SocketAddr,
    pub peer: SocketAddr,
    /// How the harness reaches the node if security is on.
    pub login: Option<Login>,
    dir: PathBuf,
    child: Option<Child>,
}

impl Node {
    pub fn new(dir: &TempDir, name: &str) -> Self {
        let dir = dir.path().join(name);
        fs::create_dir_all(&dir).expect("a directory");
        Self {
            name: name.to_owned(),
            http: free_address(),
            peer: free_address(),
            login: None,
            dir,
            child: None,
        }
    }

    pub fn config(&self) -> PathBuf {
        self.dir.join("node.toml")
    }

    /// Returns the log so far. A separate thread writes it, so a line may appear only after the event that it
    /// reports is visible elsewhere. Use [`Self::wait_until_logged`] to expect a line.
    pub fn log(&self) -> String {
        String::from_utf8_lossy(&fs::read(self.dir.join("log")).unwrap_or_default()).into_owned()
    }

    /// Waits until the log contains `text`, ignoring the escaping of quotes.
    pub fn wait_until_logged(&self, text: &str) {
        wait_until(&format!("{} has logged {text:?}", self.name), || {
            self.log().replace('\\', "").contains(text)
        });
    }

    pub fn configure(&self, cluster: &str, members: &[(&str, SocketAddr)]) {
        let Self { name, http, peer, .. } = self;
        let n = members.len().min(3);
        let mut text = format!(
            "cluster = \"{cluster}\"\nnode = \"{name}\"\ndata = \"data\"\n\
            http = \"{http}\"\npeer = \"{peer}\"\npartitions = 16\nn = {n}\nhint_interval_ms = 200\n\
            anti_entropy_interval_ms = 50\ngossip_interval_ms = 100\nswim_interval_ms = 200\n\
            handoff_interval_ms = 100\nstart_wait_ms = 500\nleave_wait_ms = 0\nfounding_wait_ms = 0\n"
        );
        for (name, peer) in members {
            text += &format!("[[member]]\nname = \"{name}\"\npeer = \"{peer}\"\n");
        }
        fs::write(self.config(), text).expect("written");
    }

    pub fn configure_also(&self, lines: &str, tables: &str) {
        let before = fs::read_to_string(self.config()).expect("configured");
        fs::write(self.config(), format!("{lines}\n{before}\n{tables}\n")).expect("written");
    }

    /// Replaces `old` in the configuration, which must contain it.
    pub fn reconfigure(&self, old: &str, new: &str) {
        let before = fs::read_to_string(self.config()).expect("configured");
        assert!(before.contains(old), "{before}");
        fs::write(self.config(), before.replacen(old, new, 1)).expect("written");
    }

    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns the resident memory of the process in bytes.
    #[cfg(target_os = "linux")]
    pub fn memory(&self) -> u64 {
        let id = self.child.as_ref().expect("the node is running").id();
        let status = fs::read_to_string(format!("/proc/{id}/status")).expect("Linux");
        let line = status
            .lines()
            .find_map(|line| line.strip_prefix("VmRSS:"))
            .expect("a size");
        line.trim()
            .trim_end_matches(" kB")
            .parse::<u64>()
            .expect("a number")
            * 1024
    }

    /// Returns the resident memory of the process in bytes.
    #[cfg(not(target_os = "linux"))]
    pub fn memory(&self) -> u64 {
        let id = self.pid().as_raw_nonzero().to_string();
        let output = command("ps")
            .args(["-o", "rss=", "-p", &id])
            .output()
            .expect("ps");
        String::from_utf8_lossy(&output.stdout)
            .trim()
            .parse::<u64>()
            .expect("a number")
            * 1024
    }

    pub fn data(&self) -> PathBuf {
        self.dir.join("data")
    }

    /// Returns the path at which other processes can reach `path` when the node has its own mount namespace.
    pub fn path_in_its_namespace(&self, path: &Path) -> PathBuf {
        format!("/proc/{}/root{}", self.pid().as_raw_nonzero(), path.display()).into()
    }

    /// Starts the node and waits until it responds.
    pub fn start(&mut self) {
        self.spawn();
        self.wait_until_ready();
    }

    pub fn spawn(&mut self) {
        self.spawn_with(cartwheel());
    }

    pub fn spawn_with(&mut self, program: Command) {
        self.spawn_with_options(program, &[]);
    }

    pub fn spawn_with_options(&mut self, mut program: Command, options: &[&str]) {
        let log = File::options()
            .append(true)
            .create(true)
            .open(self.dir.join("log"))
            .expect("a log");
        let child = program
            .args(["serve".as_ref(), "--config".as_ref(), self.config().as_os_str()])
            .args(options)
            .stdin(Stdio::null())
            .stderr(log)
            .spawn();
        self.child = Some(child.expect("the binary"));
    }

    /// Limits the size of each file that the node writes. `None` removes the limit.
    #[cfg(target_os = "linux")]
    pub fn limit_files(&self, bytes: Option<u64>) {
        use rustix::process::{Resource, Rlimit, prlimit};

        let limit = Rlimit {
            current: bytes,
            maximum: None,
        };
        prlimit(Some(self.pid()), Resource::Fsize, limit).expect("a limit");
    }

    pub fn pid(&self) -> Pid {
        let child = self.child.as_ref().expect("the node is running");
        Pid::from_raw(child.id().try_into().expect("a pid")).expect("a pid")
    }

    pub fn wait_until_ready(&mut self) {
        let end = Instant::now() + WAIT_MAX;
        while !self.get("/ping").is_ok_and(|response| response.status == 200) {
            let child = self.child.as_mut().expect("started");
            let ended = child.try_wait().expect("a child");
            assert!(ended.is_none(), "{} exited: {ended:?}\n{}", self.name, self.log());
            assert!(
                Instant::now() < end,
                "{} is not responding\n{}",
                self.name,
                self.log()
            );
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    pub fn is_running(&self) -> bool {
        self.child.is_some()
    }

    /// Returns whether the node accepts client requests and has connected to every other member. Before that,
    /// requests that need all replicas fail.
    pub fn is_connected(&self) -> bool {
        let status = self.status();
        let peers = status["peers"].as_array().expect("a list");
        status["serves"] == true
            && peers
                .iter()
                .all(|peer| peer["connects"].as_u64().is_some_and(|times| times > 0))
    }

    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            child.kill().expect("killed");
            child.wait().expect("the process has exited");
        }
    }

    /// Returns the number of keys for which this node stores a hint.
    pub fn hint_count(&self) -> u64 {
        let status = self.status();
        let hints = status["hints"].as_array().expect("a list");
        hints
            .iter()
            .map(|hint| hint["keys"].as_u64().expect("a number"))
            .sum()
    }

    /// Backs up this node's cluster to [`Self::backups`].
    pub fn back_up(&self, name: &str) {
        let mut create = cartwheel();
        create.args(["backup", "create", "--node", &format!("http://{}", self.http)]);
        let output = create
            .arg(self.backups().join(name))
            .output()
            .expect("the binary");
        assert!(output.status.success(), "{output:?}");
    }

    /// Returns the folder that all nodes of a test keep their backups in.
    pub fn backups(&self) -> PathBuf {
        self.dir.with_file_name("backups")
    }

    /// Returns this node's part of a backup.
    pub fn backup(&self, name: &str) -> PathBuf {
        self.backups().join(name).join(&self.name)
    }

    /// The node must not be running.
    pub fn lose_disk(&self) {
        assert!(self.child.is_none(), "{} is running", self.name);
        fs::remove_dir_all(self.dir.join("data")).expect("removed");
    }

    /// The node must not be running.
    pub fn copy_data(&self) {
        copy(&self.dir.join("data"), &self.dir.join("backup"));
    }

    /// The node must not be running.
    pub fn restore_copy(&self) {
        self.lose_disk();
        fs::rename(self.dir.join("backup"), self.dir.join("data")).expect("renamed");
    }

    pub fn has_quarantined_data(&self) -> bool {
        self.dir.join("data.old-1").is_dir()
    }

    pub fn signal(&self, signal: Signal) {
        kill_process(self.pid(), signal).expect("signalled");
    }

    /// Sends SIGTERM and waits for the process to exit.
    pub fn terminate(&mut self) -> ExitStatus {
        self.signal(Signal::TERM);
        let child = self.child.as_mut().expect("the node is running");
        let mut status = None;
        wait_until(&format!("{} has stopped", self.name), || {
            status = child.try_wait().expect("a child");
            status.is_some()
        });
        self.child = None;
        status.expect("the process has exited")
    }

    pub fn get(&self, path: &str) -> std::io::Result<http::Response> {
        match &self.login {
            Some(login) => login.get(path),
            None => http::get(self.http, path),
        }
    }

    pub fn status(&self) -> serde_json::Value {
        self.get_page("status")
    }

    /// Returns a JSON page of the node's admin API. Waits until the node responds, because one that
    /// quarantines its data restarts and briefly refuses connections.
    pub fn get_page<T: serde::de::DeserializeOwned>(&self, page: &str) -> T {
        let mut response = None;
        wait_until(&format!("{} answers", self.name), || {
            response = self.get(&format!("/cartwheel/{page}")).ok();
            response.is_some()
        });
        let response = response.expect("answered");
        serde_json::from_str(&response.body).unwrap_or_else(|error| panic!("{error}: {response:?}"))
    }

    pub fn cluster_command(&self, words: &[&str]) -> Output {
        let (mut command, url) = match &self.login {
            Some(login) => (login.command(), login.url()),
            None => (cartwheel(), format!("http://{}", self.http)),
        };
        command
            .arg("cluster")
            .args(words)
            .args(["--node", &url])
            .output()
            .expect("the binary")
    }

    /// Panics if the command fails.
    pub fn cluster_command_output(&self, words: &[&str]) -> String {
        let Output {
            status,
            stdout,
            stderr,
        } = self.cluster_command(words);
        let error = String::from_utf8_lossy(&stderr).into_owned();
        assert!(status.success(), "{words:?}: {error}");
        String::from_utf8(stdout).expect("text")
    }

    pub fn count(&self, counter: &str) -> u64 {
        self.status()["counters"][counter]
            .as_u64()
            .unwrap_or_else(|| panic!("no counter {counter}"))
    }
}

fn copy(from: &Path, to: &Path) {
    fs::create_dir_all(to).expect("a directory");
    for entry in fs::read_dir(from).expect("a directory") {
        let entry = entry.expect("an entry");
        let from = entry.path();
        let to = to.join(entry.file_name());
        if from.is_dir() {
            copy(&from, &to);
        } else {
            fs::copy(&from, &to).expect("copied");
        }
    }
}

#[expect(clippy::print_stderr, reason = "a failing test prints the nodes' logs")]
impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            eprintln!("--- log of {}:\n{}", self.name, self.log());
        }
        assert_no_panic(&self.log());
    }
}

/// Fails if a node's `log` has a panic, which its clients may never notice.
pub fn assert_no_panic(log: &str) {
    if !std::thread::panicking() {
        assert!(!log.contains("panicked"), "a node has panicked:\n{log}");
    }
}

pub fn wait_until_all_are_connected(nodes: &[Node]) {
    for node in nodes {
        wait_until(&format!("{} is serving", node.name), || node.is_connected());
    }
}

pub struct Cluster {
    pub nodes: Vec<Node>,
    /// Declared last, because the directory must be dropped after the nodes.
    pub dir: TempDir,
}

impl Cluster {
    /// Starts three nodes, and waits until they respond and are connected to each other.
    pub fn of_three() -> Self {
        Self::of_three_with(&[])
    }

    pub fn of_three_with(lines: &[&str]) -> Self {
        Self::of_three_each(|_| lines.join("\n"))
    }

    /// `lines` returns the additional settings of each node.
    pub fn of_three_each(lines: impl Fn(usize) -> String) -> Self {
        Self::of_size(3, lines)
    }

    pub fn of_size(count: usize, lines: impl Fn(usize) -> String) -> Self {
        let mut cluster = Self::configured(count, lines);
        cluster.start();
        cluster
    }

    /// Writes the configuration of `count` founders, and starts none.
    pub fn configured(count: usize, lines: impl Fn(usize) -> String) -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let nodes: Vec<Node> = (1..=count)
            .map(|number| Node::new(&dir, &format!("n{number}")))
            .collect();
        let members: Vec<(String, SocketAddr)> =
            nodes.iter().map(|node| (node.name.clone(), node.peer)).collect();
        let members: Vec<(&str, SocketAddr)> = members
            .iter()
            .map(|(name, peer)| (name.as_str(), *peer))
            .collect();
        nodes.iter().for_each(|node| node.configure("test", &members));
        nodes
            .iter()
            .enumerate()
            .for_each(|(index, node)| node.configure_also(&lines(index), ""));
        Self { nodes, dir }
    }

    /// Starts every node, and waits until they respond and are connected to each other.
    pub fn start(&mut self) {
        self.nodes.iter_mut().for_each(Node::spawn);
        self.nodes.iter_mut().for_each(Node::wait_until_ready);
        wait_until_all_are_connected(&self.nodes);
    }

    pub fn http(&self, index: usize) -> SocketAddr {
        self.nodes[index].http
    }

    /// Waits until every node is connected, has delivered all its hints, and suspects no other node.
    pub fn wait_until_drained(&self) {
        wait_until_all_are_connected(&self.nodes);
        for node in &self.nodes {
            wait_until(&format!("the hints of {} are delivered", node.name), || {
                let status = node.status();
                status["hints_idle"] == true && status["suspected"].as_array().is_some_and(Vec::is_empty)
            });
        }
    }
}
