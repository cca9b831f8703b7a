//! A rolling upgrade, as in `docs/operate/release-notes.md`, in which an old node stops calling a member.

use std::fs;
use std::thread::sleep;

use super::deployment::{Deployment, NODES, start_serving};
use super::load::Load;
use super::name_server::Lookups;
use super::{CALM_TIME, report, wait_until_healed};
use crate::cluster::{Node, wait_until};

/// What the manual has operators search for.
const KNOWN_PANIC: &str = "resumed after completion";

pub fn upgrade(deployment: &mut Deployment, load: &mut Load) {
    let Deployment { cluster, names, .. } = deployment;
    // If its release has the bug, the last node thus loses its link to the first.
    names.set_lookups(&cluster.nodes[NODES - 1].name, Lookups::Slow);

    let mut old: Vec<usize> = (0..NODES).collect();
    while !old.is_empty() {
        sleep(CALM_TIME);
        let affected = old
            .iter()
            .position(|index| cluster.nodes[*index].log().contains(KNOWN_PANIC));
        let index = old.remove(affected.unwrap_or(0));

        if affected.is_some() {
            let name = &cluster.nodes[index].name;
            let sign = format!("link_broken: one way only: it reaches {name}, but hears nothing from {name}");
            wait_until("an upgraded node names the affected one", || {
                cluster
                    .nodes
                    .iter()
                    .any(|node| node.get("/health").is_ok_and(|page| page.body.contains(&sign)))
            });
            report(
                load.began,
                &format!("{name}: has the known panic, so it skips ok-to-stop"),
            );
        } else {
            wait_until_healed(cluster);
        }

        let node = &mut cluster.nodes[index];
        load.hurry();
        assert!(node.terminate().success());
        retire_log(node);
        // The node returns sooner than queries may lag, because 0.1.2 sends them to nodes that are behind.
        sleep(CALM_TIME);
        start_serving(node);
        report(load.began, &format!("{}: upgraded", node.name));
        load.hurry();
    }
    wait_until_healed(cluster);
}

/// Checks the log of the old release, and moves it aside, so that the new one is allowed no panic at all.
fn retire_log(node: &Node) {
    let log = node.log();
    assert_eq!(
        log.matches("panicked").count(),
        log.matches(KNOWN_PANIC).count(),
        "{} has another panic than the known one",
        node.name
    );
    fs::rename(node.dir().join("log"), node.dir().join("log.old")).expect("moved");
}
