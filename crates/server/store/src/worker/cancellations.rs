//! The race between the committer applying an update and the node cancelling it. Exactly one side wins, so
//! each update completes once.

use std::collections::BTreeSet;

use cartwheel_core::storage::Ticket;
use parking_lot::Mutex;

#[derive(Debug, Default)]
pub struct Cancellations(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    /// The committer takes updates in the order of their tickets.
    last_taken: Option<Ticket>,
    cancelled: BTreeSet<Ticket>,
}

impl Cancellations {
    /// Claims an update for the committer. Returns `true` if it was not cancelled, in which case the caller
    /// must complete it.
    pub fn take(&self, ticket: Ticket) -> bool {
        let mut state = self.0.lock();
        state.last_taken = state.last_taken.max(Some(ticket));
        !state.cancelled.remove(&ticket)
    }

    /// Cancels an update. Returns `true` if the committer will never apply it, in which case the caller must
    /// complete it.
    pub fn cancel(&self, ticket: Ticket) -> bool {
        let mut state = self.0.lock();
        if state.last_taken >= Some(ticket) {
            return false;
        }
        state.cancelled.insert(ticket)
    }
}
