//! Defines the members of a cluster. Copies share their common entries, so that a large cluster can afford many copies.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::hash::{Hash, Hasher};
use core::ops::Index;

use super::member::Member;
use crate::canonical;
use crate::id::NodeId;

/// All nodes that are or have been members, and those that want to join, in the order of their IDs. Cloning this costs
/// almost nothing. A merge compares two entries only if their digests differ, and hashing reads no entry at all.
#[derive(Clone, Default)]
pub struct Members {
    by_id: Arc<BTreeMap<NodeId, Entry>>,
    /// The sum of all digests. Copies with the same entries have the same sum.
    digest_sum: u128,
    gone_count: usize,
}

/// The entry of one member, and its digest: the xxh3-128 hash of the node's ID and the entry.
#[derive(Clone, Debug)]
struct Entry {
    digest: u128,
    member: Arc<Member>,
}

impl Entry {
    fn new(node: NodeId, member: Member) -> Self {
        Self { digest: canonical::digest(&(node, &member)), member: Arc::new(member) }
    }
}

impl PartialEq for Entry {
    fn eq(&self, other: &Self) -> bool {
        self.digest == other.digest
    }
}

impl Members {
    pub fn len(&self) -> usize {
        self.by_id.len()
    }

    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    pub fn has_gone(&self) -> bool {
        self.gone_count > 0
    }

    pub fn get(&self, node: &NodeId) -> Option<&Member> {
        self.by_id.get(node).map(|entry| entry.member.as_ref())
    }

    pub fn contains_key(&self, node: &NodeId) -> bool {
        self.by_id.contains_key(node)
    }

    pub fn iter(&self) -> impl Iterator<Item = (&NodeId, &Member)> {
        self.by_id.iter().map(|(node, entry)| (node, entry.member.as_ref()))
    }

    pub fn keys(&self) -> impl Iterator<Item = &NodeId> {
        self.by_id.keys()
    }

    pub fn values(&self) -> impl Iterator<Item = &Member> {
        self.by_id.values().map(|entry| entry.member.as_ref())
    }

    /// Creates the entry of `node` first if there is none.
    pub fn update(&mut self, node: NodeId, change: impl FnOnce(&mut Member)) {
        let mut member = self.get(&node).cloned().unwrap_or_default();
        change(&mut member);
        self.put(node, Entry::new(node, member));
    }

    fn put(&mut self, node: NodeId, entry: Entry) {
        self.gone_count += usize::from(entry.member.status.is_gone());
        self.digest_sum = self.digest_sum.wrapping_add(entry.digest);
        if let Some(before) = Arc::make_mut(&mut self.by_id).insert(node, entry) {
            self.gone_count -= usize::from(before.member.status.is_gone());
            self.digest_sum = self.digest_sum.wrapping_sub(before.digest);
        }
    }

    pub fn merge(&mut self, other: &Self) {
        if Arc::ptr_eq(&self.by_id, &other.by_id) {
            return;
        }
        let (mut changes, mut other_has_more, mut self_has_more) = (Vec::new(), false, false);
        let mut own = self.by_id.iter().peekable();
        for (node, theirs) in other.by_id.iter() {
            while own.next_if(|(known, _)| *known < node).is_some() {
                self_has_more = true;
            }
            let Some((_, ours)) = own.next_if(|(known, _)| *known == node) else {
                changes.push((*node, theirs.clone()));
                other_has_more = true;
                continue;
            };
            if ours == theirs {
                continue;
            }
            // If possible, share one copy of the entry instead of creating a third one.
            if ours.member.covers(&theirs.member) {
                self_has_more = true;
            } else if theirs.member.covers(&ours.member) {
                other_has_more = true;
                changes.push((*node, theirs.clone()));
            } else {
                (other_has_more, self_has_more) = (true, true);
                let mut merged = Member::clone(&ours.member);
                merged.merge(&theirs.member);
                changes.push((*node, Entry::new(*node, merged)));
            }
        }
        self_has_more |= own.next().is_some();
        if other_has_more && !self_has_more {
            *self = other.clone();
        } else if other_has_more {
            changes.into_iter().for_each(|(node, entry)| self.put(node, entry));
        }
    }

    /// Returns the members whose entries differ from those in `before`, each with its old entry, if any, and its new
    /// one. `before` must be an earlier state of this table.
    pub(super) fn changed_since<'a>(
        &'a self,
        before: &'a Self,
    ) -> impl Iterator<Item = (NodeId, Option<&'a Member>, &'a Member)> {
        let mut earlier = before.by_id.iter().peekable();
        self.by_id.iter().filter_map(move |(node, now)| {
            let known = earlier.next_if(|(known, _)| *known == node).map(|(_, entry)| entry);
            let is_new = known != Some(now);
            is_new.then(|| (*node, known.map(|known| known.member.as_ref()), now.member.as_ref()))
        })
    }
}

impl PartialEq for Members {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.by_id, &other.by_id)
            || (self.digest_sum == other.digest_sum && self.by_id == other.by_id)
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
        &self.by_id[node].member
    }
}

impl FromIterator<(NodeId, Member)> for Members {
    fn from_iter<I: IntoIterator<Item = (NodeId, Member)>>(members: I) -> Self {
        let mut all = Self::default();
        members.into_iter().for_each(|(node, member)| all.put(node, Entry::new(node, member)));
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
    use crate::id::StoreId;
    use crate::membership::{LastBoot, MemberStatus};

    /// Creates entries from pairs of a node and a number that stands for its status and one boot.
    fn members(of: &[(u8, u8)]) -> Members {
        let mut members = Members::default();
        for (node, code) in of {
            members.update(NodeId(u64::from(node % 8)), |member| {
                member.status = status_of(*code);
                let boot = LastBoot::new(u64::from(code / 4 % 3), u64::from(code / 16 % 3));
                member.boots.entry(StoreId(u64::from(code / 64))).or_default().merge(&boot);
            });
        }
        members
    }

    fn status_of(number: u8) -> MemberStatus {
        [MemberStatus::Joining, MemberStatus::Member, MemberStatus::Leaving, MemberStatus::Removed]
            [usize::from(number % 4)]
    }

    /// Builds the same table again from its entries, so that the sum and the count are computed anew.
    fn rebuild(members: &Members) -> Members {
        members.iter().map(|(node, member)| (*node, member.clone())).collect()
    }

    fn merge(a: &Members, b: &Members) -> Members {
        let mut merged = a.clone();
        merged.merge(b);
        merged
    }

    cartwheel_laws::laws! {
        fn the_cached_sum_and_count_match_the_entries(a: Vec<(u8, u8)>, b: Vec<(u8, u8)>) -> bool {
            let both = merge(&members(&a), &members(&b));
            let gone = both.values().filter(|member| member.status.is_gone()).count();
            both.digest_sum == rebuild(&both).digest_sum && both == rebuild(&both) && both.gone_count == gone
        }

        fn merging_tables_merges_each_entry(a: Vec<(u8, u8)>, b: Vec<(u8, u8)>) -> bool {
            let (a, b) = (members(&a), members(&b));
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
            let (a, b) = (members(&a), members(&b));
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
