//! Finds entries in a log. Every merge and every read of a value looks for retries, and nearly always finds none.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use super::chunks::Chunk;
use super::{LoggedRequest, RequestLog};
use crate::model::encodings::attempt::RequestHash;
use crate::model::id::{NodeId, RequestId};
use crate::model::version::Dot;

/// A bit for each of some request hashes, with which a scan passes over most others.
struct Filter([u64; 512]);

impl Filter {
    const EMPTY: Self = Self([0; 512]);

    fn position(request: u64) -> (usize, u64) {
        ((request / 64 % 512) as usize, 1 << (request % 64))
    }

    fn may_contain(&self, request: u64) -> bool {
        let (word, bit) = Self::position(request);
        self.0[word] & bit != 0
    }

    fn insert(&mut self, request: u64) {
        let (word, bit) = Self::position(request);
        self.0[word] |= bit;
    }
}

impl RequestLog {
    /// Returns whether the log has an attempt of `request`.
    pub fn contains(&self, request: RequestId) -> bool {
        !self.attempts_of([RequestHash::of(request).0]).is_empty()
    }

    pub(super) fn entry(&self, dot: Dot) -> Option<&LoggedRequest> {
        let chunks = self.chunks();
        let chunk = chunks.get(chunks.partition_point(|chunk| chunk.last().dot < dot))?;
        let index = chunk.entries.binary_search_by_key(&dot, |entry| entry.dot).ok()?;
        Some(&chunk.entries[index])
    }

    pub(super) fn chunks_of(&self, node: NodeId) -> impl DoubleEndedIterator<Item = &Arc<Chunk>> {
        let chunks = self.chunks().iter();
        chunks.filter(move |chunk| chunk.first().dot.actor.node == node)
    }

    /// Returns the entries of `requests`, in the order of their dots.
    pub(super) fn attempts_of(&self, requests: impl IntoIterator<Item = u64>) -> Vec<&Arc<LoggedRequest>> {
        let mut requests: Vec<u64> = requests.into_iter().collect();
        if requests.is_empty() || self.is_empty() {
            return Vec::new();
        }
        requests.sort_unstable();
        let mut filter = Filter::EMPTY;
        for &request in &requests {
            filter.insert(request);
        }

        let mut found = Vec::new();
        for chunk in self.chunks() {
            for (index, &[request, ..]) in chunk.rows.iter().enumerate() {
                if filter.may_contain(request) && requests.binary_search(&request).is_ok() {
                    found.push(&chunk.entries[index]);
                }
            }
        }
        found
    }

    /// Returns the entries of numbered retries.
    pub(super) fn retries(&self) -> impl Iterator<Item = &Arc<LoggedRequest>> {
        let chunks = self.chunks().iter().filter(|chunk| chunk.has_retries);
        chunks
            .flat_map(|chunk| &chunk.entries)
            .filter(|entry| entry.effect.attempt > 0)
    }

    /// Returns the requests that have several entries with increments.
    pub(super) fn repeated_increments(&self) -> BTreeSet<u64> {
        let Some(content) = self.0.as_ref().filter(|_| self.increments_bytes() > 0) else {
            return BTreeSet::new();
        };
        let find = || Box::new(self.find_repeated_increments());
        content.repeated_increments.get_or_init(find).clone()
    }

    fn find_repeated_increments(&self) -> BTreeSet<u64> {
        let mut filter = Filter::EMPTY;
        let mut suspects = Vec::new();
        for chunk in self.chunks() {
            for &request in &chunk.counted {
                if filter.may_contain(request) {
                    suspects.push(request);
                }
                filter.insert(request);
            }
        }

        let mut seen = BTreeSet::new();
        let mut repeated = BTreeSet::new();
        for entry in self.attempts_of(suspects) {
            if entry.has_increments() && !seen.insert(entry.request) {
                repeated.insert(entry.request);
            }
        }
        repeated
    }
}
