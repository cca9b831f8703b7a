//! Tests that kill a real process with `kill -9` at several points. Everything that it reported as durable
//! must survive.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::Stdio;

use tempfile::TempDir;

use crate::support::open;
use crate::writer::{Promises, program};

#[test]
fn synced_updates_survive_kill_9() {
    kill_after_each(&[1, 350, 25]);
}

#[test]
#[ignore = "second tier: slow"]
fn synced_updates_survive_kill_9_after_many_flushes() {
    kill_after_each(&[1, 60, 1_500, 25, 350]);
}

fn kill_after_each(tickets: &[u64]) {
    let dir = TempDir::new().expect("a directory");
    let mut promises = Promises::default();
    for (round, &kill_after) in tickets.iter().enumerate() {
        // In each round, the program opens the store once, and this test opens it once more.
        let boot = 2 * round as u64 + 1;
        run(dir.path(), kill_after, &mut promises);
        assert!(promises.through() >= kill_after, "the program wrote");
        let opened = open(dir.path());
        assert_eq!(opened.number, boot + 1);
        assert_eq!(
            opened.continuous_since, opened.number,
            "a kill is not a clean stop"
        );
        promises.check(opened);
    }
}

/// Starts the program, and kills it as soon as it has reported the ticket `kill_after` or a later one.
fn run(dir: &Path, kill_after: u64, promises: &mut Promises) {
    promises.begin_boot();
    let mut program = program(dir, &[], u64::MAX);
    let mut child = program
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .expect("the writer process starts");
    // After the kill, the pipe still holds earlier reports, and they all count.
    for line in BufReader::new(child.stdout.take().expect("piped")).lines() {
        promises.read_line(&line.expect("text"));
        if promises.through() >= kill_after {
            // The process may already be dead, in which case the kill harmlessly fails or does nothing.
            drop(child.kill());
        }
    }
    child.wait().expect("the process has exited");
}
