//! Decides whether the committer applies an update or the node cancels it. Only one of them wins, so each update completes once.

use std::collections::BTreeSet;
use std::sync::Mutex;

use cartwheel_core::storage::Ticket;

use crate::sync::lock;

#[derive(Debug, Default)]
pub struct Cancellations(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The committer takes updates in the order of their tickets.
    last_taken: Option<Ticket>,
    cancelled: BTreeSet<Ticket>,
}

impl Cancellations {
    /// Returns whether the caller must complete the update, because it was not cancelled.
    pub fn take(&self, ticket: Ticket) -> bool {
        let mut state = lock(&self.0);
        state.last_taken = state.last_taken.max(Some(ticket));
        !state.cancelled.remove(&ticket)
    }

    /// Returns whether the caller must complete the update, because the committer never will.
    pub fn cancel(&self, ticket: Ticket) -> bool {
        let mut state = lock(&self.0);
        state.last_taken < Some(ticket) && state.cancelled.insert(ticket)
    }
}
