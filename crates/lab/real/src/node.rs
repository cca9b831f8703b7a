//! A node's files and process.

use std::fs::{self, File};
use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use cartwheel_core::membership::FOUNDERS_MIN;
use cartwheel_node::{ConfigFile, Member};
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use crate::{PlayError, settings};

const STOP_TIMEOUT: Duration = Duration::from_secs(15);
const DISK_BYTES: u64 = 256 << 20;
/// The path of libfaketime in Debian's package.
const FAKETIME: &str = "/usr/lib/x86_64-linux-gnu/faketime/libfaketime.so.1";

#[derive(Clone, Copy, Debug, Default)]
pub struct Machine {
    /// Whether the node has its own small disk, which a fault can fill.
    pub small_disk: bool,
    /// The offset of the node's wall clock in milliseconds, or `None` if the clock cannot be set.
    pub clock_ms: Option<i64>,
}

impl Machine {
    pub fn can_set_clocks() -> bool {
        Path::new(FAKETIME).exists()
    }
}

#[derive(Debug)]
pub struct Node {
    pub name: String,
    pub http: SocketAddr,
    pub starts: u32,
    pub is_paused: bool,
    /// The end time of the latest fault that stopped or paused the node.
    pub back_at_ns: u64,
    config: ConfigFile,
    dir: PathBuf,
    namespace: Option<String>,
    pub machine: Machine,
    /// The ID of the [`ProcessGroup`](crate::ProcessGroup) that all nodes share.
    process_group: i32,
    child: Option<Child>,
}

impl Node {
    /// The data directory, relative to the node's own.
    pub const DATA: &'static str = "disk/data";

    pub fn new(
        dir: PathBuf,
        config: &ConfigFile,
        namespace: Option<String>,
        machine: Machine,
        process_group: i32,
    ) -> Result<Self, PlayError> {
        let failed = |what: &str| PlayError::machine(format!("{}: {what}", dir.display()));
        fs::create_dir_all(dir.join("disk")).map_err(failed("creating the directory"))?;
        settings::write(config, &dir.join("node.toml")).map_err(failed("writing node.toml"))?;

        let mut node = Self {
            name: config.node.clone(),
            http: config.http,
            starts: 0,
            is_paused: false,
            back_at_ns: 0,
            config: config.clone(),
            dir,
            namespace,
            machine,
            process_group,
            child: None,
        };

        if machine.small_disk {
            let mounted = std::process::Command::new("mount")
                .args(["-t", "tmpfs", "-o", &format!("size={DISK_BYTES}"), "tmpfs"])
                .arg(node.dir.join("disk"))
                .stderr(Stdio::null())
                .status();
            // Without permission to mount, the node gets no small disk, and the report lists the skipped
            // faults.
            node.machine.small_disk = mounted.is_ok_and(|status| status.success());
        }
        if let Some(ms) = machine.clock_ms {
            node.set_clock(ms)
                .map_err(PlayError::machine(format!("setting the clock of {}", node.name)))?;
        }
        Ok(node)
    }

    pub fn as_member(&self) -> Member {
        Member::new(self.name.clone(), self.config.peer)
    }

    /// Lists `all` nodes in this one's configuration, if its cluster could not grow otherwise.
    pub fn prepare_for_growth(&self, all: &[Member]) -> io::Result<()> {
        if !self.config.is_founder() || self.config.members.len() >= FOUNDERS_MIN {
            return Ok(());
        }

        let mut config = self.config.clone();
        config.members.extend_from_slice(&all[config.members.len()..]);
        config.first_homes.clear();
        settings::write(&config, &self.dir.join("node.toml"))
    }

    fn data(&self) -> PathBuf {
        self.dir.join(Self::DATA)
    }

    pub fn start(&mut self, binary: &Path) -> Result<(), PlayError> {
        let mut command = self.serve_command(binary);
        let failed = |error| PlayError::Machine {
            what: format!("starting {}", self.name),
            source: error,
        };
        let log = File::options()
            .append(true)
            .create(true)
            .open(self.log())
            .map_err(failed)?;
        let out = log.try_clone().map_err(failed)?;

        command
            .stdin(Stdio::null())
            .stdout(out)
            .stderr(log)
            .kill_on_drop(true);
        self.child = Some(command.spawn().map_err(failed)?);
        self.starts += 1;
        self.is_paused = false;
        Ok(())
    }

    fn serve_command(&self, binary: &Path) -> Command {
        let mut command = match &self.namespace {
            Some(namespace) => {
                let mut command = Command::new("ip");
                command.args(["netns", "exec", namespace]).arg(binary);
                command
            }
            None => Command::new(binary),
        };
        command
            .args(["serve", "--config"])
            .arg(self.dir.join("node.toml"))
            .process_group(self.process_group);
        if self.namespace.is_some() {
            // The node serves other namespaces without users and TLS.
            command.env("CARTWHEEL_SET_INSECURE", "true");
        }
        if self.machine.clock_ms.is_some() {
            command
                .env("LD_PRELOAD", FAKETIME)
                .env("FAKETIME_TIMESTAMP_FILE", self.dir.join("clock"))
                .env("FAKETIME_NO_CACHE", "1")
                .env("FAKETIME_DONT_FAKE_MONOTONIC", "1")
                .env("DONT_FAKE_MONOTONIC", "1");
        }
        command
    }

    pub fn is_running(&self) -> bool {
        self.child.is_some()
    }

    pub fn take_exit_status(&mut self) -> Option<ExitStatus> {
        let status = self.child.as_mut()?.try_wait().ok().flatten()?;
        self.child = None;
        Some(status)
    }

    /// Kills the process. Returns whether it was running.
    pub async fn kill(&mut self) -> bool {
        let Some(mut child) = self.child.take() else {
            return false;
        };
        // Fails harmlessly if the process has just exited.
        _ = child.kill().await;
        self.is_paused = false;
        true
    }

    /// Stops the process with SIGTERM, or kills it if that takes too long. Returns whether it was running.
    pub async fn stop(&mut self) -> bool {
        // A paused process would not handle SIGTERM.
        self.signal(Signal::CONT);
        self.signal(Signal::TERM);
        let Some(child) = &mut self.child else {
            return false;
        };
        if timeout(STOP_TIMEOUT, child.wait()).await.is_err() {
            return self.kill().await;
        }
        self.child = None;
        true
    }

    /// Pauses the process. Returns whether there is one.
    pub fn pause(&mut self) -> bool {
        self.is_paused = self.child.is_some();
        self.signal(Signal::STOP);
        self.is_paused
    }

    pub fn resume(&mut self) {
        self.is_paused = false;
        self.signal(Signal::CONT);
    }

    fn signal(&self, signal: Signal) {
        if let Some(id) = self.child.as_ref().and_then(Child::id)
            && let Ok(id) = i32::try_from(id)
            && let Some(pid) = Pid::from_raw(id)
        {
            // Fails harmlessly if the process has just exited.
            _ = kill_process(pid, signal);
        }
    }

    /// Deletes the data directory. The node must not be running.
    pub fn delete_data(&self) -> io::Result<()> {
        match fs::remove_dir_all(self.data()) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            _ => Ok(()),
        }
    }

    /// Copies the data directory, which the node must not be using.
    pub fn back_up(&self) -> io::Result<()> {
        let backup = self.dir.join("backup");
        if backup.exists() {
            fs::remove_dir_all(&backup)?;
        }
        copy(&self.data(), &backup)
    }

    /// Replaces the data with the backup. Returns `false` if there is none.
    pub fn restore_backup(&self) -> io::Result<bool> {
        let backup = self.dir.join("backup");
        if !backup.exists() {
            return Ok(false);
        }
        self.delete_data()?;
        copy(&backup, &self.data())?;
        Ok(true)
    }

    /// Fills the disk with ever smaller writes, until not even one byte fits.
    pub fn fill_disk(&self) -> io::Result<()> {
        let mut filler = File::options().append(true).create(true).open(self.filler())?;
        let mut chunk = vec![b'x'; 1 << 20];
        loop {
            match filler.write(&chunk) {
                Ok(_) => {}
                Err(error) if error.kind() != io::ErrorKind::StorageFull => return Err(error),
                Err(_) if chunk.len() > 1 => chunk.truncate(chunk.len() / 16),
                Err(_) => return Ok(()),
            }
        }
    }

    pub fn free_disk(&self) {
        // Fails harmlessly if the disk was not filled.
        _ = fs::remove_file(self.filler());
    }

    fn filler(&self) -> PathBuf {
        self.dir.join("disk/filler")
    }

    pub fn jump_clock(&mut self, by_ms: i64) -> io::Result<()> {
        let ms = self.machine.clock_ms.unwrap_or(0) + by_ms;
        self.machine.clock_ms = Some(ms);
        self.set_clock(ms)
    }

    fn set_clock(&self, ms: i64) -> io::Result<()> {
        let sign = if ms < 0 { '-' } else { '+' };
        let s = ms.unsigned_abs() / 1_000;
        let ms = ms.unsigned_abs() % 1_000;

        // Replace the file atomically, because the node reads it whenever it reads the clock.
        let new_file = self.dir.join("clock.new");
        fs::write(&new_file, format!("{sign}{s}.{ms:03}\n"))?;
        fs::rename(new_file, self.dir.join("clock"))
    }

    pub fn log(&self) -> PathBuf {
        self.dir.join("log")
    }

    pub fn last_log_line(&self) -> String {
        let log = fs::read(self.log()).unwrap_or_default();
        String::from_utf8_lossy(&log)
            .lines()
            .next_back()
            .unwrap_or("(nothing)")
            .to_owned()
    }

    /// Returns the first line of the log that reports a panic.
    pub fn first_panic(&self) -> Option<String> {
        let log = fs::read(self.log()).unwrap_or_default();
        let log = String::from_utf8_lossy(&log);
        log.lines()
            .find(|line| line.contains("panicked"))
            .map(str::to_owned)
    }

    pub fn failure(&self, what: impl Into<String>) -> PlayError {
        PlayError::Node {
            node: self.name.clone(),
            what: what.into(),
            log: self.log(),
            words: self.last_log_line(),
        }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if self.machine.small_disk {
            // The process must exit before its disk is unmounted. `kill_on_drop` would be too late.
            if let Some(child) = &mut self.child {
                _ = child.start_kill();
                while matches!(child.try_wait(), Ok(None)) {
                    std::thread::sleep(Duration::from_millis(5));
                }
            }
            _ = std::process::Command::new("umount")
                .arg(self.dir.join("disk"))
                .status();
        }
    }
}

fn copy(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let from = entry.path();
        let to = to.join(entry.file_name());
        if from.is_dir() {
            copy(&from, &to)?;
        } else {
            fs::copy(&from, &to)?;
        }
    }
    Ok(())
}
