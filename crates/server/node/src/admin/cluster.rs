//! The cluster part of the admin API: the changes that operators request, and the plans and errors that
//! result. The report on the current state is in `status`. This module has no side effects.

mod states;
mod status;

use std::collections::BTreeMap;
use std::hash::Hash;

use cartwheel_core::canonical::CanonicalBytes;
use cartwheel_core::id::NodeId;
use cartwheel_core::membership::{Change, Cluster, Departure, Plan, PlanError, Share};
use cartwheel_wire::limits::NAME_BYTES_MAX;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

pub use self::states::{Liveness, MemberState, RingPhase};
pub(crate) use self::status::lost_partitions;
pub use self::status::{ClusterReport, MemberReport, RingReport, TransferReport};
use crate::admin::capacity::SpaceReport;
use crate::admin::error::{AdminError, AdminErrorKind};

/// A change to one node's membership, as an operator requests it and as reports list it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChangeReport {
    pub node: String,
    pub change: ChangeKind,
    /// The weight that `join` or `set` assigns. Defaults to 1 for `join`, and to the current weight for
    /// `set`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub weight: Option<u16>,
    /// The zone that `join` or `set` assigns. Defaults to no zone for `join`, and to the current zone for
    /// `set`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
    /// The name of the replacement node in a `replace`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub with: Option<String>,
    /// Whether the replaced member is dead, in which case its replacement fetches the data from the other
    /// homes.
    #[serde(default)]
    pub dead: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ChangeKind {
    /// A joining node becomes a member.
    Join,
    /// A member's weight or zone changes.
    Set,
    /// A member hands off its data and leaves.
    Leave,
    /// A joining node takes over a member's partitions.
    Replace,
    /// A dead member is removed permanently.
    Remove,
}

/// The effect of a planned or completed commit.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlanReport {
    pub plan: String,
    pub changes: Vec<ChangeReport>,
    pub moves: Vec<MoveReport>,
    pub balance: Vec<BalanceReport>,
    /// The number of partition replicas that new homes have to fetch. Each partition has N homes, including
    /// its owner.
    pub copies: usize,
    /// The number of partitions whose homes, or whose complete copies, are all declared dead.
    pub abandoned: usize,
    /// The value of N after the commit, if the commit raises it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub n: Option<u8>,
    /// Whether these changes restart the ring change in progress.
    pub restarts: bool,
    /// The space that the change needs on each node.
    pub space: Vec<SpaceReport>,
}

/// A partition whose owner changes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveReport {
    pub partition: u32,
    pub from: String,
    pub to: String,
}

/// The number of partitions that a node owns, before and after a plan.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BalanceReport {
    pub node: String,
    pub before: u32,
    pub after: u32,
    /// The number of partition replicas that the node has to fetch.
    pub fetches: usize,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CommitRequest {
    /// The [`PlanReport::plan`] that the operator reviewed. The node commits exactly this plan or nothing. If
    /// `None`, it commits whatever is staged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<String>,
    /// Whether to commit even if the change may lose data or split the cluster, must wait for an unreachable
    /// node, or will not fit.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RaiseRequest {
    pub n: u8,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CancelRequest {
    /// Joining nodes to remove without handing off their data.
    #[serde(default)]
    pub dead: Vec<String>,
    /// Whether to remove them even if they are running, or no majority of the members answers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}

/// The request to accept a loss of data, and its response.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct AcceptedLoss {
    /// The lost partitions. A request accepts exactly these or nothing, or with `None` whichever are lost.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partitions: Option<Vec<u32>>,
}

/// The response to a forced start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ForcedStart {
    pub node: String,
    /// The members that the node no longer waits for.
    pub without: Vec<String>,
    /// Whether its data is known to be an old copy.
    pub is_stale: bool,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AdminAnswer {
    pub staged: Vec<ChangeReport>,
    /// The effect of the staged changes, or of the changes that were committed.
    pub plan: Option<PlanReport>,
    /// Why the staged changes cannot be committed right now.
    pub problem: Option<AdminError>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub staged_n: Option<u8>,
    /// The members that have not confirmed a change of settings.
    #[serde(skip)]
    pub(crate) unreached: Vec<String>,
}

/// The response to a change of users or bucket types.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Applied {
    /// The members that have not confirmed the change. They get it when they reach one that has.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unreached: Vec<String>,
}

/// Looks up the names of nodes. A node whose name is unknown is shown by its ID.
#[derive(Clone, Copy)]
pub(crate) struct Names<'a>(pub &'a Cluster);

impl Names<'_> {
    pub fn of(self, node: NodeId) -> String {
        match self.0.members.get(&node).map(|member| &member.contact.value.name) {
            Some(name) if !name.is_empty() => name.clone(),
            _ => node.to_string(),
        }
    }

    pub fn all(self, nodes: &[NodeId]) -> Vec<String> {
        nodes.iter().map(|node| self.of(*node)).collect()
    }

    fn list(self) -> String {
        let mut names: Vec<String> = self.0.members.keys().map(|node| self.of(*node)).collect();
        names.sort();
        names.join(" ")
    }
}

fn changes(cluster: &Cluster, changes: &BTreeMap<NodeId, Change>) -> Vec<ChangeReport> {
    changes
        .iter()
        .map(|(node, change)| ChangeReport::of(Names(cluster), *node, change))
        .collect()
}

impl ChangeReport {
    pub fn new(node: String, change: ChangeKind) -> Self {
        Self {
            node,
            change,
            weight: None,
            zone: None,
            with: None,
            dead: false,
        }
    }

    fn of(names: Names<'_>, node: NodeId, change: &Change) -> Self {
        let (kind, share) = match change {
            Change::Join(share) => (ChangeKind::Join, Some(share)),
            Change::Reshare(share) => (ChangeKind::Set, Some(share)),
            Change::Leave => (ChangeKind::Leave, None),
            Change::Remove => (ChangeKind::Remove, None),
            Change::Replace { .. } => (ChangeKind::Replace, None),
        };

        let mut report = Self::new(names.of(node), kind);
        if let Some(share) = share {
            report.weight = Some(share.weight);
            report.zone = Some(share.zone.clone());
        }
        if let Change::Replace { with, departure } = change {
            report.with = Some(names.of(*with));
            report.dead = *departure == Departure::Dead;
        }
        report
    }

    /// Validates an operator's request, and converts it for the core.
    pub(crate) fn to_change(&self, cluster: &Cluster) -> Result<(NodeId, Change), AdminError> {
        self.check_fields()?;

        let node = cluster.member_id(&self.node);
        let change = match self.change {
            ChangeKind::Join => Change::Join(self.share(Share::default())),
            ChangeKind::Set if self.weight.is_none() && self.zone.is_none() => {
                return Err(AdminError::invalid("set: a weight or a zone is required"));
            }
            ChangeKind::Set => {
                // If a change to this member's share is already staged, start from its values.
                let present = match cluster.staged.value.get(&node) {
                    Some(Change::Reshare(share)) => Some(share),
                    _ => cluster.members.get(&node).map(|member| &member.share.value),
                };
                Change::Reshare(self.share(present.cloned().unwrap_or_default()))
            }
            ChangeKind::Leave => Change::Leave,
            ChangeKind::Remove => Change::Remove,
            ChangeKind::Replace => {
                let with = self.with.as_deref().ok_or_else(|| {
                    AdminError::invalid("replace: with, the name of the new node, is required")
                })?;
                let departure = if self.dead {
                    Departure::Dead
                } else {
                    Departure::Alive
                };
                Change::Replace {
                    with: cluster.member_id(with),
                    departure,
                }
            }
        };
        Ok((node, change))
    }

    /// Rejects a field that does not apply to this kind of change, or is too long.
    pub(crate) fn check_fields(&self) -> Result<(), AdminError> {
        let has_share = matches!(self.change, ChangeKind::Join | ChangeKind::Set);
        let is_replace = self.change == ChangeKind::Replace;

        let problem = if self.weight.is_some() && !has_share {
            "weight: only valid for join and set"
        } else if self.zone.is_some() && !has_share {
            "zone: only valid for join and set"
        } else if self.with.is_some() && !is_replace {
            "with: only valid for replace"
        } else if self.dead && !is_replace {
            "dead: only valid for replace"
        } else if self.zone.as_ref().is_some_and(|zone| zone.len() > NAME_BYTES_MAX) {
            "zone: the limit is 255 bytes"
        } else {
            return Ok(());
        };
        Err(AdminError::invalid(problem))
    }

    /// Returns the requested share, taking omitted values from `present`.
    fn share(&self, present: Share) -> Share {
        Share {
            weight: self.weight.unwrap_or(present.weight),
            zone: self.zone.clone().unwrap_or(present.zone),
        }
    }

    /// Returns the node that would become a member.
    fn new_node(&self, cluster: &Cluster) -> Option<NodeId> {
        let name = match self.change {
            ChangeKind::Join => Some(self.node.as_str()),
            ChangeKind::Replace => self.with.as_deref(),
            ChangeKind::Leave | ChangeKind::Remove | ChangeKind::Set => None,
        };
        name.map(|name| cluster.member_id(name))
    }

    /// Returns the name of `node` as the operator wrote it in this request.
    fn name_of(&self, node: NodeId) -> Option<&str> {
        let names = [Some(self.node.as_str()), self.with.as_deref()];
        names
            .into_iter()
            .flatten()
            .find(|name| NodeId::from_name(name) == node)
    }
}

/// Converts a core error into an `AdminError` that refers to nodes by name. `requested` is the change that
/// the operator tried to stage.
pub(crate) fn refusal(cluster: &Cluster, error: &PlanError, requested: Option<&ChangeReport>) -> AdminError {
    let names = Names(cluster);
    let kind = match error {
        PlanError::UnknownNode(_) => AdminErrorKind::UnknownNode,
        PlanError::Status { .. } => AdminErrorKind::Status,
        PlanError::Weight | PlanError::N { .. } => AdminErrorKind::Invalid,
        PlanError::NotCopying | PlanError::Departs(_) => AdminErrorKind::NotCancellable,
        PlanError::TooFewMembers { .. } => AdminErrorKind::TooFewMembers,
        PlanError::NothingToDo => AdminErrorKind::NothingToDo,
        PlanError::Moving => AdminErrorKind::Moving,
        PlanError::Changed => AdminErrorKind::Changed,
        PlanError::Props(_) | PlanError::Type(_) | PlanError::Metadata(_) => AdminErrorKind::Invalid,
        PlanError::NotKept => AdminErrorKind::NotKept,
        PlanError::NotAMember => AdminErrorKind::NotAMember,
        PlanError::NoMajority => AdminErrorKind::NoMajority,
        PlanError::CannotSave => AdminErrorKind::Unavailable,
        PlanError::Outdated => AdminErrorKind::Overloaded,
        PlanError::Unconfirmed | PlanError::Overwritten => AdminErrorKind::Timeout,
    };

    let is_new = |node| requested.is_some_and(|requested| requested.new_node(cluster) == Some(node));
    let message = match error {
        PlanError::UnknownNode(node) => {
            let name = requested.and_then(|requested| requested.name_of(*node));
            let name = name.map_or_else(|| names.of(*node), str::to_owned);
            let advice = if is_new(*node) {
                "start it with a configuration that lists a member"
            } else {
                "name one of them"
            };
            format!(
                "{name} has not contacted this cluster; known nodes are {}; {advice}",
                names.list()
            )
        }
        PlanError::Status { node, status, needed } => {
            let advice = if status.is_gone() && is_new(*node) {
                "; restart the node, and it will ask to join again. If it was removed, first move the contents \
                 of its data directory elsewhere: they may have the last copy of some writes"
            } else {
                ""
            };
            format!("{} is {status}; it must be {needed}{advice}", names.of(*node))
        }
        PlanError::Departs(node) => format!("{} {}", names.of(*node), PlanError::DEPARTS),
        PlanError::TooFewMembers { .. } => {
            format!("{error}; `join` another node too, or `replace` the member instead")
        }
        other => other.to_string(),
    };

    AdminError {
        why: Some(Box::new(error.clone())),
        ..AdminError::new(kind, message)
    }
}

impl AdminAnswer {
    pub(crate) fn of(cluster: &Cluster, plan: Option<&Plan>, problem: Option<AdminError>) -> Self {
        Self {
            staged: changes(cluster, &cluster.staged.value),
            plan: plan.map(|plan| PlanReport::of(cluster, plan)),
            problem,
            staged_n: cluster.staged_n(),
            unreached: Vec::new(),
        }
    }
}

impl From<AdminAnswer> for Applied {
    fn from(AdminAnswer { unreached, .. }: AdminAnswer) -> Self {
        Self { unreached }
    }
}

impl PlanReport {
    pub(crate) fn of(cluster: &Cluster, plan: &Plan) -> Self {
        let names = Names(cluster);

        let mut fetches: BTreeMap<NodeId, usize> = BTreeMap::new();
        for (_, nodes) in cluster.fetches(&plan.ring) {
            for node in nodes {
                *fetches.entry(node).or_default() += 1;
            }
        }

        let moves = plan.moves();
        let mut balance = Vec::new();
        for share in &moves.shares {
            let fetches = fetches.get(&share.node).copied().unwrap_or(0);
            balance.push(BalanceReport {
                node: names.of(share.node),
                before: share.before,
                after: share.after,
                fetches,
            });
        }
        balance.sort_by(|a, b| a.node.cmp(&b.node));

        let moves = moves.moves.iter().map(|moved| MoveReport {
            partition: moved.partition.0,
            from: names.of(moved.from),
            to: names.of(moved.to),
        });
        Self {
            plan: fingerprint(plan),
            changes: changes(cluster, &plan.changes),
            moves: moves.collect(),
            balance,
            copies: fetches.values().sum(),
            abandoned: cluster.abandoned_partitions(plan),
            n: plan.raised_n().map(|[_, after]| after),
            // This report is also built after a commit. The ring change in progress is then the one that
            // this plan started, which does not count as a restart.
            restarts: cluster.is_restarted_by(&plan.changes)
                && plan.ring.next_homes() != cluster.ring.next_homes(),
            space: SpaceReport::unmeasured(cluster, plan),
        }
    }
}

/// Returns a hash of the plan that is the same on every node.
pub(crate) fn fingerprint(plan: &Plan) -> String {
    let mut bytes = CanonicalBytes::default();
    plan.hash(&mut bytes);
    format!("{:016x}", xxh3_64(bytes.as_slice()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use cartwheel_core::ring::Ring;
    use cartwheel_driver::peers::addresses::Addresses;

    fn cluster() -> Cluster {
        let members: Vec<NodeId> = ["n1", "n2", "n3", "n4"].map(NodeId::from_name).into();
        let mut cluster = Cluster::founded(
            &members,
            Ring::new(&members, 8, 3).expect("a ring"),
            3,
            &BTreeMap::new(),
        );
        for name in ["n1", "n2", "n3", "n4"] {
            let local: std::net::SocketAddr = ([127, 0, 0, 1], 1).into();
            let addresses = Addresses {
                peer: local.into(),
                http: None,
                https: None,
            };
            cluster.set_contact(NodeId::from_name(name), &addresses.contact(name));
        }
        cluster
    }

    fn change(json: &str) -> Result<(NodeId, Change), AdminError> {
        let invalid = |error: serde_json::Error| AdminError::invalid(error.to_string());
        serde_json::from_str::<ChangeReport>(json)
            .map_err(invalid)?
            .to_change(&cluster())
    }

    #[test]
    fn operator_requests_convert_to_core_changes() {
        let n2 = NodeId::from_name("n2");
        let with = NodeId::from_name("n9");
        let share = |weight, zone: &str| Share {
            weight,
            zone: zone.to_owned(),
        };
        for (json, expected) in [
            (r#"{"node":"n2","change":"join"}"#, Change::Join(share(1, ""))),
            (
                r#"{"node":"n2","change":"join","weight":2,"zone":"east"}"#,
                Change::Join(share(2, "east")),
            ),
            (
                r#"{"node":"n2","change":"set","zone":"east"}"#,
                Change::Reshare(share(1, "east")),
            ),
            (r#"{"node":"n2","change":"leave"}"#, Change::Leave),
            (r#"{"node":"n2","change":"remove"}"#, Change::Remove),
            (
                r#"{"node":"n2","change":"replace","with":"n9","dead":true}"#,
                Change::Replace {
                    with,
                    departure: Departure::Dead,
                },
            ),
        ] {
            assert_eq!(change(json), Ok((n2, expected)), "{json}");
        }
        for (json, why) in [
            (r#"{"node":"n2","change":"explode"}"#, "unknown variant `explode`"),
            (
                r#"{"node":"n2","change":"leave","now":true}"#,
                "unknown field `now`",
            ),
            (
                r#"{"node":"n2","change":"leave","weight":2}"#,
                "weight: only valid for join and set",
            ),
            (
                r#"{"node":"n2","change":"set"}"#,
                "set: a weight or a zone is required",
            ),
            (
                r#"{"node":"n2","change":"replace"}"#,
                "replace: with, the name of the new node, is required",
            ),
        ] {
            let refused = change(json).expect_err(json).message;
            assert!(refused.contains(why), "{refused:?} should say {why:?}");
        }
    }

    #[test]
    fn the_advice_to_start_an_unknown_node_is_only_for_one_that_joins() {
        let error = PlanError::UnknownNode(NodeId::from_name("n9"));
        for (json, advice) in [
            (r#"{"node":"n9","change":"join"}"#, "lists a member"),
            (
                r#"{"node":"n2","change":"replace","with":"n9"}"#,
                "lists a member",
            ),
            (
                r#"{"node":"n9","change":"replace","with":"n2"}"#,
                "name one of them",
            ),
            (r#"{"node":"n9","change":"leave"}"#, "name one of them"),
        ] {
            let report: ChangeReport = serde_json::from_str(json).expect("a change");
            let message = refusal(&cluster(), &error, Some(&report)).message;
            assert!(
                message.starts_with("n9 ") && message.ends_with(advice),
                "{json}: {message}"
            );
        }
    }

    #[test]
    fn a_staged_share_keeps_the_values_that_a_second_request_does_not_set() {
        let mut cluster = cluster();
        let n2 = NodeId::from_name("n2");
        for json in [
            r#"{"node":"n2","change":"set","zone":"east"}"#,
            r#"{"node":"n2","change":"set","weight":3}"#,
        ] {
            let report: ChangeReport = serde_json::from_str(json).expect("a change");
            let (node, change) = report.to_change(&cluster).expect("the request is valid");
            cluster.stage(n2, node, change).expect("staged");
        }
        assert_eq!(
            cluster.staged.value[&n2],
            Change::Reshare(Share {
                weight: 3,
                zone: "east".to_owned()
            })
        );
    }

    #[test]
    fn the_id_of_a_plan_depends_on_its_content() {
        let mut cluster = cluster();
        let n2 = NodeId::from_name("n2");
        cluster.stage(n2, n2, Change::Leave).expect("staged");
        let leave = PlanReport::of(&cluster, &cluster.plan().expect("a plan"));
        assert_eq!(leave, PlanReport::of(&cluster, &cluster.plan().expect("a plan")));
        assert_eq!(leave.balance[1].after, 0);
        assert!(
            leave.copies >= leave.moves.len(),
            "each new owner fetches at least what it owns"
        );
        cluster.stage(n2, n2, Change::Remove).expect("staged");
        assert_ne!(
            leave.plan,
            PlanReport::of(&cluster, &cluster.plan().expect("a plan")).plan
        );
    }
}
