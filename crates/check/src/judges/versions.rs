//! Judges plain values and registers. A write replaces the versions that its client had seen, and what their clients
//! had seen in turn.
//!
//! A read during the run may be stale, so it proves little: only that a write was done twice or in spite of a refusal,
//! or that a version stands beside one that has replaced it. The final reads must show exactly what is left.

use super::{Court, describe};
use crate::history::{Outcome, WriteId};
use crate::judgement::{Exemption, Guarantee};
use crate::observations::{Change, KeyHistory, KeyKind, Observations, Read, Reading, Write};
use crate::verdict::seconds;
use crate::violation::ViolationKind::{Lost, Other, Returned};

/// The writes of one key. Each is named by its index in [`KeyHistory::writes`].
struct Lineage<'a> {
    key: &'a KeyHistory,
    /// The writes that the client of each write had seen. They all have lower indices.
    parents: Vec<Vec<usize>>,
    has_child: Vec<bool>,
    /// The tag with which each write was first shown.
    tags: Vec<Option<u64>>,
    is_done_twice: Vec<bool>,
    /// A read has shown the write although it was replaced: beside the replacement, or at the end.
    returns: Vec<Option<(usize, &'a Read)>>,
}

pub(super) fn judge(court: &mut Court<'_>, key: &KeyHistory) {
    let mut lineage = Lineage::new(key);
    for read in key.reads.iter().chain(&key.final_reads) {
        lineage.examine(court, read);
    }
    lineage.judge_once(court);
    lineage.judge_stays_deleted(court);
    for (number, read) in key.final_reads.iter().enumerate() {
        if key.final_reads[..number].iter().all(|earlier| earlier.value != read.value) {
            lineage.judge_kept(court, read);
        }
    }
}

fn versions(read: &Read) -> &[(WriteId, u64)] {
    if let Reading::Versions(versions) = &read.value { versions } else { &[] }
}

fn index_of(key: &KeyHistory, id: WriteId) -> Option<usize> {
    key.writes.binary_search_by_key(&id, |write| write.id).ok()
}

impl<'a> Lineage<'a> {
    fn new(key: &'a KeyHistory) -> Self {
        let count = key.writes.len();
        let parents_of = |(at, write): (usize, &Write)| {
            write.seen.iter().filter_map(|id| index_of(key, *id)).filter(|parent| *parent < at).collect()
        };
        let parents: Vec<Vec<usize>> = key.writes.iter().enumerate().map(parents_of).collect();
        let mut has_child = vec![false; count];
        parents.iter().flatten().for_each(|parent| has_child[*parent] = true);
        let tags = vec![None; count];
        let is_done_twice = vec![false; count];
        let returns = vec![None; count];
        Self { key, parents, has_child, tags, is_done_twice, returns }
    }

    fn describe(&self, write: usize) -> String {
        describe(self.key, &self.key.writes[write])
    }

    fn shown(&self, read: &Read) -> Vec<usize> {
        versions(read).iter().filter_map(|(id, _)| index_of(self.key, *id)).collect()
    }

    /// Takes from `read` what even a stale read proves.
    fn examine(&mut self, court: &mut Court<'_>, read: &'a Read) {
        let mut oldest_replaced = usize::MAX;
        for (id, tag) in versions(read) {
            let Some(at) = index_of(self.key, *id) else {
                let node = read.node;
                let name = &self.key.name;
                let when = seconds(read.ended_ns);
                let facts = self.key.violation(Other).write(*id).node(node).at_ns(read.ended_ns);
                court.convict(Guarantee::Once, facts, || {
                    format!("at {when} n{node} shows {id} in {name}, where nobody wrote it")
                });
                continue;
            };
            self.is_done_twice[at] |= *self.tags[at].get_or_insert(*tag) != *tag;
            if self.has_child[at] && self.returns[at].is_none() {
                oldest_replaced = oldest_replaced.min(at);
            }
        }
        if versions(read).len() < 2 || oldest_replaced == usize::MAX {
            return;
        }
        let shown = self.shown(read);
        let Some(span) = shown.iter().max().map(|newest| newest - oldest_replaced) else { return };
        // Only writes between the oldest and the newest version can link the two.
        let mut is_reached = vec![false; span + 1];
        let mut pending: Vec<(usize, usize)> = shown.iter().map(|version| (*version, *version)).collect();
        while let Some((write, successor)) = pending.pop() {
            for &parent in self.parents[write].iter().filter(|parent| **parent >= oldest_replaced) {
                if !std::mem::replace(&mut is_reached[parent - oldest_replaced], true) {
                    pending.push((parent, successor));
                    if shown.contains(&parent) {
                        self.returns[parent].get_or_insert((successor, read));
                    }
                }
            }
        }
    }

    fn judge_once(&self, court: &mut Court<'_>) {
        for (at, write) in self.key.writes.iter().enumerate() {
            if write.is_repeated() {
                court.judgement.exempt(Exemption::RepeatedByClient, self.is_done_twice[at].into());
                continue;
            }
            court.count(Guarantee::Once, 1);
            let facts = || self.key.violation(Other).write(write.id);
            if self.is_done_twice[at] {
                let why = "was sent once, but clients got two versions of it";
                court.convict(Guarantee::Once, facts(), || format!("{} {why}", self.describe(at)));
            } else if self.tags[at].is_some() && write.outcome() == Outcome::Refused {
                court.convict(Guarantee::Once, facts(), || {
                    format!("{} was shown to a client", self.describe(at))
                });
            }
        }
    }

    /// Returns for each write a later one that had seen it, and for which `counts` is true.
    fn successors(&self, counts: impl Fn(usize) -> bool) -> Vec<Option<usize>> {
        let mut successors = vec![None; self.parents.len()];
        for (at, parents) in self.parents.iter().enumerate().rev() {
            if let Some(successor) = counts(at).then_some(at).or(successors[at]) {
                parents.iter().for_each(|parent| successors[*parent] = Some(successor));
            }
        }
        successors
    }

    /// Returns the reason why `write` may be shown again after it was replaced.
    fn excuse_return(&self, court: &Court<'_>, write: usize) -> Option<Exemption> {
        // The value of a register does not show which attempt has assigned it.
        let may_be_done_twice = self.is_done_twice[write] || self.key.kind == KeyKind::Register;
        if may_be_done_twice && self.key.writes[write].is_repeated() {
            return Some(Exemption::RepeatedByClient);
        }
        let Observations { forgotten, revived, .. } = court.observations;
        let id = &self.key.writes[write].id;
        if revived.contains(id) {
            Some(Exemption::OldDataKept)
        } else {
            forgotten.contains(id).then_some(Exemption::PrunedPast)
        }
    }

    fn judge_stays_deleted(&mut self, court: &mut Court<'_>) {
        let writes = &self.key.writes;
        let is_acked = |at: usize| match self.key.kind {
            KeyKind::Register => court.lasting_outcome(&writes[at]) == Outcome::Acked,
            _ => writes[at].outcome() == Outcome::Acked,
        };
        let acked = self.successors(is_acked);
        let lasting = self.successors(|at| is_acked(at) && court.undoing(&writes[at]).is_none());
        court.count(Guarantee::StaysDeleted, lasting.iter().flatten().count());
        for read in &self.key.final_reads {
            for at in self.shown(read) {
                if let Some(successor) = lasting[at] {
                    self.returns[at] = Some((successor, read));
                } else if let Some(exemption) = acked[at].and_then(|by| court.undoing(&writes[by])) {
                    court.exempt(exemption);
                }
            }
        }
        for (at, found) in self.returns.iter().enumerate() {
            // A tombstone that returns shows a client nothing.
            let Some((successor, read)) = found.filter(|_| writes[at].change != Change::Delete) else {
                continue;
            };
            let facts = self.key.violation(Returned).write(writes[at].id).successor(writes[successor].id);
            match self.excuse_return(court, at) {
                // `judge_once` has counted this write.
                Some(Exemption::RepeatedByClient) if self.is_done_twice[at] => {}
                Some(exemption) => court.exempt(exemption),
                None => {
                    court.convict(
                        Guarantee::StaysDeleted,
                        facts.node(read.node).at_ns(read.ended_ns),
                        || {
                            let node = read.node;
                            let when = seconds(read.ended_ns);
                            let id = writes[at].id;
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

    /// Returns which writes live on after `read`: the versions, the deletes that may have been done, and all that their
    /// clients had seen. A tombstone need not be shown, but a delete was not done if something that it deletes is shown.
    fn survivors(&self, court: &Court<'_>, read: &Read) -> Vec<bool> {
        let writes = &self.key.writes;
        let mut survives = vec![false; writes.len()];
        self.shown(read).into_iter().for_each(|at| survives[at] = true);
        let mut is_shown_or_later = vec![false; writes.len()];
        for (at, write) in writes.iter().enumerate() {
            let has_seen_shown = self.parents[at].iter().any(|parent| is_shown_or_later[*parent]);
            is_shown_or_later[at] =
                has_seen_shown || (survives[at] && self.excuse_return(court, at).is_none());
            let is_done = match write.outcome() {
                Outcome::Acked if court.undoing(write).is_none() => true,
                Outcome::Acked | Outcome::Unknown => !has_seen_shown,
                Outcome::Refused => false,
            };
            let deletes = write.change == Change::Delete || court.observations.expired.contains(&write.id);
            survives[at] |= deletes && is_done;
        }
        let successors = self.successors(|at| survives[at]);
        survives
            .iter()
            .zip(successors)
            .map(|(survives, successor)| *survives || successor.is_some())
            .collect()
    }

    /// Returns which writes were acknowledged beside another one, so that neither client had seen the other write.
    fn concurrent(&self) -> Vec<bool> {
        let mut is_concurrent = vec![false; self.parents.len()];
        let mut is_replaced = vec![false; self.parents.len()];
        let mut heads: Vec<usize> = Vec::new();
        for (at, write) in self.key.writes.iter().enumerate() {
            self.parents[at].iter().for_each(|parent| is_replaced[*parent] = true);
            while heads.pop_if(|head| is_replaced[*head]).is_some() {}
            if write.outcome() == Outcome::Acked {
                if let Some(head) = heads.last() {
                    is_concurrent[*head] = true;
                    is_concurrent[at] = true;
                }
                heads.push(at);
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

    fn judge_kept(&self, court: &mut Court<'_>, read: &Read) {
        let writes = &self.key.writes;
        let survives = self.survivors(court, read);
        let is_concurrent = self.concurrent();
        let survivors =
            || writes.iter().zip(&survives).filter(|(_, survives)| **survives).map(|(write, _)| write);
        let last_begin_ns = survivors().map(Write::began_ns).max();
        // A write without a response, or an earlier attempt of it, may be done at any later time.
        let is_over = |write: &Write| write.outcome() == Outcome::Acked && !write.is_repeated();
        let last_effect_ns =
            survivors().map(|write| if is_over(write) { write.ended_ns() } else { u64::MAX }).max();
        let has_true_order = court.observations.has_exact_clocks && self.key.kind != KeyKind::Register;
        for (at, write) in writes.iter().enumerate() {
            if write.outcome() != Outcome::Acked || write.change == Change::Delete {
                continue;
            }
            let keeps_one_value = self.keeps_one_value(write);
            let must_be_beside = is_concurrent[at] && !keeps_one_value;
            court.count(Guarantee::Kept, 1);
            court.count(Guarantee::AllShown, must_be_beside.into());
            if survives[at] {
                continue;
            }
            if keeps_one_value && last_effect_ns.is_some_and(|ns| !has_true_order || ns >= write.began_ns()) {
                let is_overwritten =
                    self.key.kind == KeyKind::Register || last_begin_ns >= Some(write.ended_ns());
                court.judgement.exempt(Exemption::OneValueBucket, (!is_overwritten).into());
            } else if let Some(exemption) = court.undoing(write) {
                court.exempt(exemption);
            } else {
                let sentence = || {
                    let shown: Vec<String> = versions(read).iter().map(|(id, _)| id.to_string()).collect();
                    let write = self.describe(at);
                    let node = read.node;
                    let shown = shown.join(" ");
                    format!(
                        "{write} is gone: at the end n{node} shows [{shown}], and no write that had seen it"
                    )
                };
                let facts = self.key.violation(Lost).write(write.id).node(read.node);
                court.convict(Guarantee::Kept, facts.clone(), sentence);
                if must_be_beside && !versions(read).is_empty() {
                    court.convict(Guarantee::AllShown, facts, sentence);
                }
            }
        }
    }
}
