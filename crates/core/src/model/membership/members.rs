//! The members of a cluster. Copies share their common entries, so that even a large cluster can afford many.

mod roster;

use alloc::borrow::Cow;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::hash::{Hash, Hasher};
use core::ops::Index;

pub(crate) use self::roster::Roster;
use super::member::Member;
use crate::model::canonical;
use crate::model::id::NodeId;

/// All nodes that are or have been members, and those that want to join, in ID order.
///
/// Cloning is cheap. A merge compares two entries only if their digests differ, and hashing reads no entries
/// at all.
#[derive(Clone, Default)]
pub struct Members {
    roster: Arc<Roster>,
    /// In the order of the roster.
    entries: Arc<Vec<Entry>>,
    /// The sum of all digests. Copies with the same entries have the same sum.
    digest_sum: u128,
}

/// The entry of one member, and its digest: the xxh3-128 hash of the node's ID and the entry.
#[derive(Clone, Debug)]
struct Entry {
    digest: u128,
    member: Arc<Member>,
}

impl Entry {
    fn new(node: NodeId, member: Arc<Member>) -> Self {
        Self {
            digest: canonical::digest(&(node, &member)),
            member,
        }
    }
}

impl PartialEq for Entry {
    fn eq(&self, other: &Self) -> bool {
        self.digest == other.digest
    }
}

impl Members {
    pub fn len(&self) -> usize {
        self.entries.len()
    }

    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Returns whether any node has left or was removed.
    pub fn has_gone(&self) -> bool {
        self.roster.remaining.len() < self.len()
    }

    #[inline]
    pub fn get(&self, node: &NodeId) -> Option<&Member> {
        self.entry(*node).map(|entry| entry.member.as_ref())
    }

    #[inline]
    fn entry(&self, node: NodeId) -> Option<&Entry> {
        let index = self.roster.statuses.position(node).ok()?;
        Some(&self.entries[index])
    }

    pub fn contains_key(&self, node: &NodeId) -> bool {
        self.roster.statuses.contains(*node)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&NodeId, &Member)> {
        self.keys().zip(self.values())
    }

    pub fn keys(&self) -> impl Iterator<Item = &NodeId> {
        self.roster.statuses.entries().iter().map(|(node, _)| node)
    }

    pub fn values(&self) -> impl Iterator<Item = &Member> {
        self.entries.iter().map(|entry| entry.member.as_ref())
    }

    pub(crate) fn roster(&self) -> &Arc<Roster> {
        &self.roster
    }

    /// Changes the entry of `node`, creating it if there is none.
    pub fn update(&mut self, node: NodeId, change: impl FnOnce(&mut Member)) {
        let mut member = self.get(&node).cloned().unwrap_or_default();
        change(&mut member);
        self.put([(node, Entry::new(node, Arc::new(member)))]);
    }

    /// Inserts or replaces entries. `changes` must be sorted by node.
    fn put(&mut self, changes: impl IntoIterator<Item = (NodeId, Entry)>) {
        let entries = Arc::make_mut(&mut self.entries);
        let mut added = Vec::new();
        let mut has_new_status = false;
        for (node, entry) in changes {
            self.digest_sum = self.digest_sum.wrapping_add(entry.digest);
            // The roster is rebuilt only at the end, so its positions do not count the added entries.
            match self.roster.statuses.position(node) {
                Ok(known) => {
                    has_new_status |= self.roster.statuses.entries()[known].1 != entry.member.status;
                    let before = core::mem::replace(&mut entries[known + added.len()], entry);
                    self.digest_sum = self.digest_sum.wrapping_sub(before.digest);
                }
                Err(earlier) => {
                    entries.insert(earlier + added.len(), entry);
                    added.push(node);
                }
            }
        }

        if has_new_status || !added.is_empty() {
            let mut nodes = added;
            nodes.extend(self.roster.statuses.nodes());
            nodes.sort();
            let statuses = nodes
                .into_iter()
                .zip(entries.iter().map(|entry| entry.member.status));
            self.roster = Arc::new(Roster::new(statuses.collect()));
        }
    }

    pub fn merge(&mut self, other: &Self) {
        let mut changes = Vec::new();
        let mut added = 0;
        let mut self_has_more = false;
        for (node, ours, theirs) in other.differences(self) {
            // If possible, share one copy of the entry instead of creating a third one.
            match ours.map(|ours| ours.member.as_ref()) {
                Some(ours) if ours.covers(&theirs.member) => self_has_more = true,
                Some(ours) if !theirs.member.covers(ours) => {
                    self_has_more = true;
                    let mut merged = ours.clone();
                    merged.merge(&theirs.member);
                    changes.push((node, Cow::Owned(Entry::new(node, Arc::new(merged)))));
                }
                _ => {
                    added += usize::from(ours.is_none());
                    changes.push((node, Cow::Borrowed(theirs)));
                }
            }
        }

        if changes.is_empty() {
            return;
        }

        // If this table contributes neither a newer entry nor a node of its own, share all of `other`.
        let equals_other = !self_has_more && self.len() + added <= other.len();
        if equals_other {
            *self = other.clone();
        } else {
            let changes = changes
                .into_iter()
                .map(|(node, entry)| (node, entry.into_owned()));
            self.put(changes);
        }
    }

    /// Returns the members whose entries differ from those in `before`, each with its old entry, if any, and
    /// its new one. `before` must be an earlier state of this table.
    pub(crate) fn changed_since<'a>(
        &'a self,
        before: &'a Self,
    ) -> impl Iterator<Item = (NodeId, Option<&'a Member>, &'a Member)> {
        self.differences(before).map(|(node, known, now)| {
            (
                node,
                known.map(|known| known.member.as_ref()),
                now.member.as_ref(),
            )
        })
    }

    /// Returns the entries that `other` lacks, each preceded by the one that `other` has for the same node.
    fn differences<'a, 'b>(
        &'a self,
        other: &'b Self,
    ) -> impl Iterator<Item = (NodeId, Option<&'b Entry>, &'a Entry)> {
        let entries = if Arc::ptr_eq(&self.entries, &other.entries) {
            &[]
        } else {
            &self.entries[..]
        };

        // An equal entry at the same index saves the lookup by node.
        entries
            .iter()
            .enumerate()
            .filter(|(index, own)| other.entries.get(*index) != Some(own))
            .filter_map(|(index, own)| {
                let (node, _) = self.roster.statuses.entries()[index];
                let theirs = other.entry(node);
                (theirs != Some(own)).then_some((node, theirs, own))
            })
    }
}

impl PartialEq for Members {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.entries, &other.entries)
            || (self.digest_sum == other.digest_sum && self.entries == other.entries)
    }
}

impl Eq for Members {}

/// Hashes only the sum of the digests, because it identifies all entries.
impl Hash for Members {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.digest_sum.hash(state);
    }
}

impl fmt::Debug for Members {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_map().entries(self.iter()).finish()
    }
}

impl Index<&NodeId> for Members {
    type Output = Member;

    fn index(&self, node: &NodeId) -> &Member {
        self.get(node).expect("the node has an entry")
    }
}

impl FromIterator<(NodeId, Member)> for Members {
    fn from_iter<I: IntoIterator<Item = (NodeId, Member)>>(members: I) -> Self {
        let mut all = Self::default();
        let mut last = Arc::new(Member::default());
        all.put(BTreeMap::from_iter(members).into_iter().map(|(node, member)| {
            // Founding members start with equal entries, and share one copy.
            if *last != member {
                last = Arc::new(member);
            }
            (node, Entry::new(node, Arc::clone(&last)))
        }));
        all
    }
}

impl<const LEN: usize> From<[(NodeId, Member); LEN]> for Members {
    fn from(members: [(NodeId, Member); LEN]) -> Self {
        members.into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::id::StoreId;
    use crate::model::membership::{LastBoot, MemberStatus};

    /// Creates entries from pairs of a node and a number that encodes its status and one boot.
    fn members(pairs: &[(u8, u8)]) -> Members {
        let mut members = Members::default();
        for (node, code) in pairs {
            members.update(NodeId(u64::from(node % 8)), |member| {
                member.status = status_of(*code);
                let boot = LastBoot::new(u64::from(code / 4 % 3), u64::from(code / 16 % 3));
                member
                    .boots
                    .entry(StoreId(u64::from(code / 64)))
                    .or_default()
                    .merge(&boot);
            });
        }
        members
    }

    fn status_of(number: u8) -> MemberStatus {
        [
            MemberStatus::Joining,
            MemberStatus::Member,
            MemberStatus::Leaving,
            MemberStatus::Removed,
        ][usize::from(number % 4)]
    }

    /// Rebuilds the table from its entries, so that the sum and the roster are recomputed.
    fn rebuild(members: &Members) -> Members {
        members
            .iter()
            .map(|(node, member)| (*node, member.clone()))
            .collect()
    }

    fn merge(a: &Members, b: &Members) -> Members {
        let mut merged = a.clone();
        merged.merge(b);
        merged
    }

    cartwheel_laws::laws! {
        fn the_cached_sum_and_roster_match_the_entries(a: Vec<(u8, u8)>, b: Vec<(u8, u8)>) -> bool {
            let both = merge(&members(&a), &members(&b));
            let active = both.iter().filter(|(_, member)| member.status.is_active()).map(|(node, _)| node);
            both.digest_sum == rebuild(&both).digest_sum
                && both == rebuild(&both)
                && both.roster == rebuild(&both).roster
                && active.eq(&both.roster.active)
        }

        fn merging_tables_merges_each_entry(a: Vec<(u8, u8)>, b: Vec<(u8, u8)>) -> bool {
            let a = members(&a);
            let b = members(&b);
            let both = merge(&a, &b);
            let each = |node: &NodeId| {
                let mut member = a.get(node).or(b.get(node)).cloned().unwrap_or_default();
                if let Some(other) = b.get(node) {
                    member.merge(other);
                }
                member
            };
            let expected: Members = a.keys().chain(b.keys()).map(|node| (*node, each(node))).collect();
            both == expected
        }

        fn an_entry_covers_another_if_merging_changes_nothing(a: Vec<(u8, u8)>, b: Vec<(u8, u8)>) -> bool {
            let a = members(&a);
            let b = members(&b);
            let is_changed_by = |member: &Member, other: &Member| {
                let mut merged = member.clone();
                merged.merge(other);
                merged != *member
            };
            let of_both: Vec<(&Member, &Member)> =
                a.iter().filter_map(|(node, member)| Some((member, b.get(node)?))).collect();
            of_both.iter().all(|(member, other)| member.covers(other) != is_changed_by(member, other))
        }

        fn changed_since_returns_exactly_the_changed_members(a: Vec<(u8, u8)>, b: Vec<(u8, u8)>) -> bool {
            let before = members(&a);
            let now = merge(&before, &members(&b));
            let changed: Vec<NodeId> = now.changed_since(&before).map(|(node, ..)| node).collect();
            let differ = now.keys().filter(|node| now.get(node) != before.get(node));
            changed == differ.copied().collect::<Vec<_>>()
        }
    }
}
