//! The events that a run reports.

use std::fmt;

pub type EventHandler<'a> = &'a dyn Fn(Event);

#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    Note(String),
    /// The progress, reported once a second.
    Progress(Progress),
}

#[derive(Clone, Debug, PartialEq)]
pub struct Progress {
    /// The current phase: `load`, `run`, or the letter of a cluster with the round.
    pub name: String,
    pub succeeded: u64,
    pub per_second: f64,
    pub failed: u64,
    pub share: f64,
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { name, succeeded, per_second, failed, share } = self;
        write!(
            f,
            "{name}: {:.0} %, {succeeded} operations, {per_second:.0}/s, {failed} failed",
            share * 100.0
        )
    }
}
