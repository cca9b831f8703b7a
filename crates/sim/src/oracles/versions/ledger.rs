//! Checks the keys of the [ledger](crate::run::ledger) by their entries: written or imported entries
//! stay, deleted ones stay deleted, and no counter counts an entry twice.
//!
//! Reads can be stale, and failed writes can take effect late, so the oracle inspects the disks to tell
//! whether two writes are concurrent.
//!
//! Each key has *claims*: bit sets of the entries that must be present at the end, and of those that must be
//! absent. A write withdraws claims when it is sent, and adds its own only once it is acknowledged. For
//! example, once a remove of entry 3 is sent, that entry need not be present. Once it is acknowledged, the
//! entry must be absent, provided that the client had read all versions of the key.

mod subscriptions;

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_check::{Exemption, Skip, Violation, ViolationKind};
use cartwheel_core::id::NodeId;
use cartwheel_core::import::Outcome;
use cartwheel_core::replica::WriteContent;
use cartwheel_core::version::{Actor, Dot, Expiry, Policy, Siblings, Value, Version, VersionVector};
use cartwheel_core::{Answer, ClientOp, Key, Update};

use super::merged;
use crate::oracles::Findings;
use crate::scenario::file::ScenarioFile;
use crate::scenario::invariant::Invariant;
use crate::workload::entries::{self, Entries};
use crate::world::cluster_snapshot::ClusterSnapshot;

/// What the owner of a key means to do with a write.
#[derive(Clone, Copy, Debug)]
pub enum Intent {
    Write(Entries),
    Remove(Entries),
    Delete,
    Import(Entries, Outcome),
    /// An import based on a read made while rival rings were in use, which may have missed a delete.
    DoubtfulImport(Entries, Outcome),
    /// An import from another cluster, so no write in this one can have replaced the entry.
    ForeignImport(Entries),
}

#[derive(Debug, Default)]
pub struct LedgerOracle(BTreeMap<Key, Account>);

#[derive(Debug, Default)]
struct Account {
    is_data_type: bool,
    /// Whether the key has several owners. They make no claims, because a change log judges it.
    is_shared: bool,
    claims: Claims,
    /// The claims to add if the in-flight write is acknowledged.
    pending: Claims,
    /// The entry that the in-flight write adds, if any.
    written: Entries,
    imported: Entries,
    /// The imported entries that were written anew, to undo a delete.
    undeleted: Entries,
    /// Whether a write of unknown outcome may still take effect. The fence of a reaping rules that out.
    is_in_doubt: bool,
    /// The entries whose writes were retried. An attempt can still reach a node after the entry was deleted
    /// and reaped.
    repeated: Entries,
    /// The entries that a coordinator has added, and those that a second one has added without knowing that.
    applied: Entries,
    applied_apart: Entries,
    /// The entries that were written with a TTL.
    expiring: Entries,
    /// The entries that a remove has targeted, and that no delete has seen since.
    removed: Entries,
    /// The plain entries that each actor has written.
    written_by: BTreeMap<Actor, Entries>,
    /// The entries whose dots a coordinator has pruned from a causal history.
    pruned: Entries,
    was_reaped: bool,
    /// The absent entries whose tombstones have been reaped. A stale disk that has them is no reason for their return.
    reaped: Entries,
    /// The entries on the stale disks that were kept after the key had been reaped.
    revived: Entries,
    /// The context of the last write.
    seen: VersionVector,
}

#[derive(Clone, Copy, Debug, Default)]
struct Claims {
    present: Entries,
    /// The entry that must be present even in a single-value bucket.
    latest: Entries,
    absent: Entries,
}

impl LedgerOracle {
    pub fn new(scenario: &ScenarioFile) -> Self {
        let mut accounts = BTreeMap::new();
        for (key, kind) in entries::keys(scenario) {
            let account = Account {
                is_data_type: kind.is_some(),
                ..Account::default()
            };
            accounts.insert(key, account);
        }
        for (key, _) in entries::shared_keys(scenario) {
            let account = Account {
                is_shared: true,
                ..Account::default()
            };
            accounts.insert(key, account);
        }
        Self(accounts)
    }

    fn is_shared(&self, key: &Key) -> bool {
        self.0.get(key).is_some_and(|account| account.is_shared)
    }

    /// Returns each shared key, with the merged state of all members.
    pub fn shared_states(&self, snapshot: &ClusterSnapshot<'_>) -> BTreeMap<Key, Siblings> {
        self.0
            .keys()
            .filter(|key| self.is_shared(key))
            .map(|key| (key.clone(), held_by_members(snapshot, key)))
            .collect()
    }

    /// Called when the owner of `key` sends `op`, which is based on `read`.
    pub fn on_write(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        key: &Key,
        read: &Answer,
        intent: Intent,
        op: &ClientOp,
    ) {
        let Some(account) = self.0.get_mut(key) else {
            return;
        };
        account.begin_write(intent);
        account.pending = Claims::default();

        let seen = read.context().0;
        let mut stored = snapshot.all_copies(key).flat_map(Siblings::versions);
        let is_current = !account.is_in_doubt && stored.all(|version| seen.contains(version.dot));
        if let ClientOp::Put { .. } = op {
            account.replace_shown(read, &seen, is_current);
        }
        account.apply_intent(snapshot, key, read, intent, is_current);
        if has_ttl(op) {
            account.allow_expiry();
        }

        let added = account.pending.present;
        let adds_one_entry = added.is_power_of_two();
        let is_latest = is_current && adds_one_entry && !matches!(intent, Intent::ForeignImport(_));
        account.claims.latest = 0;
        account.pending.latest = if is_latest { added } else { 0 };
        account.seen = seen;
        account.reaped &= account.claims.absent;
    }

    /// Called when a node has applied `update`.
    pub fn on_update(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        key: &Key,
        update: &Update,
        (before, after): (&Siblings, &Siblings),
        findings: &mut Findings,
    ) {
        let Some(account) = self.0.get_mut(key).filter(|account| !account.is_shared) else {
            return;
        };
        account.note_writers(after);
        if account.is_data_type && account.expiring != 0 {
            account.forget_expired_removes(&merged(snapshot.readable_copies(key)), findings);
        }
        if let Update::Merge { siblings, .. } = update {
            let latest = account.claims.latest;
            account.on_merge(siblings);
            if account.claims.latest != latest && findings.one_value.contains(key) {
                findings.skip(Skip::OneValue);
            }
        }

        let Some(write) = update.write() else { return };
        let added = entries::of(after) & !entries::of(before);
        account.applied_apart |= account.applied & added;
        account.applied |= added;

        let applied_again = account.claims.absent & account.repeated & added;
        if applied_again != 0 {
            findings.exempt(Exemption::RepeatedByClient);
            account.claims.absent &= !applied_again;
        }

        if matches!(write.value, WriteContent::Changed(_)) && write.expiry != Expiry::NEVER {
            account.on_expiring_update(entries::of(after), findings);
        }
    }

    pub fn on_pruned(&mut self, key: &Key, dots: &[Dot]) {
        let Some(account) = self.0.get_mut(key) else {
            return;
        };
        for dot in dots {
            account.pruned |= account.written_by.get(&dot.actor).copied().unwrap_or(0);
        }
    }

    pub fn on_unknown_outcome(&mut self, key: &Key) {
        if let Some(account) = self.0.get_mut(key) {
            account.is_in_doubt = true;
            account.repeated |= account.written;
        }
    }

    pub fn on_reaped(&mut self, key: &Key) {
        if let Some(account) = self.0.get_mut(key) {
            account.is_in_doubt = false;
            account.was_reaped = true;
            account.reaped = account.claims.absent;
        }
    }

    pub fn on_acknowledged(&mut self, key: &Key) {
        let Some(Account { claims, pending, .. }) = self.0.get_mut(key) else {
            return;
        };
        *claims = Claims {
            present: claims.present | pending.present,
            latest: pending.latest,
            absent: claims.absent | pending.absent,
        };
    }

    /// Called when a fault destroys copies of the keys that satisfy `is_hit`, or replaces them with older
    /// ones.
    pub fn on_copies_lost(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        stale_disks: &BTreeSet<NodeId>,
        is_hit: impl Fn(&Key) -> bool,
        findings: &mut Findings,
    ) {
        for (key, account) in self.0.iter_mut().filter(|(key, _)| is_hit(key)) {
            let stored = merged(snapshot.readable_copies(key));
            let may_remain =
                entries_that_may_remain(&stored, snapshot.copies_in_flight(key)) & !account.reaped;
            let must_remain =
                entries_that_must_remain(&snapshot.usable_copies(key, stale_disks), account.imported);
            if account.claims.present & !must_remain != 0 && !findings.one_value.contains(key) {
                findings.exempt(Exemption::LastCopyDestroyed);
            }

            account.claims.present &= must_remain;
            account.claims.latest = 0;
            account.claims.absent &= !may_remain;
            account.pending = Claims::default();
        }
    }

    /// Called when `node` has to keep a stale disk. Its entries reappear if their tombstones have already
    /// been reaped.
    pub fn on_old_data_kept(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        node: NodeId,
        is_kept: impl Fn(&Key) -> bool,
        findings: &mut Findings,
    ) {
        for (key, account) in self.0.iter_mut().filter(|(key, _)| is_kept(key)) {
            let kept = entries::of(snapshot.disk(node).read(key));
            if account.was_reaped {
                account.revived |= kept;
            }

            let returning =
                account.claims.absent & kept & entries::of(&merged(snapshot.readable_copies(key)));
            if returning != 0 {
                findings.exempt(Exemption::OldDataKept);
                account.claims.absent &= !returning;
            }
        }
    }

    /// Checks the final state, given that counters remember `request_ids_max` request IDs.
    pub fn finish(&self, snapshot: &ClusterSnapshot<'_>, request_ids_max: usize, findings: &mut Findings) {
        for (key, account) in self.0.iter().filter(|(_, account)| !account.is_shared) {
            let state = held_by_members(snapshot, key);
            let held = entries::of(&state);
            account.check_present(key, held, findings);
            account.check_absent(key, held, findings);
            account.check_counted_once(key, entries::doubled(&state), request_ids_max, findings);
        }
    }
}

impl Account {
    fn begin_write(&mut self, intent: Intent) {
        self.written = 0;
        match intent {
            Intent::Write(entry) => self.written = entry,
            Intent::Import(exported, Outcome::Undeleted)
            | Intent::DoubtfulImport(exported, Outcome::Undeleted) => self.undeleted |= exported,
            _ => {}
        }
    }

    fn note_writers(&mut self, state: &Siblings) {
        for version in state.versions() {
            if let Value::Data(bytes) = &version.value {
                *self.written_by.entry(version.dot.actor).or_default() |= entries::entry(bytes[0]);
            }
        }
    }

    fn check_present(&self, key: &Key, held: Entries, findings: &mut Findings) {
        let present = if findings.one_value.contains(key) {
            self.claims.latest
        } else {
            self.claims.present
        };
        findings.count(Invariant::DurableAck, present.count_ones() as usize);

        let lost = present & !held;
        let what = "is gone, although it was written or imported";
        report_first(
            key,
            lost,
            Invariant::DurableAck,
            ViolationKind::Lost,
            what,
            findings,
        );
    }

    fn check_absent(&self, key: &Key, held: Entries, findings: &mut Findings) {
        findings.count(Invariant::NoResurrect, self.claims.absent.count_ones() as usize);
        if self.claims.absent & held & self.pruned != 0 {
            findings.exempt(Exemption::PrunedPast);
        }

        let returned = self.claims.absent & held & !self.pruned;
        let what = "is back, although it was deleted or replaced";
        report_first(
            key,
            returned,
            Invariant::NoResurrect,
            ViolationKind::Returned,
            what,
            findings,
        );
    }

    fn check_counted_once(
        &self,
        key: &Key,
        mut doubled: Entries,
        request_ids_max: usize,
        findings: &mut Findings,
    ) {
        for (excused, exemption) in [
            (self.revived_beside_undelete(), Exemption::OldDataKept),
            (
                self.forgotten_retries(request_ids_max),
                Exemption::RepeatedByClient,
            ),
        ] {
            if doubled & excused != 0 {
                findings.exempt(exemption);
                doubled &= !excused;
            }
        }

        report_first(
            key,
            doubled,
            Invariant::OncePerRequest,
            ViolationKind::DoneTwice,
            "is counted twice",
            findings,
        );
    }

    /// Returns the deleted entries that both an undelete and a stale disk have
    /// brought back.
    fn revived_beside_undelete(&self) -> Entries {
        self.revived & self.undeleted
    }

    /// Returns the retried entries whose request IDs a counter may have forgotten
    /// before the attempts met.
    fn forgotten_retries(&self, request_ids_max: usize) -> Entries {
        let newest_first = (0..entries::ENTRIES_MAX).rev().map(entries::entry);
        let displaced: Entries = newest_first
            .filter(|entry| self.applied & entry != 0)
            .skip(request_ids_max)
            .sum();
        displaced & self.repeated & self.applied_apart
    }

    /// `is_current` means that `seen` covers every stored version, and that no write is in doubt.
    fn replace_shown(&mut self, read: &Answer, seen: &VersionVector, is_current: bool) {
        let shown = entries::of(&read.siblings);
        self.claims.present &= !shown;
        // A stale context can cover an imported entry that its read does not return.
        if !seen.is_empty() {
            self.claims.present &= !self.imported;
        }
        self.removed &= !shown;
        self.pending.absent = if is_current { shown } else { 0 };
    }

    fn apply_intent(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        key: &Key,
        read: &Answer,
        intent: Intent,
        is_current: bool,
    ) {
        match intent {
            Intent::Write(entry) => self.pending.present = entry,
            Intent::Remove(entry) => {
                self.claims.present &= !entry;
                self.removed |= entry;
                // An import can give the entry a second dot, which the coordinator may lack.
                self.pending.absent = if is_current { entry & !self.imported } else { 0 };
            }
            Intent::Import(exported, Outcome::Imported | Outcome::Undeleted) => {
                self.claims.absent &= !exported;
                self.imported |= exported;
                let is_undelete = matches!(intent, Intent::Import(_, Outcome::Undeleted));
                let copies = Vec::from_iter(snapshot.all_copies(key));
                let must_stay = self.must_keep_import(&read.siblings, is_undelete, &copies);
                self.pending.present = if must_stay { exported } else { 0 };
            }
            Intent::DoubtfulImport(exported, _) => {
                self.claims.absent &= !exported;
                self.imported |= exported;
            }
            Intent::ForeignImport(entry) => {
                self.imported |= entry;
                self.pending.present = entry;
            }
            // A stale disk still has what was reaped, and must keep it now that an import has confirmed it.
            Intent::Import(exported, Outcome::Unchanged) => self.claims.absent &= !(exported & self.reaped),
            Intent::Import(..) | Intent::Delete => {}
        }
    }

    /// Returns whether all that an import writes after `read` must stay, given the `copies` of its key.
    fn must_keep_import(&self, read: &Siblings, is_undelete: bool, copies: &[&Siblings]) -> bool {
        // If a value still exists somewhere, the import may race with an in-flight delete.
        if self.is_in_doubt || copies.iter().any(|held| held.is_found()) {
            return false;
        }
        if !read.is_empty() {
            return is_undelete;
        }

        // A delete that only absent members know of stays in force. What is left of a reaped one must not.
        self.was_reaped || copies.iter().all(|held| held.is_empty())
    }

    fn allow_expiry(&mut self) {
        self.expiring |= self.written;
        self.pending.present = 0;
        // A data type expires as a whole.
        if self.is_data_type {
            self.claims.present = 0;
        }
    }

    /// An expired data type forgets its removes, so a copy that has missed them and was renewed keeps those entries.
    /// It does not forget deletes. `stored` is the merge of all copies.
    fn forget_expired_removes(&mut self, stored: &Siblings, findings: &mut Findings) {
        let returning = self.claims.absent & self.removed & entries::of(stored);
        if returning != 0 && stored.versions().iter().any(Version::has_expired) {
            findings.skip(Skip::MayReturn);
            self.claims.absent &= !returning;
        }
    }

    /// A data type expires as a whole by the TTL of its last update. If that update had an unknown outcome,
    /// it can be applied after later ones without a TTL, and then their entries expire with it.
    fn on_expiring_update(&mut self, covered: Entries, findings: &mut Findings) {
        let claimed = self.claims.present | self.pending.present;
        if self.expiring & self.repeated != 0 && claimed & covered != 0 {
            findings.exempt(Exemption::RepeatedByClient);
            self.claims.present &= !covered;
            self.pending.present &= !covered;
        }
    }

    /// A tombstone that is no longer on any disk or in any message can still be held by a get, which then
    /// read-repairs the key with it. It is concurrent with the last write, and may win in a single-value
    /// bucket.
    fn on_merge(&mut self, incoming: &Siblings) {
        let is_unseen =
            |version: &Version| version.value == Value::Tombstone && !self.seen.contains(version.dot);
        if incoming.versions().iter().any(is_unseen) {
            self.claims.latest = 0;
            self.pending.latest = 0;
        }
    }
}

fn report_first(
    key: &Key,
    wrong: Entries,
    invariant: Invariant,
    kind: ViolationKind,
    what: &str,
    findings: &mut Findings,
) {
    if wrong != 0 {
        let entry = wrong.trailing_zeros() as u8;
        let facts = Violation::of(kind).key(key).entry(entry).detail(what);
        findings.add(invariant, facts, || {
            format!("at the end, entry {entry} of {key} {what}")
        });
    }
}

fn has_ttl(op: &ClientOp) -> bool {
    match op {
        ClientOp::Put { options, .. } | ClientOp::Update { options, .. } => options.ttl > Some(0),
        ClientOp::Touch(_) => true,
        ClientOp::Merge { siblings, .. } => siblings.next_expiry() != Expiry::NEVER,
        ClientOp::Get(_) => false,
    }
}

/// Returns the entries that the key can end up with, given that each copy `in_flight` may be lost.
fn entries_that_may_remain<'a>(stored: &Siblings, in_flight: impl Iterator<Item = &'a Siblings>) -> Entries {
    let with_copy = in_flight.map(|copy| entries::of(&stored.merge(copy, Policy::KeepSiblings)));
    with_copy.fold(entries::of(stored), |all, entries| all | entries)
}

/// Returns the entries whose loss cannot be blamed on a fault that has left `copies`.
///
/// That includes an entry that a merge removes, unless it was `imported`. Its copy may then predate the
/// delete that the import has undone.
fn entries_that_must_remain(copies: &[&Siblings], imported: Entries) -> Entries {
    let in_any_copy = copies.iter().fold(0, |all, held| all | entries::of(held));
    entries::of(&merged(copies.iter().copied())) | (in_any_copy & !imported)
}

fn held_by_members(snapshot: &ClusterSnapshot<'_>, key: &Key) -> Siblings {
    let members = snapshot.remaining();
    merged(members.map(|process| process.disk.read(key)))
}

#[cfg(test)]
mod tests;
