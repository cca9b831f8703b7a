//! Checks plain values and registers. A write supersedes the versions its client had seen and, transitively,
//! whatever their clients had seen.
//!
//! A read during the run may be stale, so it proves little: only that a write was applied twice or despite
//! being refused, or that a version is a sibling of one that superseded it. The final reads must show exactly
//! what is left.
//!
//! For example, two clients read `w1`, and then write `w2` and `w3`. If both writes are acknowledged, the
//! final reads must show them as siblings. A missing one breaks `Kept` and `AllShown`, and a `w1` that is
//! still there breaks `StaysDeleted`.

mod stored;

use super::{HistoryChecker, describe};
use crate::history::{Outcome, WriteId};
use crate::judgement::{Exemption, Guarantee, Skip};
use crate::observations::{Change, KeyHistory, KeyKind, Observations, Read, Reading, Write};
use crate::verdict::seconds;
use crate::violation::ViolationKind::{Lost, Other, Returned};

/// The end of a period that lasts beyond the run.
const NEVER_NS: u64 = u64::MAX;

/// The writes of one key, each identified by its index in [`KeyHistory::writes`].
struct Lineage<'a> {
    key: &'a KeyHistory,
    /// For each write, the writes its client had seen. They all have lower indices.
    parents: Vec<Vec<usize>>,
    /// For each write, whether the client of a later one had seen it.
    has_child: Vec<bool>,
    /// The tag with which each write was first read.
    tags: Vec<Option<u64>>,
    /// For each write, whether it was also read with another tag.
    is_applied_twice: Vec<bool>,
    /// For each write, whether one read returned two versions of it.
    is_shown_twice: Vec<bool>,
    /// For each write, the evidence that it reappeared after being superseded.
    reappearances: Vec<Option<Reappearance<'a>>>,
}

/// A read that returned a superseded write, either next to its successor or at the end of the run.
#[derive(Clone, Copy)]
struct Reappearance<'a> {
    successor: usize,
    read: &'a Read,
}

/// What became of an acknowledged value, according to a final read.
enum Fate {
    /// It is shown, has expired, or was superseded by a client that had seen it.
    Kept,
    /// It lost to a later write in a single-value bucket, or to any write in a register. That is normal.
    Overwritten,
    Exempt(Exemption),
    Lost,
}

/// The timing of the surviving writes that may have displaced others where only one value is kept.
#[derive(Clone, Copy)]
struct Winners {
    last_began_ns: u64,
    applied_by_ns: u64,
}

impl Winners {
    fn of(writes: &[&Write]) -> Option<Self> {
        Some(Self {
            last_began_ns: writes.iter().copied().map(Write::began_ns).max()?,
            applied_by_ns: writes.iter().copied().map(applied_by_ns).max()?,
        })
    }

    fn all_precede(self, write: &Write) -> bool {
        self.applied_by_ns < write.began_ns()
    }

    fn any_follows(self, write: &Write) -> bool {
        self.last_began_ns >= write.ended_ns()
    }
}

pub(super) fn check(checker: &mut HistoryChecker<'_>, key: &KeyHistory) {
    let mut lineage = Lineage::new(key);
    for read in key.reads.iter().chain(&key.final_reads) {
        lineage.examine(checker, read);
    }

    lineage.check_once(checker);
    lineage.note_final_reappearances(checker);
    lineage.judge_reappearances(checker);

    for (number, read) in key.final_reads.iter().enumerate() {
        let is_duplicate = key.final_reads[..number]
            .iter()
            .any(|earlier| earlier.value == read.value);
        if !is_duplicate {
            lineage.check_kept(checker, read);
        }
    }
    if key.kind != KeyKind::Register {
        lineage.check_stored(checker);
    }
}

fn versions(read: &Read) -> &[(WriteId, u64)] {
    if let Reading::Versions(versions) = &read.value {
        versions
    } else {
        &[]
    }
}

/// Returns whether `write` leaves a tombstone, because it is a delete or has expired.
fn deletes(checker: &HistoryChecker<'_>, write: &Write) -> bool {
    write.change == Change::Delete || checker.observations.expired.contains(&write.id)
}

fn may_have_deleted(checker: &HistoryChecker<'_>, write: &Write) -> bool {
    let mut internals = checker.observations.internals.iter();
    deletes(checker, write)
        && write.outcome() != Outcome::Refused
        && !internals.any(|known| known.unapplied.contains(&write.id))
}

/// Returns the latest time at which `write` may have been applied. A write without a response, or an earlier
/// attempt of a retried one, may be applied at any later time.
fn applied_by_ns(write: &Write) -> u64 {
    if write.outcome() == Outcome::Acked && !write.is_repeated() {
        write.ended_ns()
    } else {
        NEVER_NS
    }
}

fn index_of(key: &KeyHistory, id: WriteId) -> Option<usize> {
    key.writes.binary_search_by_key(&id, |write| write.id).ok()
}

fn parents_of(key: &KeyHistory, index: usize) -> Vec<usize> {
    key.writes[index]
        .seen
        .iter()
        .filter_map(|id| index_of(key, *id))
        .filter(|parent| *parent < index)
        .collect()
}

impl<'a> Lineage<'a> {
    fn new(key: &'a KeyHistory) -> Self {
        let count = key.writes.len();
        let parents: Vec<Vec<usize>> = (0..count).map(|index| parents_of(key, index)).collect();

        let mut has_child = vec![false; count];
        for &parent in parents.iter().flatten() {
            has_child[parent] = true;
        }

        Self {
            key,
            parents,
            has_child,
            tags: vec![None; count],
            is_applied_twice: vec![false; count],
            is_shown_twice: vec![false; count],
            reappearances: vec![None; count],
        }
    }

    fn describe(&self, write: usize) -> String {
        describe(self.key, &self.key.writes[write])
    }

    /// Returns the writes whose versions `read` returned.
    fn shown(&self, read: &Read) -> Vec<usize> {
        versions(read)
            .iter()
            .filter_map(|(id, _)| index_of(self.key, *id))
            .collect()
    }

    /// Records what `read` proves even if it is stale: that it has a version that nobody wrote, a write under
    /// a second tag, or a version next to one that superseded it.
    fn examine(&mut self, checker: &mut HistoryChecker<'_>, read: &'a Read) {
        let mut oldest_candidate = None;
        for &(id, tag) in versions(read) {
            let Some(index) = index_of(self.key, id) else {
                self.report_unwritten(checker, read, id);
                continue;
            };

            let first_tag = *self.tags[index].get_or_insert(tag);
            if tag != first_tag {
                self.is_applied_twice[index] = true;
                self.is_shown_twice[index] |=
                    versions(read).iter().filter(|(other, _)| *other == id).count() > 1;
            }

            let may_be_replaced = self.has_child[index] && self.reappearances[index].is_none();
            if may_be_replaced && oldest_candidate.is_none_or(|oldest| index < oldest) {
                oldest_candidate = Some(index);
            }
        }

        if let Some(oldest) = oldest_candidate
            && versions(read).len() > 1
        {
            self.note_superseded_siblings(read, oldest);
        }
    }

    fn report_unwritten(&self, checker: &mut HistoryChecker<'_>, read: &Read, id: WriteId) {
        let node = read.node;
        let name = &self.key.name;
        let when = seconds(read.ended_ns);
        let facts = self
            .key
            .violation(Other)
            .write(id)
            .node(node)
            .at_ns(read.ended_ns);
        checker.report(Guarantee::Once, facts, || {
            format!("at {when} n{node} shows {id} in {name}, where nobody wrote it")
        });
    }

    /// Records the versions in `read`, from write `oldest` on, that are ancestors of another of its versions.
    fn note_superseded_siblings(&mut self, read: &'a Read, oldest: usize) {
        let shown = self.shown(read);
        let Some(newest) = shown.iter().max() else {
            return;
        };

        // Only writes between the oldest and the newest version can link the two.
        let mut is_visited = vec![false; newest - oldest + 1];
        let mut pending: Vec<(usize, usize)> = shown.iter().map(|version| (*version, *version)).collect();
        while let Some((write, successor)) = pending.pop() {
            for &parent in &self.parents[write] {
                if parent < oldest || is_visited[parent - oldest] {
                    continue;
                }
                is_visited[parent - oldest] = true;
                pending.push((parent, successor));
                if shown.contains(&parent) {
                    self.reappearances[parent].get_or_insert(Reappearance { successor, read });
                }
            }
        }
    }

    /// Checks that a write that was sent once has at most one version, that numbered attempts are never
    /// siblings, and that a refused write has none.
    fn check_once(&self, checker: &mut HistoryChecker<'_>) {
        for (index, write) in self.key.writes.iter().enumerate() {
            if checker.observations.may_be_duplicated(write) {
                // A read that shows an earlier attempt in place of its retry is merely stale.
                if self.is_shown_twice[index] {
                    checker.exempt(Exemption::RepeatedByClient);
                } else {
                    checker.judgement.skip(Skip::Retried, 1);
                }
                continue;
            }

            checker.count(Guarantee::Once, 1);
            let facts = || self.key.violation(Other).write(write.id);
            let why = if write.is_repeated() {
                self.is_shown_twice[index]
                    .then_some("was retried with numbers, but a read returned two attempts")
            } else {
                self.is_applied_twice[index].then_some("was sent once, but clients got two versions of it")
            };
            if let Some(why) = why {
                checker.report(Guarantee::Once, facts(), || {
                    format!("{} {why}", self.describe(index))
                });
            } else if self.tags[index].is_some() && write.outcome() == Outcome::Refused {
                checker.report(Guarantee::Once, facts(), || {
                    format!("{} was shown to a client", self.describe(index))
                });
            }
        }
    }

    /// Returns, for each write, a later write that had seen it and satisfies `counts`.
    fn successors(&self, counts: impl Fn(usize) -> bool) -> Vec<Option<usize>> {
        let mut successors = vec![None; self.parents.len()];
        // Newest first, so that a write that does not count can pass its own successor on to its parents.
        for (index, parents) in self.parents.iter().enumerate().rev() {
            let successor = if counts(index) {
                Some(index)
            } else {
                successors[index]
            };
            if successor.is_some() {
                for &parent in parents {
                    successors[parent] = successor;
                }
            }
        }
        successors
    }

    /// Returns the exemption under which `write` may reappear after being superseded.
    fn excuse_return(&self, checker: &HistoryChecker<'_>, write: usize) -> Option<Exemption> {
        // A register's value does not reveal which attempt assigned it.
        let may_be_applied_twice = self.is_applied_twice[write] || self.key.kind == KeyKind::Register;
        if may_be_applied_twice && checker.observations.may_be_repeated(&self.key.writes[write]) {
            return Some(Exemption::RepeatedByClient);
        }

        let Observations {
            forgotten, revived, ..
        } = checker.observations;
        let id = &self.key.writes[write].id;
        if revived.contains(id) {
            Some(Exemption::OldDataKept)
        } else if forgotten.contains(id) {
            Some(Exemption::PrunedPast)
        } else {
            None
        }
    }

    /// Returns whether the versions that the client of `write` had seen must disappear. An expired plain
    /// write still deletes them, but an expired assignment to a register counts as having an unknown outcome.
    fn must_supersede(&self, checker: &HistoryChecker<'_>, write: &Write) -> bool {
        let outcome = match self.key.kind {
            KeyKind::Register => checker.outcome_after_expiry(write),
            _ => write.outcome(),
        };
        outcome == Outcome::Acked
    }

    /// Counts the cases of `StaysDeleted`, and records the versions in the final reads that an acknowledged
    /// write superseded. A version is exempt if all such writes may have been undone.
    fn note_final_reappearances(&mut self, checker: &mut HistoryChecker<'_>) {
        let writes = &self.key.writes;
        let acked_successors = self.successors(|index| self.must_supersede(checker, &writes[index]));
        let durable_successors = self.successors(|index| {
            let write = &writes[index];
            self.must_supersede(checker, write) && checker.undo_exemption(write).is_none()
        });
        let cases = durable_successors.iter().flatten().count();
        checker.count(Guarantee::StaysDeleted, cases);

        for read in &self.key.final_reads {
            for index in self.shown(read) {
                if let Some(successor) = durable_successors[index] {
                    self.reappearances[index] = Some(Reappearance { successor, read });
                } else if let Some(successor) = acked_successors[index]
                    && let Some(exemption) = checker.undo_exemption(&writes[successor])
                {
                    checker.exempt(exemption);
                }
            }
        }
    }

    fn judge_reappearances(&self, checker: &mut HistoryChecker<'_>) {
        let writes = &self.key.writes;
        for (index, reappearance) in self.reappearances.iter().enumerate() {
            let Some(reappearance) = *reappearance else {
                continue;
            };
            // A tombstone that reappears is invisible to clients.
            if writes[index].change == Change::Delete {
                continue;
            }
            match self.excuse_return(checker, index) {
                // Already counted by `check_once`.
                Some(Exemption::RepeatedByClient) if self.is_shown_twice[index] => {}
                Some(exemption) => checker.exempt(exemption),
                None => self.report_reappearance(checker, writes[index].id, reappearance),
            }
        }
    }

    fn report_reappearance(
        &self,
        checker: &mut HistoryChecker<'_>,
        id: WriteId,
        reappearance: Reappearance<'_>,
    ) {
        let Reappearance { successor, read } = reappearance;
        let node = read.node;
        let facts = self
            .key
            .violation(Returned)
            .write(id)
            .successor(self.key.writes[successor].id)
            .node(node)
            .at_ns(read.ended_ns);
        checker.report(Guarantee::StaysDeleted, facts, || {
            let when = seconds(read.ended_ns);
            let successor = self.describe(successor);
            format!("at {when} n{node} shows {id}, although the client of {successor} had seen it")
        });
    }

    /// Returns, for each write, whether it is among `versions`.
    fn mark(&self, versions: &[(WriteId, u64)]) -> Vec<bool> {
        let mut is_marked = vec![false; self.key.writes.len()];
        for index in versions.iter().filter_map(|(id, _)| index_of(self.key, *id)) {
            is_marked[index] = true;
        }
        is_marked
    }

    /// Returns which writes are accounted for: the shown ones, the deletes that may have been applied, and everything
    /// their clients had seen.
    ///
    /// A tombstone may be hidden or reaped. So a delete counts unless something that it would have deleted is shown,
    /// and even then if `is_certain`.
    fn survivors(
        &self,
        checker: &HistoryChecker<'_>,
        is_shown: &[bool],
        is_certain: impl Fn(&Write) -> bool,
    ) -> Vec<bool> {
        // A version with an excuse for returning is no evidence against a delete.
        let is_contradicted =
            self.descendants_of(|index| is_shown[index] && self.excuse_return(checker, index).is_none());
        let took_effect = |index: usize| {
            let write = &self.key.writes[index];
            is_shown[index]
                || (may_have_deleted(checker, write) && (!is_contradicted[index] || is_certain(write)))
        };
        let successors = self.successors(took_effect);
        (0..is_shown.len())
            .map(|index| took_effect(index) || successors[index].is_some())
            .collect()
    }

    /// Returns, for each write, whether its client had seen a root, directly or transitively.
    fn descendants_of(&self, is_root: impl Fn(usize) -> bool) -> Vec<bool> {
        let mut is_descendant = vec![false; self.parents.len()];
        for (index, parents) in self.parents.iter().enumerate() {
            is_descendant[index] = parents
                .iter()
                .any(|&parent| is_descendant[parent] || is_root(parent));
        }
        is_descendant
    }

    /// Returns which acknowledged writes are concurrent with another one, meaning that neither client had
    /// seen the other's write.
    fn concurrent(&self) -> Vec<bool> {
        let mut is_concurrent = vec![false; self.parents.len()];
        let mut is_replaced = vec![false; self.parents.len()];

        // A stack of acknowledged writes. Replaced ones are only removed once they are on top.
        let mut heads: Vec<usize> = Vec::new();
        for (index, write) in self.key.writes.iter().enumerate() {
            for &parent in &self.parents[index] {
                is_replaced[parent] = true;
            }
            while heads.pop_if(|head| is_replaced[*head]).is_some() {}

            if write.outcome() == Outcome::Acked {
                if let Some(head) = heads.last() {
                    is_concurrent[*head] = true;
                    is_concurrent[index] = true;
                }
                heads.push(index);
            }
        }
        is_concurrent
    }

    /// Returns whether `write` may be dropped in favour of a concurrent write, instead of becoming its
    /// sibling.
    fn keeps_one_value(&self, write: &Write) -> bool {
        match &self.key.kind {
            KeyKind::OneValue(period) => write.began_ns() <= *period.end(),
            kind => *kind == KeyKind::Register,
        }
    }

    /// Returns the surviving writes that may have displaced others in a single-value bucket. A delete that
    /// started after a returned value had been applied has lost to that value, and so displaces nothing.
    fn possible_winners(
        &self,
        checker: &HistoryChecker<'_>,
        read: &Read,
        survives: &[bool],
    ) -> Vec<&'a Write> {
        let writes = &self.key.writes;
        let mut winners: Vec<&Write> = writes
            .iter()
            .zip(survives)
            .filter(|(_, survives)| **survives)
            .map(|(write, _)| write)
            .collect();

        let ends_with_one_value =
            matches!(&self.key.kind, KeyKind::OneValue(period) if *period.end() == NEVER_NS);
        if ends_with_one_value && let Some(applied_ns) = self.values_applied_by_ns(checker, read) {
            winners.retain(|write| !deletes(checker, write) || write.began_ns() <= applied_ns);
        }
        winners
    }

    /// Returns the time by which all values in `read` had been applied. Ignores tombstones, and versions that
    /// have an excuse for returning.
    fn values_applied_by_ns(&self, checker: &HistoryChecker<'_>, read: &Read) -> Option<u64> {
        self.shown(read)
            .into_iter()
            .filter(|index| self.excuse_return(checker, *index).is_none())
            .map(|index| &self.key.writes[index])
            .filter(|write| !deletes(checker, write))
            .map(applied_by_ns)
            .max()
    }

    /// Checks that the final `read` accounts for every acknowledged value.
    fn check_kept(&self, checker: &mut HistoryChecker<'_>, read: &Read) {
        // A durable delete whose values are shown breaks `StaysDeleted` instead.
        let is_durable =
            |write: &Write| write.outcome() == Outcome::Acked && checker.undo_exemption(write).is_none();
        let survives = self.survivors(checker, &self.mark(versions(read)), is_durable);
        let is_concurrent = self.concurrent();
        let winners = Winners::of(&self.possible_winners(checker, read, &survives));

        for (index, write) in self.key.writes.iter().enumerate() {
            if write.outcome() != Outcome::Acked || write.change == Change::Delete {
                continue;
            }

            let must_be_sibling = is_concurrent[index] && !self.keeps_one_value(write);
            checker.count(Guarantee::Kept, 1);
            checker.count(Guarantee::AllShown, must_be_sibling.into());

            match self.fate(checker, index, &survives, winners) {
                Fate::Kept | Fate::Overwritten => {}
                Fate::Exempt(exemption) => checker.exempt(exemption),
                Fate::Lost => {
                    let sentence = || self.describe_loss(index, read);
                    let facts = self.key.violation(Lost).write(write.id).node(read.node);
                    checker.report(Guarantee::Kept, facts.clone(), sentence);
                    // A read without any version has lost the whole key, not one of several siblings.
                    if must_be_sibling && !versions(read).is_empty() {
                        checker.report(Guarantee::AllShown, facts, sentence);
                    }
                }
            }
        }
    }

    fn fate(
        &self,
        checker: &HistoryChecker<'_>,
        index: usize,
        survives: &[bool],
        winners: Option<Winners>,
    ) -> Fate {
        if survives[index] {
            return Fate::Kept;
        }

        let write = &self.key.writes[index];
        if self.keeps_one_value(write)
            && let Some(winners) = winners
        {
            if self.key.kind == KeyKind::Register {
                return Fate::Overwritten;
            }

            // With exact clocks, a plain write cannot lose to one that was applied before it began.
            let must_have_won = checker.observations.has_exact_clocks && winners.all_precede(write);
            if !must_have_won {
                return if winners.any_follows(write) {
                    Fate::Overwritten
                } else {
                    Fate::Exempt(Exemption::OneValueBucket)
                };
            }
        }

        checker.undo_exemption(write).map_or(Fate::Lost, Fate::Exempt)
    }

    fn describe_loss(&self, write: usize, read: &Read) -> String {
        let write = self.describe(write);
        let node = read.node;
        let shown: Vec<String> = versions(read).iter().map(|(id, _)| id.to_string()).collect();
        let shown = shown.join(" ");
        format!("{write} is gone: at the end n{node} shows [{shown}], and no write that had seen it")
    }
}
