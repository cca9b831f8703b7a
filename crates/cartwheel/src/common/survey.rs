//! Collection of status reports from all members of a cluster.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail, ensure};
use cartwheel_node::{ClusterReport, MemberReport, MemberState, Report};
use http::StatusCode;
use serde::Serialize;
use tokio::task::JoinSet;

use super::client::{Client, Introduction, Route, Unidentified};

/// Short, so that a hung member does not hold up the command.
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Serialize)]
pub struct Survey {
    pub cluster: ClusterReport,
    pub nodes: Vec<NodeSurvey>,
    /// The number of `--node` addresses that responded with 503 instead of naming their node, as happens
    /// while a node opens its store. Addresses that a member announces do not count.
    #[serde(skip)]
    pub unidentified: usize,
}

impl Survey {
    pub fn member(&self, name: &str) -> Option<&MemberReport> {
        self.cluster.members.iter().find(|member| member.name == name)
    }

    /// Returns how many exchanges the nodes still need to check the copies of keys with an earlier `n_val`.
    pub fn n_val_exchanges(&self) -> usize {
        let reports = self.nodes.iter().filter_map(|node| node.report.as_ref());
        reports.map(|report| report.n_val_exchanges).sum()
    }
}

#[derive(Serialize)]
pub struct NodeSurvey {
    pub name: String,
    /// The address that the member announces. It may have been reached at another.
    pub http: Option<String>,
    /// Why there is no report.
    pub silent: Option<String>,
    pub report: Option<Report>,
    #[serde(skip)]
    route: Arc<Route>,
}

impl NodeSurvey {
    /// Returns a client for this member with the credentials of `client`, or the reason why it is silent.
    pub fn client(&self, client: &Client) -> Result<Client> {
        if let Some(why) = &self.silent {
            bail!("{why}");
        }
        Ok(client.for_member(&self.route))
    }
}

/// Asks every node that has not left or been removed for its status, concurrently.
pub async fn survey(client: &Client) -> Result<Survey> {
    let cluster = client.cluster().await?;
    let mut client = client.clone();
    client.response_timeout = STATUS_TIMEOUT;
    let mut given = GivenAddresses::probe(&client).await;

    let present = cluster.members.iter().filter(|member| !member.status.is_gone());
    let mut requests = Vec::new();
    for member in present {
        let name = member.name.clone();
        let http = if client.uses_tls {
            member.https.clone()
        } else {
            member.http.clone()
        };
        let announced = http.as_deref().and_then(|http| client.other_node(http).ok());
        if let Some(announced) = &announced {
            given.forget_failure_of(announced);
        }

        let route = Arc::new(Route::new(&name, &cluster, given.addresses_of(&name, announced)));
        let node = client.for_member(&route);
        requests.push(async move {
            let report = status_of(&node, &name).await;
            let silent = report.as_ref().err().map(ToString::to_string);
            NodeSurvey {
                name,
                http,
                silent,
                report: report.ok(),
                route,
            }
        });
    }

    let mut nodes = join_in_order(requests).await;
    for node in &mut nodes {
        given.explain_silence(node);
    }
    Ok(Survey {
        cluster,
        nodes,
        unidentified: given.unavailable.len(),
    })
}

async fn status_of(node: &Client, member: &str) -> Result<Report> {
    let report: Report = node.get("/cartwheel/status").await?;
    ensure!(
        report.about.node == member,
        "its address points to {}",
        report.about.node
    );
    Ok(report)
}

/// The results of asking each `--node` address which node is behind it.
#[derive(Default)]
struct GivenAddresses {
    identified: Vec<(Client, Introduction)>,
    unavailable: Vec<Client>,
    /// The addresses at which no node said who it is, with the reasons.
    failed: Vec<(Client, String)>,
}

impl GivenAddresses {
    async fn probe(client: &Client) -> Self {
        let probes = client
            .given()
            .map(|node| async move { (node.identify().await, node) });

        let mut given = Self::default();
        for (result, node) in join_in_order(probes).await {
            match result {
                Ok((_, found)) => given.identified.push((node, found)),
                Err(Unidentified::Silent(why)) => given.failed.push((node, why)),
                Err(Unidentified::Refused { status, why }) => {
                    if status == StatusCode::SERVICE_UNAVAILABLE {
                        given.unavailable.push(node.clone());
                    }
                    given.failed.push((node, why));
                }
            }
        }
        given
    }

    /// Returns the addresses to try for `member`, best first.
    fn addresses_of(&self, member: &str, announced: Option<Client>) -> Vec<Client> {
        let mut preferred = Vec::new();
        let mut last_resort = Vec::new();
        for (node, found) in &self.identified {
            let is_announced = announced
                .as_ref()
                .is_some_and(|announced| announced.has_address_of(node));
            if found.cluster.node != member || is_announced {
                continue;
            }

            // Without an ID, an HTTP proxy could pass a request to another member unnoticed.
            if found.id.is_some() {
                preferred.push(node.clone());
            } else {
                last_resort.push(node.clone());
            }
        }
        preferred
            .into_iter()
            .chain(announced)
            .chain(last_resort)
            .collect()
    }

    /// Forgets that an `announced` address has failed, because the member's own survey will show that.
    fn forget_failure_of(&mut self, announced: &Client) {
        self.unavailable.retain(|node| !node.has_address_of(announced));
        self.failed.retain(|(node, _)| !node.has_address_of(announced));
    }

    /// Adds the failures of given addresses to the reason why `node` is silent, since one may be its own.
    fn explain_silence(&self, node: &mut NodeSurvey) {
        let Some(silent) = &mut node.silent else { return };
        for (_, why) in &self.failed {
            *silent += &format!(" (also tried {why})");
        }
    }
}

/// Runs `tasks` concurrently, and returns their results in the same order.
pub async fn join_in_order<T: Send + 'static>(
    tasks: impl IntoIterator<Item = impl Future<Output = T> + Send + 'static>,
) -> Vec<T> {
    let mut running = JoinSet::new();
    for (index, task) in tasks.into_iter().enumerate() {
        running.spawn(async move { (index, task.await) });
    }

    let mut results = running.join_all().await;
    results.sort_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, result)| result).collect()
}

/// Returns the nodes that may hold data.
pub async fn members(client: &Client) -> Result<Vec<NodeSurvey>> {
    let mut client = client.clone();
    client.response_timeout = STATUS_TIMEOUT;
    let Survey {
        cluster, mut nodes, ..
    } = survey(&client).await?;

    nodes.retain(|node| {
        cluster
            .members
            .iter()
            .any(|member| member.name == node.name && member.status != MemberState::Joining)
    });
    Ok(nodes)
}

/// Returns the members that have joined and have not yet left.
pub fn active_members(cluster: &ClusterReport) -> impl Iterator<Item = &MemberReport> {
    cluster.members.iter().filter(|member| member.status.is_active())
}
