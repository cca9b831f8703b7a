pub type EventHandler<'a> = &'a dyn Fn(Event);

#[derive(Clone, Debug, PartialEq)]
pub enum Event {
    Note(String),
    /// A run reports this once a second. `share` is the finished part of the current phase, from 0 to 1.
    Progress {
        text: String,
        share: f64,
    },
}
