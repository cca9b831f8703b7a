//! The child process of one node.

use std::fs::File;
use std::io;
use std::net::SocketAddr;
use std::os::unix::fs::OpenOptionsExt;
use std::process::Stdio;
use std::time::{Duration, Instant};

use anyhow::{Result, bail};
use cartwheel_riak::ErrorCode;
use rustix::process::{Pid, Signal, kill_process};
use tokio::process::{ChildStdin, Command};
use tokio::task::JoinSet;

use super::node::Node;

const RESPONSE_BYTES_MAX: usize = 4096;
const POLL_INTERVAL: Duration = Duration::from_millis(50);

pub struct Exit {
    pub index: usize,
    pub pid: u32,
    /// How the process exited, such as `exited with signal: 9 (SIGKILL)`.
    pub description: String,
}

pub struct Child {
    pub pid: u32,
    /// The pipe to the node's standard input. The node stops when the pipe closes, which happens even if this
    /// process is killed.
    _input: ChildStdin,
}

impl Child {
    /// Starts the node, appending its output to its log file. `exits` yields an [`Exit`] when the process
    /// exits.
    pub fn spawn(index: usize, node: &Node, exits: &mut JoinSet<Exit>) -> io::Result<Self> {
        let log = File::options()
            .append(true)
            .create(true)
            .mode(0o600)
            .open(&node.log)?;
        let mut child = Command::new(std::env::current_exe()?)
            .args(["serve", "--config"])
            .arg(&node.config)
            .arg("--stop-with-input")
            .stdin(Stdio::piped())
            .stdout(log.try_clone()?)
            .stderr(log)
            .spawn()?;

        let ended = || io::Error::other("exited immediately");
        let pid = child.id().ok_or_else(ended)?;
        let input = child.stdin.take().ok_or_else(ended)?;

        exits.spawn(async move {
            let description = match child.wait().await {
                Ok(status) => format!("exited with {status}"),
                Err(error) => format!("has an unknown exit status: {error}"),
            };
            Exit {
                index,
                pid,
                description,
            }
        });
        Ok(Self { pid, _input: input })
    }

    pub fn signal(&self, signal: Signal) {
        if let Some(pid) = i32::try_from(self.pid).ok().and_then(Pid::from_raw) {
            // This fails harmlessly if the process has just exited.
            let _ignored = kill_process(pid, signal);
        }
    }
}

/// Waits until the node accepts requests, or rejects them for a reason other than still starting.
pub async fn wait_until_ready(http: SocketAddr, timeout: Duration) -> Result<()> {
    let deadline = Instant::now() + timeout;
    loop {
        if let Ok(response) = cartwheel_http::get(http, "/ready", RESPONSE_BYTES_MAX).await
            && (response.status().is_success() || ErrorCode::of_response(&response) != ErrorCode::Starting)
        {
            return Ok(());
        }

        if Instant::now() >= deadline {
            bail!("is not responding at http://{http}/ready");
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
