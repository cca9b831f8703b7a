//! Cleanup of the nodes when their parent process is killed.

use std::io;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};

/// A process group that does not outlive this process, even if this process gets SIGKILL or the group's
/// members are paused.
///
/// The group's leader is a shell that waits for its standard input to close, which happens when this process
/// exits for any reason. The shell then kills the whole group.
#[derive(Debug)]
pub struct ProcessGroup {
    leader: Child,
}

impl ProcessGroup {
    pub fn new() -> io::Result<Self> {
        let leader = Command::new("sh")
            .args(["-c", "read -r _; kill -9 0"])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .process_group(0)
            .spawn()?;
        Ok(Self { leader })
    }

    pub fn id(&self) -> i32 {
        self.leader.id().cast_signed()
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        drop(self.leader.stdin.take());
        // The shell kills itself, so its exit status is meaningless.
        _ = self.leader.wait();
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::process::ExitStatusExt;

    use rustix::process::{Pid, Signal, kill_process};

    use super::*;

    #[test]
    fn all_processes_end_with_the_group_even_if_they_are_paused() {
        let group = ProcessGroup::new().expect("a shell");
        let start = || {
            let mut sleep = Command::new("sleep");
            sleep
                .arg("1000")
                .process_group(group.id())
                .spawn()
                .expect("a process")
        };
        let mut processes = [start(), start()];
        kill_process(Pid::from_child(&processes[0]), Signal::STOP).expect("paused");
        drop(group);
        for process in &mut processes {
            assert_eq!(
                process.wait().expect("ended").signal(),
                Some(Signal::KILL.as_raw())
            );
        }
    }
}
