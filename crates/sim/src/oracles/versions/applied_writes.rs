//! Records the writes that a coordinator has applied, and decides which may reappear once superseded.

use cartwheel_check::WriteId;
use cartwheel_core::id::RequestId;

use super::once_per_request::OncePerRequestOracle;
use super::siblings::SiblingOracle;
use crate::util::lookup::Lookup;

/// The request that carried out each write.
#[derive(Debug, Default)]
pub struct AppliedWrites(Lookup<WriteId, RequestId>);

impl AppliedWrites {
    pub fn insert(&mut self, write: WriteId, request: RequestId) {
        self.0.insert(write, request);
    }

    pub fn contains(&self, write: WriteId) -> bool {
        self.0.get(&write).is_some()
    }

    pub fn retain(&mut self, keep: impl Fn(&WriteId) -> bool) {
        self.0.retain(|write, _| keep(write));
    }

    /// Returns a predicate for whether a superseded write may reappear. It may if it was retried and applied
    /// twice, if its dot was pruned, or if a node had to keep a stale copy of it.
    pub fn may_return(
        &self,
        once_per_request: &OncePerRequestOracle,
        siblings: &SiblingOracle,
    ) -> impl Fn(WriteId) -> bool {
        move |write| {
            let request = self.0.get(&write);
            request.is_some_and(|request| once_per_request.is_excused(*request)) || siblings.may_return(write)
        }
    }
}
