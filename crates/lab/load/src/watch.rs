//! Notes and progress reports for the caller of a run.

pub type EventHandler<'a> = &'a dyn Fn(Event);

#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    Note(String),
    /// Sent once per second. `share` is the completed fraction of the current phase, from 0 to 1.
    Progress {
        text: String,
        share: f64,
    },
}
