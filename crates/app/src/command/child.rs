//! The program's processes, and what they print.

use std::collections::VecDeque;
use std::io::{self, Read, Write};
use std::os::unix::process::CommandExt;
use std::process::{self, Command, ExitStatus, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, thread};

use parking_lot::Mutex;

use super::{Options, assertions};
use crate::story::one_line;

pub const PORT_VARIABLE: &str = "CARTWHEEL_FUZZ_PORT";
const TAIL_BYTES_MAX: usize = 2_000;
const EXIT_POLL: Duration = Duration::from_millis(10);
const EXIT_WAIT: Duration = Duration::from_secs(1);

/// A running program. Dropping it kills its process group.
pub struct Child {
    /// How long the program gets to exit by itself.
    pub exit_wait: Duration,
    program: process::Child,
    /// A shell that kills the group when its input closes, which also happens if this process is killed.
    guard: process::Child,
    /// The end of what the program has printed.
    tail: Arc<Mutex<VecDeque<u8>>>,
}

impl Child {
    pub fn spawn(options: &Options, port: u16) -> io::Result<Self> {
        let guard = Command::new("/bin/sh")
            .args(["-c", "read -r line; kill -KILL 0"])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .process_group(0)
            .spawn()?;

        let (output, writer) = io::pipe()?;
        let mut command = Command::new(&options.command[0]);
        assertions::enable(&mut command);
        let program = command
            .args(&options.command[1..])
            .env(PORT_VARIABLE, port.to_string())
            .stdin(Stdio::null())
            .stdout(writer.try_clone()?)
            .stderr(writer)
            .process_group(guard.id().cast_signed())
            .spawn()?;
        let child = Self {
            exit_wait: EXIT_WAIT,
            program,
            guard,
            tail: Arc::default(),
        };

        let tail = Arc::clone(&child.tail);
        let echo = options.shows_output.then(io::stderr);
        thread::spawn(move || collect_output(output, &tail, echo));
        Ok(child)
    }

    pub fn status(&mut self) -> Option<ExitStatus> {
        self.program.try_wait().ok().flatten()
    }

    /// Returns whether any thread of the program has work to do, or `None` if the system does not tell.
    pub fn is_busy(&self) -> Option<bool> {
        is_busy(&self.program.id().to_string())
    }

    pub fn await_exit(&mut self) -> Option<ExitStatus> {
        let began = Instant::now();
        while began.elapsed() < self.exit_wait {
            thread::sleep(EXIT_POLL);
            if let Some(status) = self.status() {
                return Some(status);
            }
        }
        None
    }

    /// Returns `message`, followed by the end of the program's output.
    pub fn with_output(&self, message: &str) -> String {
        let mut tail = self.tail.lock();
        let text = String::from_utf8_lossy(tail.make_contiguous()).replace('\t', "  ");
        let lines = Vec::from_iter(text.trim_end().lines().map(one_line));
        if lines.is_empty() {
            message.into()
        } else {
            format!("{message}\n\nIts last output:\n  {}", lines.join("\n  "))
        }
    }
}

/// Returns whether a thread of this process or of a descendant is running, or waits for a disk.
fn is_busy(pid: &str) -> Option<bool> {
    for thread in fs::read_dir(format!("/proc/{pid}/task")).ok()?.flatten() {
        // The thread may have just ended.
        let read = |name| fs::read_to_string(thread.path().join(name)).unwrap_or_default();

        let stat = read("stat");
        let is_running = stat
            .rsplit_once(") ")
            .is_some_and(|(_, state)| state.starts_with(['R', 'D']));
        if is_running
            || read("children")
                .split_whitespace()
                .any(|child| is_busy(child) == Some(true))
        {
            return Some(true);
        }
    }
    Some(false)
}

/// Reads `output` until it closes, keeps its end in `tail`, and copies all of it to `echo`.
fn collect_output(mut output: impl Read, tail: &Mutex<VecDeque<u8>>, mut echo: Option<io::Stderr>) {
    let mut buffer = [0; 8_192];
    while let Ok(count @ 1..) = output.read(&mut buffer) {
        if let Some(echo) = &mut echo {
            _ = echo.write_all(&buffer[..count]);
        }

        let mut tail = tail.lock();
        tail.extend(&buffer[..count]);
        let excess = tail.len().saturating_sub(TAIL_BYTES_MAX);
        tail.drain(..excess);
    }
}

impl Drop for Child {
    fn drop(&mut self) {
        // The program may want to write a coverage report.
        self.await_exit();
        // `wait` first closes the guard's input, which makes it kill the process group.
        _ = self.guard.wait();
        // The program may have left the group.
        _ = self.program.kill();
        _ = self.program.wait();
    }
}
