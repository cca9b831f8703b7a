//! Membership changes, made with the same commands that an operator uses and retried until they succeed.

use std::process::{Output, Stdio};

use cartwheel_node::RingPhase;
use tokio::process::Command;

use crate::node::Node;
use crate::test_cluster::TestCluster;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    Join {
        node: String,
        weight: String,
        zone: String,
    },
    Leave(String),
    Replace {
        node: String,
        with: String,
        dead: bool,
    },
    Remove(String),
}

impl Change {
    /// Returns the arguments of `cartwheel cluster` that stage this change.
    fn words(&self) -> Vec<&str> {
        match self {
            Self::Join { node, weight, zone } if zone.is_empty() => vec!["join", node, "--weight", weight],
            Self::Join { node, weight, zone } => vec!["join", node, "--weight", weight, "--zone", zone],
            Self::Leave(node) => vec!["leave", node],
            Self::Replace {
                node,
                with,
                dead: false,
            } => vec!["replace", node, with],
            Self::Replace {
                node,
                with,
                dead: true,
            } => vec!["replace", node, with, "--dead"],
            Self::Remove(node) => vec!["remove", node],
        }
    }
}

#[derive(Debug, Default)]
pub struct Operator {
    pub pending: Vec<Change>,
    pub last_error: String,
    pub has_committed: bool,
}

impl Operator {
    /// Tries to stage and commit the first pending change. Only a removal does not wait for a settled ring.
    pub async fn run_next(&mut self, test_cluster: &TestCluster) {
        let Some(change) = self.pending.first() else {
            return;
        };
        let Some((number, report)) = test_cluster.report().await else {
            return;
        };
        if report.ring.phase != RingPhase::Settled && !matches!(change, Change::Remove(_)) {
            return;
        }

        let url = format!("http://{}", test_cluster.nodes[number].http);
        match commit(test_cluster, change, &url).await {
            Ok(()) => {
                self.pending.remove(0);
                self.has_committed = true;
            }
            Err(why) => {
                self.last_error = why;
                // Discard the staged change that cannot be committed, so that it does not block the next
                // attempt.
                _ = cartwheel(test_cluster, &["clear"], &url).await;
            }
        }
    }
}

async fn commit(test_cluster: &TestCluster, change: &Change, url: &str) -> Result<(), String> {
    if matches!(change, Change::Join { .. } | Change::Replace { .. }) {
        let all = Vec::from_iter(test_cluster.nodes.iter().map(Node::as_member));
        for node in &test_cluster.nodes {
            node.prepare_for_growth(&all).map_err(|error| error.to_string())?;
        }
    }

    cartwheel(test_cluster, &change.words(), url).await?;
    // The scenario has destroyed such a node, and removes it whatever that costs.
    let declares_dead = matches!(change, Change::Remove(_) | Change::Replace { dead: true, .. });
    let words: &[&str] = if declares_dead {
        &["commit", "--force"]
    } else {
        &["commit"]
    };
    cartwheel(test_cluster, words, url).await
}

async fn cartwheel(test_cluster: &TestCluster, words: &[&str], url: &str) -> Result<(), String> {
    let mut command = Command::new(&test_cluster.binary);
    command
        .arg("cluster")
        .args(words)
        .args(["--node", url])
        .stdin(Stdio::null());

    let Output { status, stderr, .. } = command.output().await.map_err(|error| error.to_string())?;
    if status.success() {
        Ok(())
    } else {
        Err(String::from_utf8_lossy(&stderr).trim_end().to_owned())
    }
}
