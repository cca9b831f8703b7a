//! A node wall clock that tests can set.

use std::fs;
use std::path::Path;
use std::process::Command;

use crate::cluster::Node;

const FAKETIME: &str = "/usr/lib/x86_64-linux-gnu/faketime/libfaketime.so.1";

/// `offset` is in libfaketime's format, such as `+1d`.
pub fn set_clock(node: &Node, offset: &str) {
    let new = node.dir().join("clock.new");
    fs::write(&new, offset)
        .and_then(|()| fs::rename(&new, node.dir().join("clock")))
        .expect("written");
}

/// Starts a node whose clock has been set.
pub fn start(node: &mut Node, mut program: Command) {
    assert!(
        Path::new(FAKETIME).exists(),
        "libfaketime is missing: install faketime"
    );
    program
        .env("LD_PRELOAD", FAKETIME)
        .env("FAKETIME_TIMESTAMP_FILE", node.dir().join("clock"));
    program.envs(
        [
            "FAKETIME_NO_CACHE",
            "FAKETIME_DONT_FAKE_MONOTONIC",
            "DONT_FAKE_MONOTONIC",
        ]
        .map(|name| (name, "1")),
    );
    node.spawn_with(program);
    node.wait_until_ready();
}
