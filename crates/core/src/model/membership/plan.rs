//! Membership changes. Operators stage them one by one, review them as a plan, and commit them together. This
//! module has no side effects.
//!
//! No data moves before the commit, so two joins and a leave move data only once. Gossip spreads the staged
//! changes, so operators can review and commit the plan on any node.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::fmt;

use super::cluster::Cluster;
use super::member::{MemberStatus, Share};
use super::metadata::MetadataError;
use crate::model::bucket::{PropsError, TypeError};
use crate::model::flaw::Flaw;
use crate::model::id::NodeId;
use crate::model::ring::{Moves, Phase, Ring};

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Change {
    /// A node that has announced itself becomes a member.
    Join(Share),
    /// A member gets a different weight or zone.
    Reshare(Share),
    /// A member moves its partitions to other members, and leaves.
    Leave,
    /// A new node takes over exactly the partitions of a member.
    Replace { with: NodeId, departure: Departure },
    /// A member is dead. The cluster does not wait for it, and it never returns.
    Remove,
}

impl Change {
    /// Returns whether this change declares a member dead. It cannot wait for an ownership change in
    /// progress, because that may be waiting for the dead member.
    pub fn is_forced(&self) -> bool {
        matches!(
            self,
            Self::Remove
                | Self::Replace {
                    departure: Departure::Dead,
                    ..
                }
        )
    }

    fn adds_member(&self) -> bool {
        matches!(self, Self::Join(_) | Self::Replace { .. })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Departure {
    /// The member is running, and hands off its data.
    Alive,
    /// The member is dead. The new node fetches the data from the other homes.
    Dead,
}

/// The effect that committing the staged changes would have.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Plan {
    /// The changes that the commit applies, by node.
    pub changes: BTreeMap<NodeId, Change>,
    /// The owner of each partition before the commit.
    pub before: Vec<NodeId>,
    /// The owner of each partition after the commit.
    pub after: Vec<NodeId>,
    /// The ring change from the homes before the commit to those after it. Its epoch has no meaning.
    pub ring: Ring,
}

/// Why an operator's request failed. Nothing was changed, except in the case of [`NotKept`](Self::NotKept).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum PlanError {
    /// No node with this ID has announced itself.
    UnknownNode(NodeId),
    /// The status of the node does not allow this change.
    Status {
        node: NodeId,
        status: MemberStatus,
        needed: &'static str,
    },
    /// The weight is zero.
    Weight,
    /// Too few members would remain to keep N copies.
    TooFewMembers { left: usize, n: u8 },
    /// No changes are staged, and the owners already match the shares of the members.
    NothingToDo,
    /// An ownership change is in progress. Until it finishes, only dead members can be removed or replaced.
    /// While it is copying data, nodes can also be added.
    Moving,
    /// The staged changes differ from the plan that the operator has reviewed.
    Changed,
    /// A bucket's properties were not set.
    Props(PropsError),
    /// The change was made, but this node could not save it. If the node stops before other nodes have heard
    /// of the change, the change is lost.
    NotKept,
    /// This node is not a member, or does not have the cluster state yet.
    NotAMember,
    /// A bucket type was not created, activated or changed.
    Type(TypeError),
    /// The drivers' metadata was not changed.
    Metadata(MetadataError),
    /// N can only be raised, and only up to `n_max`.
    N { asked: u8, now: u8, n_max: u8 },
    /// Only a change whose new homes are still fetching their data can be cancelled.
    NotCopying,
    /// The change cannot be cancelled, because this home is gone.
    Departs(NodeId),
    /// Too few members have agreed in time to change a setting. Nothing was changed.
    NoMajority,
    /// This node cannot save its cluster state. Nothing was changed.
    CannotSave,
    /// The setting was changed, but too few members have confirmed that. The change may or may not last.
    Unconfirmed,
    /// The change of the metadata is based on an outdated version. Nothing was changed.
    Outdated,
    /// A concurrent change has replaced some of the metadata, and may or may not have built on this one.
    Overwritten,
}

impl Cluster {
    /// Stages a change of `node`, replacing any that was staged earlier.
    pub fn stage(&mut self, by: NodeId, node: NodeId, change: Change) -> Result<(), PlanError> {
        self.check(node, &change)?;
        let mut changes = self.staged.value.clone();
        changes.insert(node, change);
        check_replacements(&changes)?;
        self.staged.set(by, changes);
        self.set_pending(node, true);
        Ok(())
    }

    /// Discards all staged changes.
    pub fn clear(&mut self, by: NodeId) {
        self.unstage(by, &self.staged.value.clone());
        self.unstage_n(by);
    }

    pub fn plan(&self) -> Result<Plan, PlanError> {
        let (_, plan) = self.apply_staged(None)?;
        Ok(plan)
    }

    /// Commits the staged changes, which starts an ownership change in a new epoch of the ring. Changes that
    /// have to wait for one in progress stay staged.
    ///
    /// `shown` is the plan that the operator has reviewed, if any. If it differs from the current plan,
    /// nothing is committed. `flaw` can enable a planted bug.
    pub fn commit(
        &mut self,
        by: NodeId,
        shown: Option<&Plan>,
        flaw: Option<Flaw>,
    ) -> Result<Plan, PlanError> {
        let (mut changed, plan) = self.apply_staged(flaw)?;
        if shown.is_some_and(|shown| *shown != plan) {
            return Err(PlanError::Changed);
        }

        changed.unstage(by, &plan.changes);
        if changed.staged_n().is_none() {
            changed.unstage_n(by);
        }

        *self = changed;
        Ok(plan)
    }

    pub(super) fn check(&self, node: NodeId, change: &Change) -> Result<(), PlanError> {
        match change {
            Change::Join(share) => {
                self.check_new_node(node)?;
                check_share(share)
            }
            Change::Reshare(share) => {
                self.check_status(node, |status| status == MemberStatus::Member, "a member")?;
                check_share(share)
            }
            Change::Leave => self.check_status(node, |status| status == MemberStatus::Member, "a member"),
            Change::Remove => self.check_status(node, |status| !status.is_gone(), "there still"),
            Change::Replace { with, .. } => {
                self.check_status(node, MemberStatus::is_active, "a member, or leaving")?;
                self.check_new_node(*with)
            }
        }
    }

    fn check_new_node(&self, node: NodeId) -> Result<(), PlanError> {
        self.check_status(node, |status| status == MemberStatus::Joining, "joining")
    }

    fn check_status(
        &self,
        node: NodeId,
        fits: impl Fn(MemberStatus) -> bool,
        needed: &'static str,
    ) -> Result<(), PlanError> {
        match self.status(node) {
            None => Err(PlanError::UnknownNode(node)),
            Some(status) if fits(status) => Ok(()),
            Some(status) => Err(PlanError::Status { node, status, needed }),
        }
    }

    /// Returns this state with the staged changes applied, and the plan of these changes.
    ///
    /// Partitions cannot start to move while another ownership change is in progress. In that case only
    /// forced changes are applied, together with joins, because too few members might remain otherwise. Only
    /// the list of members changes, and the partitions move later (see `next_ring`). They also move later if
    /// the changes [restart](Self::is_restarted_by) the one in progress.
    fn apply_staged(&self, flaw: Option<Flaw>) -> Result<(Self, Plan), PlanError> {
        let mut changes = self.staged.value.clone();
        let is_restart = self.is_restarted_by(&changes);
        let is_moving = self.ring.phase().is_some() && !is_restart;
        if is_moving {
            if !changes.values().any(Change::is_forced) {
                return Err(PlanError::Moving);
            }
            changes.retain(|_, change| change.is_forced() || matches!(change, Change::Join(_)));
        }

        let mut changed = self.with_changes(&changes)?;
        let raised = if is_moving { None } else { self.staged_n() };

        // A node that replaces another one takes over exactly its partitions. That works even if concurrent
        // leaves have left too few members for a new claim.
        let needs_claim = !are_only_replacements(&changes) || raised.is_some() || is_restart;
        if needs_claim {
            self.check_enough_members(&changed, &changes, raised)?;
        }
        if raised.is_some() {
            changed.want_n(raised);
        }

        if is_restart {
            changed.ring = self.ring.reversed();
            let ring = changed.next_ring_change();
            return Ok((changed, Plan::new(changes, ring)));
        }

        let base = self.ring.base();
        let mut homes = base.homes_of_all(self.homes_per_key());
        replace_homes(&mut homes, &changes);
        if needs_claim {
            homes = changed.claim_homes(&homes, flaw);
        }
        let ring = base.moving_to(homes.clone());
        if ring.phase().is_none() && changes.is_empty() {
            return Err(PlanError::NothingToDo);
        }

        if !is_moving {
            changed.ring = self.ring.moving_to(homes);
        }
        Ok((changed, Plan::new(changes, ring)))
    }

    fn check_enough_members(
        &self,
        changed: &Self,
        changes: &BTreeMap<NodeId, Change>,
        raised_n: Option<u8>,
    ) -> Result<(), PlanError> {
        let is_forced = changes.values().any(Change::is_forced);
        let left = changed.claimants().count();
        let n = raised_n.unwrap_or_else(|| self.n_to_keep(is_forced));
        if left < usize::from(n.max(1)) {
            return Err(PlanError::TooFewMembers { left, n });
        }
        Ok(())
    }

    /// Returns whether committing `changes` reverts the ring change in progress, so that it restarts with
    /// more members. It may be stuck because its new homes have no space, so a joining node cannot wait for
    /// it to finish.
    ///
    /// A commit that declares a member dead lets the change continue, because the new homes may have the last
    /// copies.
    pub fn is_restarted_by(&self, changes: &BTreeMap<NodeId, Change>) -> bool {
        self.ring.phase() == Some(Phase::Copying)
            && changes.values().any(Change::adds_member)
            && !changes.values().any(Change::is_forced)
    }

    /// Returns the ring change that the members start automatically when the current one has finished.
    fn next_ring_change(&self) -> Ring {
        let settled = Self {
            ring: self.ring.base(),
            ..self.clone()
        };
        let homes = settled.ring.homes_of_all(settled.homes_per_key());
        settled.ring.moving_to(settled.claim_homes(&homes, None))
    }

    /// Returns how many members must remain. A change that is waiting for a dead member must be able to
    /// finish without it, even if N then stays lower than operators want.
    fn n_to_keep(&self, is_forced: bool) -> u8 {
        if is_forced {
            self.homes_per_get()
        } else {
            self.wanted_n()
        }
    }

    fn with_changes(&self, changes: &BTreeMap<NodeId, Change>) -> Result<Self, PlanError> {
        // An earlier release may have staged these changes.
        check_replacements(changes)?;

        let mut changed = self.clone();
        for (node, change) in changes {
            self.check(*node, change)?;
            changed.apply(*node, change);
        }
        Ok(changed)
    }

    fn apply(&mut self, node: NodeId, change: &Change) {
        match change {
            Change::Join(share) => {
                self.set_share(node, share.clone());
                self.set_status(node, MemberStatus::Member);
            }
            Change::Reshare(share) => self.set_share(node, share.clone()),
            Change::Leave => self.set_status(node, MemberStatus::Leaving),
            Change::Remove => self.set_status(node, MemberStatus::Removed),
            Change::Replace { with, departure } => {
                let share = self.members.get(&node).map(|member| member.share.value.clone());
                self.set_share(*with, share.unwrap_or_default());
                self.set_status(*with, MemberStatus::Member);
                match departure {
                    Departure::Alive => self.set_status(node, MemberStatus::Leaving),
                    Departure::Dead => self.set_status(node, MemberStatus::Removed),
                }
            }
        }
    }

    fn set_share(&mut self, node: NodeId, share: Share) {
        // Do not record which node commits, so that the same commit writes the same state on every node.
        self.members
            .update(node, |member| member.share.set(NodeId(0), share));
    }

    /// Changes the status of `node`, but never back to an earlier one.
    pub(crate) fn set_status(&mut self, node: NodeId, status: MemberStatus) {
        if status == MemberStatus::Leaving {
            self.end_stay(node);
        }
        self.members
            .update(node, |member| member.status = member.status.max(status));
    }
}

/// Checks that each replacement takes over from only one node, and stays. Otherwise some partitions would get
/// the same home twice, or one that is gone.
fn check_replacements(changes: &BTreeMap<NodeId, Change>) -> Result<(), PlanError> {
    let mut replacements = Vec::new();
    for change in changes.values() {
        let Change::Replace { with, .. } = *change else {
            continue;
        };
        if replacements.contains(&with) || changes.get(&with) == Some(&Change::Remove) {
            return Err(PlanError::Status {
                node: with,
                status: MemberStatus::Joining,
                needed: "staged to replace only one node, and not to be removed",
            });
        }
        replacements.push(with);
    }
    Ok(())
}

fn are_only_replacements(changes: &BTreeMap<NodeId, Change>) -> bool {
    !changes.is_empty()
        && changes
            .values()
            .all(|change| matches!(change, Change::Replace { .. }))
}

fn replace_homes(homes: &mut [NodeId], changes: &BTreeMap<NodeId, Change>) {
    for (node, change) in changes {
        let Change::Replace { with, .. } = change else {
            continue;
        };
        for home in homes.iter_mut().filter(|home| *home == node) {
            *home = *with;
        }
    }
}

fn check_share(share: &Share) -> Result<(), PlanError> {
    if share.weight == 0 {
        Err(PlanError::Weight)
    } else {
        Ok(())
    }
}

impl Plan {
    fn new(changes: BTreeMap<NodeId, Change>, ring: Ring) -> Self {
        Self {
            changes,
            before: ring.owners().to_vec(),
            after: ring.base_owners().to_vec(),
            ring,
        }
    }

    /// Returns the N before and after the commit, if it changes.
    pub fn raised_n(&self) -> Option<[u8; 2]> {
        let [before, after] = self.ring.n_of_sets();
        (before < after).then_some([before, after])
    }

    /// Returns the partitions that move, and the number of partitions of each node before and after.
    pub fn moves(&self) -> Moves {
        Moves::between(&self.before, &self.after)
    }
}

impl PlanError {
    /// The text of [`PlanError::Departs`] after the name of the node.
    pub const DEPARTS: &'static str = "is gone, and that cannot be undone; start \
         the nodes that the change is waiting for, remove them (which loses any writes that only they have), \
         or join another node if space is short";
}

impl fmt::Display for PlanError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::UnknownNode(node) => write!(f, "{node} has not contacted this cluster"),
            Self::Status { node, status, needed } => write!(f, "{node} is {status}; it must be {needed}"),
            Self::Weight => write!(f, "weight 0: must be in 1..=65535"),
            Self::TooFewMembers { left, n } => {
                write!(f, "{left} members would be left, but n is {n}")
            }
            Self::NothingToDo => write!(f, "nothing is staged, and no partition has to move"),
            Self::Moving => {
                write!(
                    f,
                    "an ownership change is in progress; until it finishes you can only remove or \
                     replace dead members or, while it is copying data, cancel it or add a node"
                )
            }
            Self::Changed => {
                write!(
                    f,
                    "the staged changes differ from the plan that was shown; review the plan again"
                )
            }
            Self::Props(error) => error.fmt(f),
            Self::NotKept => {
                write!(
                    f,
                    "accepted, but this node could not save the change to disk; check the status later"
                )
            }
            Self::NotAMember => write!(
                f,
                "this node is not a member of the cluster, or is still starting; use another node, or see what it \
                 waits for with `cartwheel cluster ready`"
            ),
            Self::Type(error) => error.fmt(f),
            Self::Metadata(error) => error.fmt(f),
            Self::N { asked, now, n_max } => {
                write!(
                    f,
                    "n = {asked}: must be greater than the current {now}, and at most {n_max}"
                )
            }
            Self::NotCopying => write!(f, "no change is copying data, so there is nothing to cancel"),
            Self::Departs(node) => write!(f, "{node} {}", Self::DEPARTS),
            Self::NoMajority => write!(
                f,
                "too few members answer, so nothing was changed; use another node, or bring members back"
            ),
            Self::CannotSave => write!(
                f,
                "this node cannot write to its disk, so nothing was changed; use another node"
            ),
            Self::Unconfirmed => write!(
                f,
                "too few members have confirmed the change, so it may or may not last; repeat it"
            ),
            Self::Outdated => write!(f, "other changes came first, so nothing was changed; repeat it"),
            Self::Overwritten => write!(
                f,
                "another change came at the same time, so this one may or may not last; check the result"
            ),
        }
    }
}

impl core::error::Error for PlanError {}

impl From<PropsError> for PlanError {
    fn from(error: PropsError) -> Self {
        Self::Props(error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::membership::{Contact, Departure};

    #[test]
    fn a_replacement_takes_over_from_one_node_and_stays() {
        let founders = [1, 2, 3, 4].map(NodeId);
        let new = NodeId(5);
        let mut cluster = Cluster::founded(&founders, Ring::new(&founders, 8, 3).unwrap(), 3, &[].into());
        cluster.set_contact(new, &Contact::default().with_features());
        let replace = Change::Replace {
            with: new,
            departure: Departure::Dead,
        };
        cluster.stage(founders[0], founders[1], replace.clone()).unwrap();
        assert!(cluster.plan().is_ok());

        for (node, change) in [(founders[2], replace), (new, Change::Remove)] {
            let mut cluster = cluster.clone();
            let error = cluster.stage(founders[0], node, change.clone()).unwrap_err();
            assert!(matches!(error, PlanError::Status { node, .. } if node == new));

            cluster.staged.value.insert(node, change);
            assert_eq!(cluster.plan(), Err(error));
        }
    }
}
