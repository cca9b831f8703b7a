//! Calls from another cluster of the same name, which has a member with this node's name. They are the only
//! sign that this cluster was founded on empty disks in place of that one.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Many times the longest pause between a node's attempts to connect.
const REMEMBERED: Duration = Duration::from_secs(30);

#[derive(Debug, Default)]
pub struct Namesakes(Mutex<Option<(String, Instant)>>);

impl Namesakes {
    pub fn record(&self, caller: &str) {
        *self.0.lock() = Some((caller.to_owned(), Instant::now()));
    }

    pub fn recent_caller(&self) -> Option<String> {
        let (caller, at) = self.0.lock().clone()?;
        (at.elapsed() < REMEMBERED).then_some(caller)
    }
}
