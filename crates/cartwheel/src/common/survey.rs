//! Collection of status reports from all members of a cluster.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use cartwheel_node::{ClusterReport, MemberReport, Report};
use serde::Serialize;

use super::client::Client;

/// Short, so that a hung member does not hold up the command.
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Serialize)]
pub struct Survey {
    pub cluster: ClusterReport,
    pub nodes: Vec<NodeSurvey>,
}

#[derive(Serialize)]
pub struct NodeSurvey {
    pub name: String,
    pub http: Option<String>,
    /// Why there is no report.
    pub silent: Option<String>,
    pub report: Option<Report>,
}

impl NodeSurvey {
    /// Returns a client for this member with the credentials of `client`, or the reason why it is silent.
    pub fn client(&self, client: &Client) -> Result<Client> {
        if let Some(why) = &self.silent {
            bail!("{why}");
        }
        client.other_node(self.http.as_deref().unwrap_or_default())
    }
}

pub async fn survey(client: &Client) -> Result<Survey> {
    let cluster = client.cluster().await?;
    let present =
        cluster.members.iter().filter(|member| !["left", "removed"].contains(&member.status.as_str()));
    let mut requests = tokio::task::JoinSet::new();
    for (index, member) in present.enumerate() {
        let http = if client.uses_tls { member.https.clone() } else { member.http.clone() };
        let name = member.name.clone();
        let other_node = http.as_deref().and_then(|http| client.other_node(http).ok());
        let own_cluster = (cluster.cluster.clone(), cluster.identity.clone());
        requests.spawn(async move {
            let report = status_of(other_node, &name, own_cluster).await;
            let silent = report.as_ref().err().map(ToString::to_string);
            (index, NodeSurvey { name, http, silent, report: report.ok() })
        });
    }
    let mut nodes = requests.join_all().await;
    nodes.sort_by_key(|(index, _)| *index);
    Ok(Survey { cluster, nodes: nodes.into_iter().map(|(_, node)| node).collect() })
}

/// Fetches the node's status. Rejects a node from another cluster, which may have the same address and name
/// as a member.
async fn status_of(
    node: Option<Client>,
    member: &str,
    (name, identity): (String, Option<String>),
) -> Result<Report> {
    let mut node = node.context("it has not announced a usable HTTP address")?;
    node.response_timeout = STATUS_TIMEOUT;
    let theirs = node.cluster().await?;
    if theirs.cluster != name || identity.zip(theirs.identity).is_some_and(|(ours, theirs)| ours != theirs) {
        bail!("its address points to another cluster, named {}", theirs.cluster);
    }
    let report: Report = node.get("/cartwheel/status").await?;
    // The address may point to the wrong node. For example, 127.0.0.1 is a different node on every machine.
    ensure!(report.about.node == member, "its address points to {}", report.about.node);
    Ok(report)
}

/// Returns the nodes that may hold data.
pub async fn members(client: &Client) -> Result<Vec<NodeSurvey>> {
    let mut client = client.clone();
    client.response_timeout = STATUS_TIMEOUT;
    let Survey { cluster, mut nodes } = survey(&client).await?;
    nodes.retain(|node| {
        cluster.members.iter().any(|member| member.name == node.name && member.status != "joining")
    });
    Ok(nodes)
}

/// Returns the members that have joined and have not yet left.
pub fn active_members(cluster: &ClusterReport) -> impl Iterator<Item = &MemberReport> {
    cluster.members.iter().filter(|member| ["member", "leaving"].contains(&member.status.as_str()))
}
