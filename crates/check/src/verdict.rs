//! Runs all checks of a history against the replicas' final state, and describes the violations.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::convergence::diverged;
use crate::durability::lost;
use crate::history::{Copies, Copy, History, Operation, Outcome, WriteId};
use crate::knowledge::held_by_any;
use crate::supersession::{SupersededVersion, false_siblings, refused_but_done, resurrected};

/// The result of [`check_history`]. All lists are empty if every invariant held.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Verdict {
    /// The number of acknowledged writes in the history, including the lost ones.
    pub acked_writes: u64,
    /// The violations of `NoLostAck`, in write ID order.
    pub lost: Vec<LostWrite>,
    /// The violations of `Converge`, in key order.
    pub diverged: Vec<DivergedKey>,
    /// One sentence for each superseded version that reappeared (`NoResurrect`).
    pub resurrected: Vec<String>,
    /// One sentence for each sibling that another sibling superseded (`SiblingBound`).
    pub false_siblings: Vec<String>,
    /// The number of superseded versions that are held for a harmless reason. They are not in the two lists
    /// above.
    pub explained: u64,
    /// One sentence for each write that was applied despite being refused (`RefusedNotDone`).
    pub refused_but_done: Vec<String>,
}

/// Explanations from an observer inside the cluster, such as the simulator. Without an observer, use
/// [`Explanations::NONE`].
#[derive(Clone, Copy)]
pub struct Explanations<'a> {
    /// Explains how a write was lost, as the end of a sentence, such as `was dropped at n3 at 2.40 s in
    /// favour of w19, whose clock was ahead`.
    pub cause: &'a dyn Fn(WriteId) -> Option<String>,
    /// Returns whether a superseded write may harmlessly reappear. This can happen if a causal history that
    /// contained it was pruned, or if its request was applied twice.
    pub may_return: &'a dyn Fn(WriteId) -> bool,
}

impl Explanations<'_> {
    /// For runs without an observer: gives no causes, and allows no write to reappear.
    pub const NONE: Explanations<'static> = Explanations {
        cause: &|_| None,
        may_return: &|_| false,
    };
}

impl fmt::Debug for Explanations<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Explanations")
    }
}

/// An acknowledged write that no replica holds, and that no held write supersedes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostWrite {
    /// A copy of the entry in the [`History`]. Its outcome is always `Acked`.
    pub write: Operation,
    /// The writes that the replicas hold instead. None of their clients had seen the lost write.
    pub instead: BTreeSet<WriteId>,
    /// One sentence describing the lost write and, if known, the cause.
    pub why: String,
}

/// A key for which two replicas hold different sets of versions at the end of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DivergedKey {
    /// The key, spelled as in [`Copies`].
    pub key: String,
    /// The versions that each replica holds.
    pub copies: Vec<Copy>,
}

impl Verdict {
    /// Returns `true` if no invariant was violated.
    pub fn is_green(&self) -> bool {
        self.lost.is_empty()
            && self.diverged.is_empty()
            && self.resurrected.is_empty()
            && self.false_siblings.is_empty()
            && self.refused_but_done.is_empty()
    }
}

/// Checks a history against `copies`, the final state of all replicas. The invariants are:
///
/// - The replicas hold every acknowledged write, or a write whose client had seen it, directly or
///   transitively.
/// - A version that an acknowledged write superseded does not reappear.
/// - No sibling was written by a client that had seen another.
/// - A refused write was not applied.
/// - All replicas of a key hold the same versions.
///
/// Deletes count as writes, but a tombstone may be reaped once no replica holds anything it superseded.
pub fn check_history(history: &History, copies: &Copies, explanations: &Explanations) -> Verdict {
    let lost = lost(history, copies, explanations.may_return)
        .into_iter()
        .map(|write| explain_loss(write, copies, explanations.cause));

    // Sets aside the versions that are held for a harmless reason, and describes the rest.
    let mut explained = BTreeSet::new();
    let mut describe_unexplained = |versions: Vec<SupersededVersion>, state| {
        let mut sentences = Vec::new();
        for version in versions {
            if (explanations.may_return)(version.old) {
                explained.insert(version.old);
            } else {
                sentences.push(describe_superseded(history, version, state));
            }
        }
        sentences
    };
    let resurrected = describe_unexplained(resurrected(history, copies), "is shown again");
    let false_siblings = describe_unexplained(false_siblings(history, copies), "is a sibling");

    Verdict {
        acked_writes: history.acked().count() as u64,
        resurrected,
        false_siblings,
        explained: explained.len() as u64,
        lost: lost.collect(),
        diverged: diverged(copies),
        refused_but_done: refused_but_done(history, copies)
            .into_iter()
            .map(describe_refused)
            .collect(),
    }
}

fn describe_superseded(history: &History, found: SupersededVersion, state: &str) -> String {
    let SupersededVersion { old, successor } = found;
    let Some(writer) = history.write(successor) else {
        return format!("{old} {state} beside {successor}");
    };

    let result = match writer.outcome {
        Outcome::Acked => format!("acknowledged at {}", seconds(writer.ended_ns)),
        Outcome::Refused | Outcome::Unknown => "never acknowledged".into(),
    };
    let Operation {
        key, client, what, ..
    } = writer;
    format!(
        "{old} of {key} {state}, although {successor} of client c{client} ({what}), {result}, had seen it"
    )
}

fn describe_refused(write: &Operation) -> String {
    let Operation {
        id,
        client,
        what,
        key,
        ..
    } = write;
    let at = seconds(write.ended_ns);
    format!("{id} of client c{client} ({what} in {key}) is there, although it was refused at {at}")
}

fn explain_loss(write: &Operation, copies: &Copies, cause: &dyn Fn(WriteId) -> Option<String>) -> LostWrite {
    let copies = copies.get(&write.key).map_or(&[][..], Vec::as_slice);
    let instead = held_by_any(copies);
    let cause = cause(write.id).unwrap_or_else(|| {
        let names: Vec<String> = instead.iter().map(ToString::to_string).collect();
        format!(
            "is gone: no replica has it, or a later write whose client had read it (they have [{}])",
            names.join(", ")
        )
    });

    let by = if write.acked_by.is_empty() {
        String::new()
    } else {
        format!(" by {}", write.acked_by.join("+"))
    };
    let Operation {
        id,
        client,
        what,
        key,
        ..
    } = write;
    let at = seconds(write.ended_ns);
    let why = format!("{id} of client c{client} ({what} in {key}), acknowledged at {at}{by}, {cause}");

    LostWrite {
        write: write.clone(),
        instead,
        why,
    }
}

/// Formats nanoseconds as `12.345 s`, without floating-point numbers.
pub(crate) fn seconds(ns: u64) -> String {
    format!("{}.{:03} s", ns / 1_000_000_000, ns / 1_000_000 % 1_000)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(id: u64, seen: &[u64], outcome: Outcome) -> Operation {
        Operation {
            id: WriteId(id),
            client: 1,
            key: "cart".into(),
            seen: seen.iter().copied().map(WriteId).collect(),
            deletes: false,
            what: format!("adds item {id}"),
            outcome,
            ended_ns: id * 1_000_000,
            acked_by: vec!["n1".into(), "n2".into()],
        }
    }

    fn history(writes: &[Operation]) -> History {
        let mut history = History::default();
        for write in writes {
            history.record(write.clone());
        }
        history
    }

    fn copies(held: &[&[u64]]) -> Copies {
        let copy = |(i, ids): (usize, &&[u64])| Copy {
            node: format!("n{}", i + 1),
            versions: ids.iter().copied().map(WriteId).collect(),
        };
        [("cart".to_string(), held.iter().enumerate().map(copy).collect())].into()
    }

    #[test]
    fn a_write_is_not_lost_if_a_later_write_had_seen_it() {
        let history = history(&[
            write(1, &[], Outcome::Acked),
            write(2, &[1], Outcome::Unknown),
            write(3, &[2], Outcome::Acked),
            write(4, &[], Outcome::Acked),
        ]);
        assert!(check_history(&history, &copies(&[&[3, 4], &[3, 4]]), &Explanations::NONE).is_green());
    }

    #[test]
    fn a_lost_write_is_reported_with_its_cause() {
        let history = history(&[write(1, &[], Outcome::Acked), write(2, &[], Outcome::Acked)]);
        let verdict = check_history(
            &history,
            &copies(&[&[2], &[2]]),
            &Explanations {
                cause: &|_| Some("was dropped at n3".into()),
                ..Explanations::NONE
            },
        );
        assert_eq!(verdict.acked_writes, 2);
        assert_eq!(verdict.lost.len(), 1);
        assert_eq!(
            verdict.lost[0].why,
            "w1 of client c1 (adds item 1 in cart), acknowledged at 0.001 s by n1+n2, was dropped at n3"
        );
        assert_eq!(verdict.lost[0].instead, [WriteId(2)].into());
    }

    #[test]
    fn unacknowledged_writes_may_survive_or_vanish() {
        let history = history(&[write(1, &[], Outcome::Unknown), write(2, &[], Outcome::Unknown)]);
        assert!(check_history(&history, &copies(&[&[], &[]]), &Explanations::NONE).is_green());
        let kept = check_history(&history, &copies(&[&[1], &[1]]), &Explanations::NONE);
        assert!(kept.lost.is_empty() && kept.resurrected.is_empty());
    }

    #[test]
    fn a_write_is_lost_if_no_replica_holds_its_key() {
        let history = history(&[write(1, &[], Outcome::Acked)]);
        assert_eq!(
            check_history(&history, &Copies::new(), &Explanations::NONE)
                .lost
                .len(),
            1
        );
    }

    #[test]
    fn differing_replicas_are_reported() {
        let history = history(&[write(1, &[], Outcome::Acked), write(2, &[1], Outcome::Acked)]);
        let verdict = check_history(&history, &copies(&[&[2], &[1]]), &Explanations::NONE);
        assert!(verdict.lost.is_empty());
        assert_eq!(verdict.diverged.len(), 1);
    }

    fn delete(id: u64, seen: &[u64], outcome: Outcome) -> Operation {
        Operation {
            deletes: true,
            what: "deletes the cart".into(),
            ..write(id, seen, outcome)
        }
    }

    #[test]
    fn a_delete_may_vanish_once_nothing_that_it_superseded_is_held() {
        let acked = Outcome::Acked;
        let history = history(&[
            write(1, &[], acked),
            write(2, &[1], acked),
            delete(3, &[2], acked),
        ]);
        let judged = |held: &[&[u64]]| check_history(&history, &copies(held), &Explanations::NONE);
        assert!(judged(&[&[3], &[3]]).is_green());
        assert!(
            judged(&[&[], &[]]).is_green(),
            "the writes that a reaped tombstone had replaced are not lost"
        );
        let back = judged(&[&[1], &[1]]);
        let lost: Vec<WriteId> = back.lost.iter().map(|lost| lost.write.id).collect();
        assert_eq!(
            lost,
            [WriteId(2), WriteId(3)],
            "the delete is undone, and the write before it is gone"
        );
        assert_eq!(
            back.resurrected,
            [
                "w1 of cart is shown again, although w2 of client c1 (adds item 2), acknowledged at \
                 0.002 s, had seen it"
            ]
        );
    }

    #[test]
    fn a_harmless_return_does_not_count_against_a_reaped_delete() {
        let acked = Outcome::Acked;
        let history = history(&[
            write(1, &[], acked),
            write(2, &[1], acked),
            delete(3, &[2], acked),
        ]);
        let done_twice = Explanations {
            may_return: &|id| id == WriteId(1),
            ..Explanations::NONE
        };
        let judged = |held: &[&[u64]]| check_history(&history, &copies(held), &done_twice);
        assert!(judged(&[&[1], &[1]]).is_green());
        assert_eq!(
            judged(&[&[2], &[2]]).lost.len(),
            1,
            "w2 came back, and nothing explains that"
        );
    }

    #[test]
    fn a_reaped_delete_explains_only_writes_that_its_client_had_seen() {
        let acked = Outcome::Acked;
        let beside = history(&[write(1, &[], acked), write(2, &[], acked), delete(3, &[1], acked)]);
        assert!(check_history(&beside, &copies(&[&[2], &[2]]), &Explanations::NONE).is_green());
        assert_eq!(
            check_history(&beside, &copies(&[&[], &[]]), &Explanations::NONE)
                .lost
                .len(),
            1,
            "w2 was concurrent with it"
        );
        let refused = history(&[write(1, &[], acked), delete(2, &[1], Outcome::Refused)]);
        assert_eq!(
            check_history(&refused, &copies(&[&[], &[]]), &Explanations::NONE)
                .lost
                .len(),
            1
        );
    }

    #[test]
    fn superseded_siblings_are_reported_unless_they_are_explained() {
        let history = history(&[
            write(1, &[], Outcome::Acked),
            write(2, &[1], Outcome::Unknown),
            write(3, &[2], Outcome::Unknown),
        ]);
        let copies = copies(&[&[1, 3], &[1, 3]]);
        let verdict = check_history(&history, &copies, &Explanations::NONE);
        assert_eq!(
            verdict.resurrected,
            [] as [&str; 0],
            "nothing acknowledged had seen it"
        );
        assert_eq!(
            verdict.false_siblings,
            [
                "w1 of cart is a sibling, although w3 of client c1 (adds item 3), never acknowledged, \
                 had seen it"
            ]
        );
        let pruned = check_history(
            &history,
            &copies,
            &Explanations {
                may_return: &|id| id == WriteId(1),
                ..Explanations::NONE
            },
        );
        assert!(pruned.is_green());
        assert_eq!(pruned.explained, 1);
    }

    #[test]
    fn refused_writes_must_not_be_held() {
        let history = history(&[write(1, &[], Outcome::Refused)]);
        assert_eq!(
            check_history(&history, &copies(&[&[1], &[1]]), &Explanations::NONE).refused_but_done,
            ["w1 of client c1 (adds item 1 in cart) is there, although it was refused at 0.001 s"]
        );
    }
}
