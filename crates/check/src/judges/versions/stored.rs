//! Compares the writes of a key with what it holds at the end, which is one more final read. It can show tombstones,
//! and the versions that a single-value bucket hides from clients.

use super::{Lineage, index_of, versions};
use crate::history::{Outcome, WriteId};
use crate::judges::HistoryChecker;
use crate::observations::{Change, Write};
use crate::verdict::{LostWrite, seconds};
use crate::violation::ViolationKind;

/// Returns whether `write` was acknowledged, and no operator has rolled its period back.
fn is_acked(checker: &HistoryChecker<'_>, write: &Write) -> bool {
    let mut rollbacks = checker.observations.rollbacks.iter();
    write.outcome() == Outcome::Acked && !rollbacks.any(|period| write.overlaps(period))
}

impl Lineage<'_> {
    pub(super) fn check_stored(&mut self, checker: &mut HistoryChecker<'_>) {
        let key = self.key;
        for write in &key.writes {
            let is_acked = is_acked(checker, write);
            let counts = &mut checker.judgement.stored.writes;
            counts.acked += u64::from(is_acked);
            counts.deletes += u64::from(is_acked && write.change == Change::Delete);
            counts.replacing += u64::from(is_acked && !write.seen.is_empty());
            counts.refused += u64::from(write.outcome() == Outcome::Refused);
        }

        let Some(stored) = key.stored.as_deref().or(key.final_reads.last().map(versions)) else {
            return;
        };
        for &(id, tag) in stored {
            if let Some(index) = index_of(key, id) {
                self.is_applied_twice[index] |= *self.tags[index].get_or_insert(tag) != tag;
            }
        }

        let is_held = self.mark(stored);
        self.find_lost(checker, &is_held);
        self.find_wrongly_held(checker, &is_held);
    }

    fn find_lost(&self, checker: &mut HistoryChecker<'_>, is_held: &[bool]) {
        let writes = &self.key.writes;
        for (write, survives) in writes.iter().zip(self.survivors(checker, is_held, |_| false)) {
            if survives || !is_acked(checker, write) {
                continue;
            }

            let acked_ns = write.acked_ns().unwrap_or_default();
            let mut what = format!("{}, acknowledged at {}", self.name(write), seconds(acked_ns));
            if !write.acked_by.is_empty() {
                what += " by ";
                what += &Vec::from_iter(write.acked_by.iter().map(|node| format!("n{node}"))).join("+");
            }

            let held = writes.iter().zip(is_held).filter(|(_, is_held)| **is_held);
            checker.judgement.stored.lost.push(LostWrite {
                write: write.id,
                key: self.key.name.clone(),
                acked_ns,
                instead: held.map(|(write, _)| write.id).collect(),
                what,
            });
        }
    }

    fn find_wrongly_held(&self, checker: &mut HistoryChecker<'_>, is_held: &[bool]) {
        let writes = &self.key.writes;
        // A destroyed write is reported as lost, and no node can know what it had replaced.
        let destroyed = &checker.observations.destroyed;
        let acked = self
            .successors(|index| is_acked(checker, &writes[index]) && !destroyed.contains(&writes[index].id));
        let held = self.successors(|index| is_held[index]);

        for (index, write) in writes.iter().enumerate().filter(|(index, _)| is_held[*index]) {
            let is_excused = self.excuse_return(checker, index).is_some();
            let verdict = &mut checker.judgement.stored;
            if write.outcome() == Outcome::Refused {
                let at = seconds(write.ended_ns());
                let sentence = format!("{} is there, although it was refused at {at}", self.name(write));
                let facts = self.key.violation(ViolationKind::Other).write(write.id);
                verdict
                    .refused_but_done
                    .push(facts.found_by("RefusedNotDone", sentence));
            }

            if is_excused {
                verdict.explained += u64::from(acked[index].or(held[index]).is_some());
                continue;
            }
            let facts = |kind, successor: usize| {
                self.key
                    .violation(kind)
                    .write(write.id)
                    .successor(writes[successor].id)
            };
            if let Some(successor) = acked[index] {
                let sentence = self.describe_superseded(write.id, "is shown again", &writes[successor]);
                verdict
                    .resurrected
                    .push(facts(ViolationKind::Returned, successor).found_by("NoResurrect", sentence));
            }
            if let Some(successor) = held[index] {
                let sentence = self.describe_superseded(write.id, "is a sibling", &writes[successor]);
                verdict
                    .false_siblings
                    .push(facts(ViolationKind::KeptBeside, successor).found_by("SiblingBound", sentence));
            }
        }
    }

    fn name(&self, Write { id, client, what, .. }: &Write) -> String {
        format!("{id} of client c{client} ({what} in {})", self.key.name)
    }

    fn describe_superseded(&self, old: WriteId, state: &str, successor: &Write) -> String {
        let Write { id, client, what, .. } = successor;
        let result = match successor.acked_ns() {
            Some(acked_ns) => format!("acknowledged at {}", seconds(acked_ns)),
            None => "never acknowledged".into(),
        };
        let key = &self.key.name;
        format!("{old} of {key} {state}, although {id} of client c{client} ({what}), {result}, had seen it")
    }
}
