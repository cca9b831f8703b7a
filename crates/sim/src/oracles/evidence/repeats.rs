//! Records the requests that have got more than one dot.

use std::collections::BTreeMap;

use cartwheel_core::Key;
use cartwheel_core::id::RequestId;
use cartwheel_core::replica::Write;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::Expiry;

use super::receipts::RememberedPuts;
use crate::util::lookup::Lookup;

#[derive(Debug, Default)]
pub struct Repeats {
    applied: Lookup<RequestId, ()>,
    /// The requests with several dots, each with whether its client retried it.
    applied_twice: BTreeMap<RequestId, bool>,
    /// The puts that get no excuse for that.
    pub remembered: RememberedPuts,
    /// The number of such requests that have been forgotten.
    applied_twice_earlier: u64,
}

impl Repeats {
    pub fn on_dot(&mut self, request: RequestId, is_retried: bool) {
        if self.applied.insert(request, ()).is_some() {
            self.applied_twice.insert(request, is_retried);
        }
    }

    /// Called after [`Self::on_dot`] if the request has stored a plain value.
    pub fn on_put(&mut self, key: &Key, request: RequestId, write: &Write, written_at: WallTime) {
        // No receipt matches an attempt that has expired.
        if write.expiry != Expiry::NEVER {
            self.remembered.remove(request);
        } else if !self.is_applied_twice(request) {
            self.remembered.insert(request);
        }
        self.remembered.on_attempt(key, request, written_at);
    }

    /// Returns whether `request` was applied twice because its client retried it, and its key may have
    /// forgotten it.
    pub fn is_excused(&self, request: RequestId) -> bool {
        self.applied_twice.get(&request) == Some(&true) && !self.remembered.contains(request)
    }

    /// Returns the requests that are [excused](Self::is_excused).
    pub fn excused(&self) -> impl Iterator<Item = RequestId> {
        let requests = self.applied_twice.keys().copied();
        requests.filter(|request| self.is_excused(*request))
    }

    pub fn is_applied_twice(&self, request: RequestId) -> bool {
        self.applied_twice.contains_key(&request)
    }

    pub fn applied_twice_count(&self) -> u64 {
        self.applied_twice.len() as u64 + self.applied_twice_earlier
    }

    /// `may_be_held` returns whether a disk may still hold a version of a request.
    pub fn forget(&mut self, is_old: impl Fn(RequestId) -> bool, may_be_held: impl Fn(RequestId) -> bool) {
        self.applied.retain(|request, ()| !is_old(*request));
        let forgotten = self
            .applied_twice
            .extract_if(.., |request, _| is_old(*request) && !may_be_held(*request));
        self.applied_twice_earlier += forgotten.count() as u64;
    }
}
