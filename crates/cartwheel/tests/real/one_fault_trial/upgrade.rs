//! A rolling upgrade as in `docs/operate/upgrades.md`, the way back, and the upgrade again.

use std::ffi::OsStr;
use std::process::Command;
use std::thread::sleep;

use super::deployment::{Deployment, NODES, start_serving_with, succeeds};
use super::load::Load;
use super::{CALM_TIME, report, wait_until_healed};
use crate::cluster::{cartwheel, command};

pub fn upgrade_and_back(deployment: &mut Deployment, load: &mut Load, old_binary: &OsStr) {
    roll(deployment, load, "upgraded", cartwheel);
    roll(deployment, load, "downgraded", || command(old_binary));
    roll(deployment, load, "upgraded", cartwheel);
}

fn roll(deployment: &mut Deployment, load: &mut Load, what: &str, binary: impl Fn() -> Command) {
    let cluster = &mut deployment.cluster;
    for index in 0..NODES {
        sleep(CALM_TIME);
        wait_until_healed(cluster);

        let node = &mut cluster.nodes[index];
        succeeds(binary().args(["config", "check"]).arg(node.config())).expect("no change is needed");
        load.hurry();
        assert!(node.terminate().success());
        sleep(CALM_TIME);
        start_serving_with(node, binary());
        report(load.began, &format!("{}: {what}", node.name));
        load.hurry();
    }
    wait_until_healed(cluster);
}
