//! Sample requests that can explain why a run missed `stale_reads_max` or `availability_min`.

use std::collections::BTreeMap;

use cartwheel_check::{Violation, ViolationKind, WriteId};

use crate::report::{AVAILABILITY, STALE_READS};
use crate::scenario::counter::Counter;
use crate::scenario::expect::ExpectSpec;
use crate::trace::request_name;
use crate::util::words::seconds;
use crate::workload::{Clients, FinishedRequest};

#[derive(Debug, Default)]
pub(crate) struct RequestSamples {
    first_stale_read: Option<Violation>,
    /// For each reason, the number of failures and samples of the 1st, 2nd, 4th, 8th and so on.
    failures: BTreeMap<&'static str, (u64, Vec<Violation>)>,
    slowest: Option<(u64, Violation)>,
}

impl RequestSamples {
    /// Records a finished request. `missed` is the oldest acknowledged write that a get did not return.
    pub fn add(
        &mut self,
        expect: &ExpectSpec,
        clients: &Clients,
        (now_ns, request): (u64, &FinishedRequest),
        missed: Option<WriteId>,
    ) {
        let FinishedRequest {
            client,
            node,
            key,
            kind,
            outcome,
            ..
        } = *request;
        let sample = |of, check, what: String| {
            let name = request_name(request.request);
            let key = clients.key_name(key);
            let facts = Violation::of(of)
                .key(key)
                .request(request.request.0)
                .at_ns(now_ns);
            let facts = facts.client(client as u32 + 1).node(node as u32 + 1);
            facts.found_by(
                check,
                format!("the {kind} {name} of {key} {what} at {}", seconds(now_ns)),
            )
        };
        if let (Some(write), Some(_), None) = (missed, expect.stale_reads_max, &self.first_stale_read) {
            let what = format!("was answered without {write}");
            self.first_stale_read = Some(sample(ViolationKind::StaleRead, STALE_READS, what).write(write));
        }
        if expect.availability_min.value() == 0.0 {
            return;
        }
        let failure = |what| sample(ViolationKind::FailedRequest, AVAILABILITY, what);
        if request.answer.is_none() {
            let (count, samples) = self.failures.entry(outcome).or_default();
            *count += 1;
            samples.extend(count.is_power_of_two().then(|| failure("failed".into())));
        }
        let took_ns = now_ns - request.sent_ns;
        if self
            .slowest
            .as_ref()
            .is_none_or(|(longest_ns, _)| took_ns > *longest_ns)
        {
            self.slowest = Some((
                took_ns,
                failure(format!(
                    "kept its client busy for {}, longer than any other, and ended",
                    seconds(took_ns)
                )),
            ));
        }
    }

    /// Returns the first stale read, and a mid-run failure with the most frequent reason. If missed visits
    /// outnumber those failures, returns the slowest request instead, as an example of what kept the clients
    /// busy.
    pub fn violations(&self, clients: &Clients) -> impl Iterator<Item = Violation> {
        let missed = clients.counts().get(&Counter::MissedVisits).copied().unwrap_or(0);
        let frequent = self.failures.iter().max_by_key(|(_, (count, _))| *count);
        let typical =
            frequent
                .filter(|(_, (count, _))| *count >= missed)
                .map(|(outcome, (count, samples))| {
                    let middle = (count * 2 / 3).max(1).ilog2();
                    samples[middle as usize]
                        .clone()
                        .detail(format!("{count} with `{outcome}`"))
                });
        let slowest = || self.slowest.clone().map(|(_, request)| request);
        self.first_stale_read
            .clone()
            .into_iter()
            .chain(typical.or_else(slowest))
    }
}
