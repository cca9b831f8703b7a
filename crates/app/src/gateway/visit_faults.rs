//! Injects the crash, the lost request or the lost response that a scenario lists for a visit.
//!
//! To the cluster, a crash is a client that falls silent. So a crashed visit keeps running, and its requests
//! time out without being sent. The test then records an unknown outcome in its usual way, whereas the
//! application can neither finish its update nor undo it. Only a visit that does not give up is killed.

use std::collections::BTreeMap;

use cartwheel_core::Key;
use cartwheel_sim::scenario::AppVisit;

/// A crashed visit is killed after this many failed requests, or after this time.
const CRASHED_REQUESTS_MAX: u32 = 32;
const CRASHED_NS_MAX: u64 = 120_000_000_000;
/// The attempts of a lost request fail until its client gives up, which not every task reports.
const LOST_ATTEMPTS_MAX: u32 = 10;

/// What happens to one attempt of a request.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Injection {
    /// The visit crashes instead of sending it.
    Crash,
    AfterCrash,
    LostRequest,
    /// It is a retry of a lost request, or of one whose response was lost.
    LostRetry,
    LostResponse,
}

/// The faults of the running visits, by client.
#[derive(Default)]
pub struct VisitFaults(BTreeMap<usize, Faults>);

#[derive(Default)]
struct Faults {
    crash_after_writes: Option<u32>,
    lose_request: Option<u32>,
    lose_response: Option<u32>,
    requests: u32,
    writes: u32,
    acknowledged_writes: u32,
    lost: Option<Lost>,
    crash: Option<Crash>,
}

/// A request whose retries fail too.
struct Lost {
    /// `None` for a listing.
    key: Option<Key>,
    attempts: u32,
}

struct Crash {
    at_ns: u64,
    failed_requests: u32,
}

impl VisitFaults {
    pub fn begin(&mut self, client: usize, visit: &AppVisit) {
        let faults = Faults {
            crash_after_writes: visit.crash_after_writes,
            lose_request: visit.lose_request,
            lose_response: visit.lose_response,
            ..Faults::default()
        };
        self.0.insert(client, faults);
    }

    pub fn end(&mut self, client: usize) {
        self.0.remove(&client);
    }

    pub fn has_crashed(&self, client: usize) -> bool {
        self.0.get(&client).is_some_and(|faults| faults.crash.is_some())
    }

    /// Returns the clients whose visits have crashed, but keep retrying.
    pub fn overdue(&self, now_ns: u64) -> Vec<usize> {
        let is_overdue = |crash: &Crash| {
            crash.failed_requests >= CRASHED_REQUESTS_MAX || now_ns >= crash.at_ns + CRASHED_NS_MAX
        };
        let overdue = self
            .0
            .iter()
            .filter(|(_, faults)| faults.crash.as_ref().is_some_and(is_overdue));
        overdue.map(|(client, _)| *client).collect()
    }

    pub fn on_read(&mut self, client: usize, key: Option<&Key>) -> Option<Injection> {
        self.0.get_mut(&client)?.on_attempt(key)
    }

    pub fn on_write(&mut self, client: usize, key: &Key, now_ns: u64) -> Option<Injection> {
        let faults = self.0.get_mut(&client)?;
        let is_due = faults
            .crash_after_writes
            .is_some_and(|writes| faults.acknowledged_writes >= writes);
        if is_due && faults.crash.is_none() {
            faults.crash = Some(Crash {
                at_ns: now_ns,
                failed_requests: 0,
            });
            return Some(Injection::Crash);
        }

        faults.writes += 1;
        let loses_response = faults.lose_response == Some(faults.writes);
        faults
            .on_attempt(Some(key))
            .or(loses_response.then_some(Injection::LostResponse))
    }

    pub fn on_acknowledged(&mut self, client: usize) {
        if let Some(faults) = self.0.get_mut(&client) {
            faults.acknowledged_writes += 1;
        }
    }

    pub fn on_lost_response(&mut self, client: usize, key: &Key) {
        if let Some(faults) = self.0.get_mut(&client) {
            faults.lost = Some(Lost {
                key: Some(key.clone()),
                attempts: 1,
            });
        }
    }

    /// Records that a client has stopped retrying a request.
    pub fn on_last_attempt(&mut self, client: usize) {
        let Some(faults) = self.0.get_mut(&client) else {
            return;
        };
        faults.lost = None;
        if let Some(crash) = &mut faults.crash {
            crash.failed_requests += 1;
        }
    }
}

impl Faults {
    fn on_attempt(&mut self, key: Option<&Key>) -> Option<Injection> {
        if self.crash.is_some() {
            return Some(Injection::AfterCrash);
        }
        if let Some(lost) = &mut self.lost
            && lost.key.as_ref() == key
            && lost.attempts < LOST_ATTEMPTS_MAX
        {
            lost.attempts += 1;
            return Some(Injection::LostRetry);
        }

        self.requests += 1;
        if self.lose_request != Some(self.requests) {
            return None;
        }
        self.lost = Some(Lost {
            key: key.cloned(),
            attempts: 1,
        });
        Some(Injection::LostRequest)
    }
}
