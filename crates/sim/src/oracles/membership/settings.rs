//! The `SettingsHold` invariant: an acknowledged change of users or properties is in force.
//!
//! The model has one register for each field: each property of a bucket or type, and the existence and each byte of
//! a metadata entry. A node may show a value only if some change wrote it, and no acknowledged change of that field
//! began after that one was acknowledged. All fields are checked at each acknowledgement, on every member that the
//! answer says it has reached and on a majority of the disks, and at the end.

mod fields;

use std::collections::BTreeMap;
use std::sync::Arc;

use cartwheel_check::{Skip, ViolationKind};
use cartwheel_core::id::{CallId, NodeId};
use cartwheel_core::membership::{Cluster, PlanError};
use cartwheel_core::ring::Ring;
use cartwheel_core::{AdminOp, Input, Output};

use self::fields::{Field, Value};
use crate::oracles::Findings;
use crate::oracles::facts::{Scene, Subscriber};
use crate::oracles::findings::found;
use crate::scenario::invariant::Invariant;
use crate::util::words::{join, seconds};
use crate::world::disk::Disk;

#[derive(Debug, Default)]
pub struct SettingsOracle {
    changes: Vec<Change>,
    in_flight: BTreeMap<(NodeId, CallId), usize>,
    /// The values that were asked for, each with the index of its change.
    writes: BTreeMap<Field, Vec<(usize, Value)>>,
    state_lost_ns: Option<u64>,
    /// The acknowledged states that faults have left on too few disks.
    lost: Vec<Arc<Cluster>>,
}

#[derive(Debug)]
struct Change {
    began_ns: u64,
    /// The members at that time. It may get its majority before another joins.
    members: Vec<NodeId>,
    /// Whether it needs no majority. Other changes may not know of it, so it is binding only at the end.
    is_forced: bool,
    outcome: Outcome,
}

#[derive(Debug)]
enum Outcome {
    /// The change may take effect at any time, or never.
    Unknown,
    Refused,
    /// `state` is what the node had when it answered.
    Acknowledged {
        at_ns: u64,
        state: Arc<Cluster>,
    },
}

impl Change {
    fn acknowledged_ns(&self) -> Option<u64> {
        match self.outcome {
            Outcome::Acknowledged { at_ns, .. } => Some(at_ns),
            Outcome::Unknown | Outcome::Refused => None,
        }
    }
}

impl Subscriber for SettingsOracle {
    fn received(&mut self, Scene { snapshot, .. }: Scene<'_>, node: NodeId, input: &Input) {
        let Input::Admin(request) = input else { return };
        let Some(status) = snapshot.status(node).filter(|_| request.op.changes_settings()) else {
            return;
        };

        let index = self.changes.len();
        self.in_flight.insert((node, request.call), index);
        self.changes.push(Change {
            began_ns: snapshot.at_ns,
            members: status.cluster().active().collect(),
            is_forced: matches!(request.op, AdminOp::SetMetadata { base: None, .. }),
            outcome: Outcome::Unknown,
        });
        for (field, value) in fields::written_by(&request.op, status.cluster()) {
            self.writes.entry(field).or_default().push((index, value));
        }
    }

    fn emitted(
        &mut self,
        Scene {
            snapshot, findings, ..
        }: Scene<'_>,
        node: NodeId,
        output: &Output,
    ) {
        let Output::AdminReply(reply) = output else { return };
        let Some(index) = self.in_flight.remove(&(node, reply.call)) else {
            return;
        };
        let Some(status) = snapshot.status(node) else {
            return;
        };

        // A majority on stale disks starts a second history, which the first may replace.
        let has_rival = self.lost.iter().any(|lost| {
            let is_on_disk = |disk: &Disk| {
                disk.cluster
                    .as_ref()
                    .is_some_and(|saved| saved.has_settings_of(lost))
            };
            !status.cluster().has_settings_of(lost) && snapshot.disks().any(is_on_disk)
        });

        let change = &mut self.changes[index];
        change.outcome = match &reply.result {
            Ok(_) if has_rival => {
                findings.skip(Skip::DataLost);
                return;
            }
            Ok(_) => Outcome::Acknowledged {
                at_ns: snapshot.at_ns,
                state: Arc::new(status.cluster().clone()),
            },
            Err(PlanError::Unconfirmed | PlanError::Overwritten | PlanError::NotKept) => Outcome::Unknown,
            Err(_) => Outcome::Refused,
        };
        if reply.result.is_err() || change.is_forced {
            return;
        }

        findings.count(Invariant::SettingsHold, 1);
        let began_ns = change.began_ns;
        let is_binding = |other: usize, change: &Change| {
            !change.is_forced && (other == index || change.acknowledged_ns() < Some(began_ns))
        };
        let mut unsaved = Vec::new();
        for member in status.cluster().active() {
            let process = snapshot.process(member);
            if !reply.unreached.contains(&member)
                && process.started_ns <= began_ns
                && let Some(status) = process.status().filter(|status| status.serves())
                && let Some(mistake) = self.find_mistake(status.cluster(), is_binding)
            {
                report(
                    snapshot.at_ns,
                    member,
                    &format!("{member} had {mistake}"),
                    findings,
                );
            }

            let saved = process.disk.cluster.as_ref();
            if saved.is_none_or(|saved| self.find_mistake(saved, is_binding).is_some()) {
                unsaved.push(member);
            }
        }

        let lacks_majority = |members: &[NodeId]| {
            2 * members.iter().filter(|member| unsaved.contains(member)).count() >= members.len()
        };
        let members = Vec::from_iter(status.cluster().active());
        if lacks_majority(&members)
            && lacks_majority(&self.changes[index].members)
            && self.state_lost_ns < Some(began_ns)
        {
            let what = format!(
                "{node} acknowledged a change that the disks of {} lacked",
                join(&unsaved, ", ")
            );
            report(snapshot.at_ns, node, &what, findings);
        }
    }

    /// Stops relying on the changes that a fault has left on too few disks.
    fn cluster_state_lost(
        &mut self,
        Scene {
            snapshot, findings, ..
        }: Scene<'_>,
    ) {
        self.state_lost_ns = Some(snapshot.at_ns);
        for change in &mut self.changes {
            let Outcome::Acknowledged { state, .. } = &change.outcome else {
                continue;
            };

            let has_it = |node: &NodeId| {
                let process = snapshot.process(*node);
                let saved = process.disk.cluster.as_ref();
                process.exists && saved.is_some_and(|saved| saved.has_settings_of(state))
            };
            if 2 * state.active().filter(has_it).count() <= state.active().count() {
                self.lost.push(Arc::clone(state));
                change.outcome = Outcome::Unknown;
                findings.skip(Skip::DataLost);
            }
        }
    }

    fn ended(
        &mut self,
        Scene {
            snapshot, findings, ..
        }: Scene<'_>,
        _: &Ring,
    ) {
        // A run that did not settle is reported elsewhere.
        if let Some(status) = snapshot.statuses().find(|status| status.serves())
            && let Some(mistake) = self.find_mistake(status.cluster(), |_, _| true)
        {
            let node = status.node();
            report(snapshot.at_ns, node, &format!("{node} had {mistake}"), findings);
        }
    }
}

impl SettingsOracle {
    /// Describes a field whose value in `cluster` the changes for which `is_binding` holds rule out.
    fn find_mistake(&self, cluster: &Cluster, is_binding: impl Fn(usize, &Change) -> bool) -> Option<String> {
        for (field, writes) in &self.writes {
            let changes = || {
                writes
                    .iter()
                    .map(|(index, value)| (*index, &self.changes[*index], value))
            };
            let binding = changes().filter(|(index, change, _)| {
                change.acknowledged_ns().is_some() && is_binding(*index, change)
            });
            let last = binding.map(|(_, change, value)| (change.began_ns, value)).max();

            let shown = field.value_in(cluster);
            let may_be_last = |change: &Change| match change.outcome {
                Outcome::Unknown => true,
                Outcome::Refused => false,
                Outcome::Acknowledged { at_ns, .. } => {
                    change.is_forced || last.is_none_or(|(began_ns, _)| began_ns <= at_ns)
                }
            };
            let is_initial = last.is_none() && shown.is_none();
            if is_initial || changes().any(|(_, change, value)| *value == shown && may_be_last(change)) {
                continue;
            }

            let text = |value: &Value| value.clone().unwrap_or_else(|| "nothing".into());
            let reason = match last {
                Some((began_ns, value)) => {
                    format!(
                        "a change to {} that began at {} was acknowledged",
                        text(value),
                        seconds(began_ns)
                    )
                }
                None => "all such changes were refused".into(),
            };
            return Some(format!("{} as {field}, although {reason}", text(&shown)));
        }
        None
    }
}

fn report(at_ns: u64, node: NodeId, what: &str, findings: &mut Findings) {
    let facts = found(ViolationKind::Other, node, at_ns);
    findings.add(Invariant::SettingsHold, facts, || {
        format!("at {}, {what}", seconds(at_ns))
    });
}
