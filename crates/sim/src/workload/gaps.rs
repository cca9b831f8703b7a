//! Measurement of the longest time for which one key was unavailable.

use std::collections::BTreeSet;
use std::ops::Range;

use crate::util::index::{ClientIndex, KeyIndex};
use crate::util::lookup::Lookup;

/// The gaps in service. A gap starts when a request is sent, and ends when any request for its key succeeds.
/// If no request is in flight after a failure, the gap ends with that failure, unless the next request fails
/// too.
#[derive(Debug, Default)]
pub(super) struct Gaps {
    keys: Lookup<KeyIndex, KeyService>,
    waiting: BTreeSet<InFlight>,
    of_client: Lookup<ClientIndex, InFlight>,
    pub longest_ns: Option<u64>,
}

/// A request in flight. The requests for one key sort together, oldest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct InFlight {
    key: KeyIndex,
    sent_ns: u64,
    client: ClientIndex,
}

#[derive(Debug, Default)]
struct KeyService {
    /// When a request for the key last succeeded.
    succeeded_ns: u64,
    /// The period spanned by the requests that have failed since then.
    failed_ns: Option<Range<u64>>,
}

impl Gaps {
    /// Registers a request, replacing any earlier one of `client`. After a crash, `sent_ns` is the time of
    /// the client's restart.
    pub fn begin(&mut self, client: ClientIndex, key: KeyIndex, sent_ns: u64) {
        let request = InFlight { key, sent_ns, client };
        if let Some(earlier) = self.of_client.insert(client, request) {
            self.waiting.remove(&earlier);
        }
        self.waiting.insert(request);
    }

    /// Ends the request of `client`, and measures the gap up to now.
    pub fn end(&mut self, client: ClientIndex, now_ns: u64, result: Result<(), ()>) {
        let Some(request) = self.of_client.remove(&client) else {
            return;
        };

        let start_of_key = InFlight {
            key: request.key,
            sent_ns: 0,
            client: ClientIndex::FIRST,
        };
        let oldest = *self.waiting.range(start_of_key..).next().unwrap_or(&request);
        self.waiting.remove(&request);

        let service = self.keys.get_or_default(request.key);
        let waiting_since_ns = oldest.sent_ns.max(service.succeeded_ns);
        // Earlier failures belong to this gap if this request failed too, or if some request has been waiting
        // ever since. Otherwise nobody asked for a while, and the key may have been available.
        let from_ns = match service.failed_ns.take() {
            Some(failed) if result.is_err() || waiting_since_ns <= failed.end => failed.start,
            _ => waiting_since_ns,
        };
        self.longest_ns = self.longest_ns.max(Some(now_ns.saturating_sub(from_ns)));

        match result {
            Ok(()) => service.succeeded_ns = now_ns,
            Err(()) => service.failed_ns = Some(from_ns..now_ns),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the longest gap, using a separate client for each request.
    fn longest(requests: &[(u32, Range<u64>, Result<(), ()>)]) -> Option<u64> {
        let mut gaps = Gaps::default();
        for now_ns in 0..100 {
            for (client, (key, span, result)) in ClientIndex::all(requests.len()).zip(requests) {
                if now_ns == span.start {
                    gaps.begin(client, KeyIndex::new(*key), now_ns);
                } else if now_ns == span.end {
                    gaps.end(client, now_ns, *result);
                }
            }
        }
        gaps.longest_ns
    }

    #[test]
    fn a_gap_spans_failures_but_neither_successes_nor_the_silence_after_it() {
        assert_eq!(longest(&[]), None);
        assert_eq!(
            longest(&[(0, 10..11, Err(())), (1, 20..21, Ok(())), (0, 30..31, Err(()))]),
            Some(21)
        );
        assert_eq!(longest(&[(0, 10..20, Err(())), (0, 15..40, Ok(()))]), Some(30));
        assert_eq!(longest(&[(0, 10..20, Err(())), (0, 90..91, Ok(()))]), Some(10));
        assert_eq!(longest(&[(0, 40..41, Ok(())), (0, 10..50, Ok(()))]), Some(31));
    }
}
