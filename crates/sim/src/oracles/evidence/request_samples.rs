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
    /// The failed requests, by their reason.
    failures: BTreeMap<&'static str, Failures>,
    /// The slowest request, with its duration.
    slowest: Option<(u64, Violation)>,
}

#[derive(Debug, Default)]
struct Failures {
    count: u64,
    /// The 1st, 2nd, 4th, 8th failure and so on.
    samples: Vec<Violation>,
}

impl Failures {
    /// Returns the last sample within the first two thirds of the failures.
    fn middle(&self) -> Violation {
        let index = (self.count * 2 / 3).max(1).ilog2();
        self.samples[index as usize].clone()
    }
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
        let sample = |violation_kind, check, what: String| {
            let kind = <&str>::from(request.kind);
            let name = request_name(request.request);
            let key = clients.key_name(request.key);
            let at = seconds(now_ns);
            Violation::of(violation_kind)
                .key(key)
                .request(request.request.0)
                .at_ns(now_ns)
                .client(request.client.number())
                .node(request.node.number())
                .found_by(check, format!("the {kind} {name} of {key} {what} at {at}"))
        };

        if let Some(write) = missed
            && expect.stale_reads_max.is_some()
            && self.first_stale_read.is_none()
        {
            let what = format!("was answered without {write}");
            self.first_stale_read = Some(sample(ViolationKind::StaleRead, STALE_READS, what).write(write));
        }

        if expect.availability_min.value() == 0.0 {
            return;
        }
        let failure = |what| sample(ViolationKind::FailedRequest, AVAILABILITY, what);
        if request.answer.is_none() {
            let failures = self.failures.entry(request.outcome).or_default();
            failures.count += 1;
            if failures.count.is_power_of_two() {
                failures.samples.push(failure("failed".into()));
            }
        }

        let took_ns = now_ns - request.sent_ns;
        if self
            .slowest
            .as_ref()
            .is_none_or(|(longest_ns, _)| took_ns > *longest_ns)
        {
            let took = seconds(took_ns);
            let what = format!("kept its client busy for {took}, longer than any other, and ended");
            self.slowest = Some((took_ns, failure(what)));
        }
    }

    /// Returns the first stale read, and a mid-run failure with the most frequent reason. If missed visits
    /// outnumber those failures, returns the slowest request instead, as an example of what kept the clients
    /// busy.
    pub fn violations(&self, clients: &Clients) -> impl Iterator<Item = Violation> {
        let missed = clients.counts().get(&Counter::MissedVisits).copied().unwrap_or(0);
        let most_frequent = self.failures.iter().max_by_key(|(_, failures)| failures.count);
        let typical = match most_frequent {
            Some((outcome, failures)) if failures.count >= missed => {
                let detail = format!("{} with `{outcome}`", failures.count);
                Some(failures.middle().detail(detail))
            }
            _ => self.slowest.clone().map(|(_, request)| request),
        };

        self.first_stale_read.clone().into_iter().chain(typical)
    }
}
