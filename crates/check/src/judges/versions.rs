//! Checks plain values and registers. A write supersedes the versions its client had seen and, transitively,
//! whatever their clients had seen.
//!
//! A read during the run may be stale, so it proves little: only that a write was applied twice or despite
//! being refused, or that a version is a sibling of one that superseded it. The final reads must show exactly
//! what is left.

use super::{Checker, describe};
use crate::history::{Outcome, WriteId};
use crate::judgement::{Exemption, Guarantee, Skip};
use crate::observations::{Change, KeyHistory, KeyKind, Observations, Read, Reading, Write};
use crate::verdict::seconds;
use crate::violation::ViolationKind::{Lost, Other, Returned};

/// The writes of one key, each identified by its index in [`KeyHistory::writes`].
struct Lineage<'a> {
    key: &'a KeyHistory,
    /// For each write, the writes its client had seen. They all have lower indices.
    parents: Vec<Vec<usize>>,
    has_child: Vec<bool>,
    /// The tag with which each write was first read.
    tags: Vec<Option<u64>>,
    is_applied_twice: Vec<bool>,
    /// For each superseded write that reappeared, its successor and the read that returned it: either next to
    /// that successor, or at the end.
    returns: Vec<Option<(usize, &'a Read)>>,
}

pub(super) fn check(checker: &mut Checker<'_>, key: &KeyHistory) {
    let mut lineage = Lineage::new(key);
    for read in key.reads.iter().chain(&key.final_reads) {
        lineage.examine(checker, read);
    }
    lineage.check_once(checker);
    lineage.check_stays_deleted(checker);
    for (number, read) in key.final_reads.iter().enumerate() {
        if key.final_reads[..number]
            .iter()
            .all(|earlier| earlier.value != read.value)
        {
            lineage.check_kept(checker, read);
        }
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
fn deletes(checker: &Checker<'_>, write: &Write) -> bool {
    write.change == Change::Delete || checker.observations.expired.contains(&write.id)
}

/// Returns the latest time at which `write` may have been applied. A write without a response, or an earlier
/// attempt of a retried one, may be applied at any later time.
fn applied_by_ns(write: &Write) -> u64 {
    if write.outcome() == Outcome::Acked && !write.is_repeated() {
        write.ended_ns()
    } else {
        u64::MAX
    }
}

fn index_of(key: &KeyHistory, id: WriteId) -> Option<usize> {
    key.writes.binary_search_by_key(&id, |write| write.id).ok()
}

impl<'a> Lineage<'a> {
    fn new(key: &'a KeyHistory) -> Self {
        let count = key.writes.len();
        let parents_of = |(index, write): (usize, &Write)| {
            write
                .seen
                .iter()
                .filter_map(|id| index_of(key, *id))
                .filter(|parent| *parent < index)
                .collect()
        };
        let parents: Vec<Vec<usize>> = key.writes.iter().enumerate().map(parents_of).collect();
        let mut has_child = vec![false; count];
        parents
            .iter()
            .flatten()
            .for_each(|parent| has_child[*parent] = true);
        let tags = vec![None; count];
        let is_applied_twice = vec![false; count];
        let returns = vec![None; count];
        Self {
            key,
            parents,
            has_child,
            tags,
            is_applied_twice,
            returns,
        }
    }

    fn describe(&self, write: usize) -> String {
        describe(self.key, &self.key.writes[write])
    }

    fn shown(&self, read: &Read) -> Vec<usize> {
        versions(read)
            .iter()
            .filter_map(|(id, _)| index_of(self.key, *id))
            .collect()
    }

    /// Records what `read` proves even if it is stale.
    fn examine(&mut self, checker: &mut Checker<'_>, read: &'a Read) {
        let mut oldest_replaced = usize::MAX;
        for (id, tag) in versions(read) {
            let Some(index) = index_of(self.key, *id) else {
                let node = read.node;
                let name = &self.key.name;
                let when = seconds(read.ended_ns);
                let facts = self
                    .key
                    .violation(Other)
                    .write(*id)
                    .node(node)
                    .at_ns(read.ended_ns);
                checker.report(Guarantee::Once, facts, || {
                    format!("at {when} n{node} shows {id} in {name}, where nobody wrote it")
                });
                continue;
            };
            self.is_applied_twice[index] |= *self.tags[index].get_or_insert(*tag) != *tag;
            if self.has_child[index] && self.returns[index].is_none() {
                oldest_replaced = oldest_replaced.min(index);
            }
        }
        if versions(read).len() < 2 || oldest_replaced == usize::MAX {
            return;
        }
        let shown = self.shown(read);
        let Some(span) = shown.iter().max().map(|newest| newest - oldest_replaced) else {
            return;
        };
        // Only writes between the oldest and the newest version can link the two.
        let mut is_reached = vec![false; span + 1];
        let mut pending: Vec<(usize, usize)> = shown.iter().map(|version| (*version, *version)).collect();
        while let Some((write, successor)) = pending.pop() {
            for &parent in self.parents[write]
                .iter()
                .filter(|parent| **parent >= oldest_replaced)
            {
                if !std::mem::replace(&mut is_reached[parent - oldest_replaced], true) {
                    pending.push((parent, successor));
                    if shown.contains(&parent) {
                        self.returns[parent].get_or_insert((successor, read));
                    }
                }
            }
        }
    }

    fn check_once(&self, checker: &mut Checker<'_>) {
        for (index, write) in self.key.writes.iter().enumerate() {
            if write.is_repeated() {
                checker
                    .judgement
                    .exempt(Exemption::RepeatedByClient, self.is_applied_twice[index].into());
                checker
                    .judgement
                    .skip(Skip::Retried, (!self.is_applied_twice[index]).into());
                continue;
            }
            checker.count(Guarantee::Once, 1);
            let facts = || self.key.violation(Other).write(write.id);
            if self.is_applied_twice[index] {
                let why = "was sent once, but clients got two versions of it";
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
        for (index, parents) in self.parents.iter().enumerate().rev() {
            if let Some(successor) = counts(index).then_some(index).or(successors[index]) {
                parents
                    .iter()
                    .for_each(|parent| successors[*parent] = Some(successor));
            }
        }
        successors
    }

    /// Returns the exemption under which `write` may reappear after being superseded.
    fn excuse_return(&self, checker: &Checker<'_>, write: usize) -> Option<Exemption> {
        // A register's value does not reveal which attempt assigned it.
        let may_be_applied_twice = self.is_applied_twice[write] || self.key.kind == KeyKind::Register;
        if may_be_applied_twice && self.key.writes[write].is_repeated() {
            return Some(Exemption::RepeatedByClient);
        }
        let Observations {
            forgotten, revived, ..
        } = checker.observations;
        let id = &self.key.writes[write].id;
        if revived.contains(id) {
            Some(Exemption::OldDataKept)
        } else {
            forgotten.contains(id).then_some(Exemption::PrunedPast)
        }
    }

    fn check_stays_deleted(&mut self, checker: &mut Checker<'_>) {
        let writes = &self.key.writes;
        let is_acked = |index: usize| match self.key.kind {
            KeyKind::Register => checker.lasting_outcome(&writes[index]) == Outcome::Acked,
            _ => writes[index].outcome() == Outcome::Acked,
        };
        let acked = self.successors(is_acked);
        let lasting =
            self.successors(|index| is_acked(index) && checker.undo_exemption(&writes[index]).is_none());
        checker.count(Guarantee::StaysDeleted, lasting.iter().flatten().count());
        for read in &self.key.final_reads {
            for index in self.shown(read) {
                if let Some(successor) = lasting[index] {
                    self.returns[index] = Some((successor, read));
                } else if let Some(exemption) =
                    acked[index].and_then(|by| checker.undo_exemption(&writes[by]))
                {
                    checker.exempt(exemption);
                }
            }
        }
        for (index, found) in self.returns.iter().enumerate() {
            // A tombstone that reappears is invisible to clients.
            let Some((successor, read)) = found.filter(|_| writes[index].change != Change::Delete) else {
                continue;
            };
            let facts = self
                .key
                .violation(Returned)
                .write(writes[index].id)
                .successor(writes[successor].id);
            match self.excuse_return(checker, index) {
                // Already counted by `check_once`.
                Some(Exemption::RepeatedByClient) if self.is_applied_twice[index] => {}
                Some(exemption) => checker.exempt(exemption),
                None => {
                    checker.report(
                        Guarantee::StaysDeleted,
                        facts.node(read.node).at_ns(read.ended_ns),
                        || {
                            let node = read.node;
                            let when = seconds(read.ended_ns);
                            let id = writes[index].id;
                            format!(
                                "at {when} n{node} shows {id}, although the client of {} had seen it",
                                self.describe(successor)
                            )
                        },
                    );
                }
            }
        }
    }

    /// Returns which writes are accounted for by `read`: its versions, the deletes that may have been
    /// applied, and everything their clients had seen. A tombstone need not be returned, but a delete was not
    /// applied if something it deletes is returned.
    fn survivors(&self, checker: &Checker<'_>, read: &Read) -> Vec<bool> {
        let writes = &self.key.writes;
        let mut survives = vec![false; writes.len()];
        self.shown(read)
            .into_iter()
            .for_each(|index| survives[index] = true);
        let mut is_shown_or_later = vec![false; writes.len()];
        for (index, write) in writes.iter().enumerate() {
            let has_seen_shown = self.parents[index]
                .iter()
                .any(|parent| is_shown_or_later[*parent]);
            is_shown_or_later[index] =
                has_seen_shown || (survives[index] && self.excuse_return(checker, index).is_none());
            let is_applied = match write.outcome() {
                Outcome::Acked if checker.undo_exemption(write).is_none() => true,
                Outcome::Acked | Outcome::Unknown => !has_seen_shown,
                Outcome::Refused => false,
            };
            survives[index] |= deletes(checker, write) && is_applied;
        }
        let successors = self.successors(|index| survives[index]);
        survives
            .iter()
            .zip(successors)
            .map(|(survives, successor)| *survives || successor.is_some())
            .collect()
    }

    /// Returns which acknowledged writes are concurrent with another one, meaning that neither client had
    /// seen the other's write.
    fn concurrent(&self) -> Vec<bool> {
        let mut is_concurrent = vec![false; self.parents.len()];
        let mut is_replaced = vec![false; self.parents.len()];
        let mut heads: Vec<usize> = Vec::new();
        for (index, write) in self.key.writes.iter().enumerate() {
            self.parents[index]
                .iter()
                .for_each(|parent| is_replaced[*parent] = true);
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

    fn keeps_one_value(&self, write: &Write) -> bool {
        match &self.key.kind {
            KeyKind::OneValue(period) => write.began_ns() <= *period.end(),
            kind => *kind == KeyKind::Register,
        }
    }

    /// Returns the surviving writes that may have displaced others in a single-value bucket. A delete that
    /// started after a returned value had been applied has lost to that value, and so displaces nothing.
    fn possible_winners(&self, checker: &Checker<'_>, read: &Read, survives: &[bool]) -> Vec<&'a Write> {
        let writes = &self.key.writes;
        let has_one_value = matches!(&self.key.kind, KeyKind::OneValue(period) if *period.end() == u64::MAX);
        let shown = self
            .shown(read)
            .into_iter()
            .filter(|index| self.excuse_return(checker, *index).is_none());
        let values = shown
            .map(|index| &writes[index])
            .filter(|write| !deletes(checker, write));
        let shown_ns = values.map(applied_by_ns).max().filter(|_| has_one_value);
        let has_lost =
            |write: &Write| deletes(checker, write) && shown_ns.is_some_and(|ns| ns < write.began_ns());
        let survivors = writes.iter().zip(survives).filter(|(_, survives)| **survives);
        survivors
            .map(|(write, _)| write)
            .filter(|write| !has_lost(write))
            .collect()
    }

    fn check_kept(&self, checker: &mut Checker<'_>, read: &Read) {
        let writes = &self.key.writes;
        let survives = self.survivors(checker, read);
        let is_concurrent = self.concurrent();
        let winners = self.possible_winners(checker, read, &survives);
        let last_begin_ns = winners.iter().copied().map(Write::began_ns).max();
        let last_effect_ns = winners.iter().copied().map(applied_by_ns).max();
        let has_true_order = checker.observations.has_exact_clocks && self.key.kind != KeyKind::Register;
        for (index, write) in writes.iter().enumerate() {
            if write.outcome() != Outcome::Acked || write.change == Change::Delete {
                continue;
            }
            let keeps_one_value = self.keeps_one_value(write);
            let must_be_sibling = is_concurrent[index] && !keeps_one_value;
            checker.count(Guarantee::Kept, 1);
            checker.count(Guarantee::AllShown, must_be_sibling.into());
            if survives[index] {
                continue;
            }
            if keeps_one_value && last_effect_ns.is_some_and(|ns| !has_true_order || ns >= write.began_ns()) {
                let is_overwritten =
                    self.key.kind == KeyKind::Register || last_begin_ns >= Some(write.ended_ns());
                checker
                    .judgement
                    .exempt(Exemption::OneValueBucket, (!is_overwritten).into());
            } else if let Some(exemption) = checker.undo_exemption(write) {
                checker.exempt(exemption);
            } else {
                let sentence = || {
                    let shown: Vec<String> = versions(read).iter().map(|(id, _)| id.to_string()).collect();
                    let write = self.describe(index);
                    let node = read.node;
                    let shown = shown.join(" ");
                    format!(
                        "{write} is gone: at the end n{node} shows [{shown}], and no write that had seen it"
                    )
                };
                let facts = self.key.violation(Lost).write(write.id).node(read.node);
                checker.report(Guarantee::Kept, facts.clone(), sentence);
                if must_be_sibling && !versions(read).is_empty() {
                    checker.report(Guarantee::AllShown, facts, sentence);
                }
            }
        }
    }
}
