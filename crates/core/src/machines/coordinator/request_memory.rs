//! Remembers puts by request ID, so that this node does not apply a retry a second time.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;

use super::recent_puts::{PUTS_MIN, RecentPuts, Retention};
use crate::env::invariants::ends;
use crate::io::boundary::Answer;
use crate::io::quorum::Needs;
use crate::model::id::{OpId, RequestId};
use crate::model::key::Key;
use crate::model::version::Dot;

/// The maximum total size of the remembered responses. Beyond it, older puts keep only their dots, so a retry
/// has to wait for W nodes again.
const ANSWERS_BYTES_MAX: u64 = 16 << 20;

/// Approximate sizes in memory: of a version without its value and causal history, and of a dot.
const VERSION_BYTES: u64 = 128;
const DOT_BYTES: u64 = 40;

#[derive(Clone, Debug)]
pub(crate) enum RequestStatus {
    /// A retry waits for this operation too.
    Running(OpId),
    /// Too few nodes stored the write in time. A retry sends the version again, under the same dot.
    Tried(Dot),
    /// The put succeeded. If its `answer` has been dropped, or a retry needs a stronger quorum, the version
    /// is sent again.
    Done {
        dot: Dot,
        answer: Option<Box<KeptAnswer>>,
    },
}

#[derive(Clone, Debug)]
pub(crate) struct KeptAnswer {
    pub answer: Answer,
    pub met: Needs,
}

/// All running puts, and the recently finished ones that created a version.
#[derive(Debug, Default)]
pub(crate) struct RequestMemory {
    running: BTreeMap<(RequestId, Key), RequestStatus>,
    ended: RecentPuts<RequestStatus>,
    /// The number of slots at the front of `ended` whose responses have been dropped.
    without_answer: usize,
    answers_bytes: u64,
}

impl RequestMemory {
    pub fn status(&self, request: RequestId, key: &Key) -> Option<&RequestStatus> {
        self.running
            .get(&(request, key.clone()))
            .or_else(|| self.ended.get(request, key))
    }

    pub fn record_start(&mut self, request: RequestId, key: &Key, op: OpId) {
        self.forget_ended(request, key);
        self.running
            .insert((request, key.clone()), RequestStatus::Running(op));
    }

    pub fn record_success(
        &mut self,
        request: RequestId,
        key: &Key,
        dot: Dot,
        kept: KeptAnswer,
        retention: Retention,
    ) {
        let fits = bytes_of(&kept.answer).is_some_and(|bytes| bytes <= ANSWERS_BYTES_MAX);
        let status = RequestStatus::Done {
            dot,
            answer: fits.then(|| Box::new(kept)),
        };

        if self.running.remove(&(request, key.clone())).is_none() {
            self.forget_ended(request, key);
        }
        self.insert_ended(request, key, status, retention);
    }

    /// Records that the operation `op` has ended, having issued `dot`. If it did not succeed, the put may be
    /// retried.
    pub fn record_end(
        &mut self,
        request: RequestId,
        key: &Key,
        op: OpId,
        dot: Option<Dot>,
        retention: Retention,
    ) {
        let put = (request, key.clone());
        if matches!(self.running.get(&put), Some(RequestStatus::Running(running)) if *running == op) {
            self.running.remove(&put);
            if let Some(dot) = dot {
                self.insert_ended(request, key, RequestStatus::Tried(dot), retention);
            }
        }
    }

    fn forget_ended(&mut self, request: RequestId, key: &Key) {
        if let Some(status) = self.ended.take(request, key) {
            self.answers_bytes -= status.answer_bytes();
        }
    }

    fn insert_ended(&mut self, request: RequestId, key: &Key, status: RequestStatus, retention: Retention) {
        self.answers_bytes += status.answer_bytes();
        self.ended.push(retention.now, request, key, status);

        while self.ended.exceeds(retention) {
            if let Some(evicted) = self.ended.pop() {
                self.answers_bytes -= evicted.answer_bytes();
            }
            self.without_answer = self.without_answer.saturating_sub(1);
        }
        self.drop_old_answers();
    }

    /// Drops the oldest responses until only the latest [`PUTS_MIN`] puts can have one, and they fit in
    /// [`ANSWERS_BYTES_MAX`]. The dots are kept.
    fn drop_old_answers(&mut self) {
        while self.without_answer + PUTS_MIN < self.ended.len()
            || (self.answers_bytes > ANSWERS_BYTES_MAX && self.without_answer < self.ended.len())
        {
            if let Some(RequestStatus::Done { answer, .. }) = self.ended.at_mut(self.without_answer)
                && let Some(kept) = answer.take()
            {
                self.answers_bytes -= bytes_of(&kept.answer).unwrap_or(0);
            }
            self.without_answer += 1;
        }
    }

    pub fn check_invariants(&self, memory_max: u32, is_running: impl Fn(OpId) -> bool) {
        self.ended.check_invariants(memory_max);
        assert!(
            self.answers_bytes <= ANSWERS_BYTES_MAX,
            "the remembered responses exceed their limit"
        );
        for status in ends(self.running.values()) {
            assert!(
                matches!(status, RequestStatus::Running(op) if is_running(*op)),
                "a put that has ended is remembered as running"
            );
        }
    }
}

impl RequestStatus {
    fn answer_bytes(&self) -> u64 {
        match self {
            Self::Done {
                answer: Some(kept), ..
            } => bytes_of(&kept.answer).unwrap_or(0),
            Self::Done { answer: None, .. } | Self::Running(_) | Self::Tried(_) => 0,
        }
    }
}

/// Returns the approximate size of `answer` in memory, or `None` if it contains a data type. Every operation
/// creates another copy of that.
fn bytes_of(answer: &Answer) -> Option<u64> {
    let seen = answer
        .seen
        .as_ref()
        .map_or(0, |seen| seen.0.entries().len() as u64);

    let mut bytes = DOT_BYTES * seen;
    for version in answer.siblings.versions() {
        if version.is_data_type() {
            return None;
        }
        bytes += version.memory_bytes() + VERSION_BYTES + DOT_BYTES * version.past.entries().len() as u64;
    }
    Some(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::datatype::{DataType, Kind};
    use crate::model::id::{NodeId, StoreId};
    use crate::model::time::{Instant, WallTime};
    use crate::model::version::Value;
    use crate::model::version::{Actor, Expiry, Policy, Siblings, Version, VersionVector};
    use alloc::sync::Arc;
    use alloc::vec;

    const DOT: Dot = Dot {
        actor: Actor {
            node: NodeId(1),
            store: StoreId(1),
            boot: 1,
            sequence: 1,
        },
        counter: 1,
    };

    fn up_to(puts_max: u32) -> Retention {
        Retention {
            now: Instant(0),
            puts_max,
        }
    }

    fn key() -> Key {
        Key::new(b"carts", b"alice")
    }

    fn status(memory: &RequestMemory, request: u128) -> Option<&RequestStatus> {
        memory.status(RequestId(request), &key())
    }

    fn add_tried(memory: &mut RequestMemory, request: u128, op: u64, memory_max: u32) {
        memory.record_start(RequestId(request), &key(), OpId(op));
        memory.record_end(RequestId(request), &key(), OpId(op), Some(DOT), up_to(memory_max));
    }

    fn add_successful(memory: &mut RequestMemory, request: u128, value: Value, memory_max: u32) {
        let past = VersionVector::EMPTY;
        let written_at = WallTime(0);
        let version = Version {
            dot: DOT,
            past,
            request: RequestId(request),
            written_at,
            value,
            expiry: Expiry::NEVER,
            removed: Default::default(),
        };
        let siblings = Siblings::from_versions(vec![version]);
        let answer = Answer::new(&siblings, Policy::KeepSiblings, Some(DOT), vec![NodeId(1)]);
        memory.record_start(RequestId(request), &key(), OpId(1));
        let met = Needs {
            n: 3,
            total: 1,
            homes: 0,
            sloppy: true,
        };
        memory.record_success(
            RequestId(request),
            &key(),
            DOT,
            KeptAnswer { answer, met },
            up_to(memory_max),
        );
    }

    #[test]
    fn forgets_the_oldest_puts_but_not_one_that_runs_again() {
        let mut memory = RequestMemory::default();
        for request in 1..=3 {
            add_tried(&mut memory, request, 1, 2);
        }
        assert!(status(&memory, 1).is_none());
        assert!(matches!(status(&memory, 2), Some(RequestStatus::Tried(DOT))));
        memory.record_start(RequestId(2), &key(), OpId(2));
        add_tried(&mut memory, 4, 3, 2);
        assert!(matches!(
            status(&memory, 2),
            Some(RequestStatus::Running(OpId(2)))
        ));
        memory.record_end(RequestId(2), &key(), OpId(1), Some(DOT), up_to(2));
        assert!(
            matches!(status(&memory, 2), Some(RequestStatus::Running(OpId(2)))),
            "the end of another attempt leaves this one running"
        );
    }

    #[test]
    fn forgets_a_put_that_created_nothing() {
        let mut memory = RequestMemory::default();
        memory.record_start(RequestId(1), &key(), OpId(1));
        memory.record_end(RequestId(1), &key(), OpId(1), None, up_to(2));
        assert!(status(&memory, 1).is_none());
    }

    #[test]
    fn the_same_request_id_for_another_key_is_another_put() {
        let mut memory = RequestMemory::default();
        add_tried(&mut memory, 1, 1, 2);
        assert!(status(&memory, 1).is_some());
        assert!(memory.status(RequestId(1), &Key::new(b"carts", b"bob")).is_none());
    }

    #[test]
    fn keeps_only_the_dots_of_older_puts_when_the_answers_become_too_large() {
        const EACH: usize = 1 << 20;
        let mut memory = RequestMemory::default();
        for request in 1..=100 {
            add_successful(&mut memory, request, Value::Data(vec![0; EACH].into()), 64);
        }
        let kept = (1..=100).filter(|request| {
            matches!(
                status(&memory, *request),
                Some(RequestStatus::Done { answer: Some(_), .. })
            )
        });
        assert!(kept.eq(86..=100), "only 15 responses of just over 1 MiB fit");
        let without_answer = (1..=100).filter(|request| {
            matches!(
                status(&memory, *request),
                Some(RequestStatus::Done {
                    dot: DOT,
                    answer: None
                })
            )
        });
        assert!(without_answer.eq(37..=85));
        // Evicting older puts makes room for new responses.
        for request in 101..=200 {
            add_successful(&mut memory, request, Value::Tombstone, 64);
        }
        assert!((137..=200).all(|request| matches!(
            status(&memory, request),
            Some(RequestStatus::Done { answer: Some(_), .. })
        )));
        assert_eq!(memory.answers_bytes, 64 * VERSION_BYTES);
    }

    #[test]
    fn does_not_keep_answers_that_are_too_large_or_contain_a_data_type() {
        let mut memory = RequestMemory::default();
        add_successful(&mut memory, 1, Value::Tombstone, 64);
        let large = vec![0; usize::try_from(ANSWERS_BYTES_MAX).unwrap()];
        add_successful(&mut memory, 2, Value::Data(large.into()), 64);
        add_successful(
            &mut memory,
            3,
            Value::DataType(Arc::new(DataType::new(Kind::Set))),
            64,
        );
        assert!(
            matches!(
                status(&memory, 1),
                Some(RequestStatus::Done { answer: Some(_), .. })
            ),
            "an oversized response displaces no other"
        );
        assert!(matches!(
            status(&memory, 2),
            Some(RequestStatus::Done {
                dot: DOT,
                answer: None
            })
        ));
        assert!(matches!(
            status(&memory, 3),
            Some(RequestStatus::Done {
                dot: DOT,
                answer: None
            })
        ));
    }
}
