//! Stories: what the clients do with one key.

use std::fmt;
use std::time::Duration;

use cartwheel_core::bucket::Datatype;
use cartwheel_core::flaw::Flaw;
use cartwheel_core::retry::RetryPolicy;

/// The nth increment adds 10^n, so the digits of a counter show how often each one was counted.
pub const INCREMENTS: [&str; 3] = ["1", "10", "100"];

/// What one client does. Each value, element and increment in a story has a unique name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Get,
    /// A put without a context.
    Put(&'static str),
    /// A put without a context, and with a time to live in seconds.
    PutFor(&'static str, u32),
    Replace(&'static str),
    /// A put on the condition that the key does not exist.
    Create(&'static str),
    Delete,
    Increment(&'static str),
    Add(&'static str),
    Remove(&'static str),
}

impl Action {
    pub fn reads_first(self) -> bool {
        matches!(
            self,
            Self::Get | Self::Replace(_) | Self::Delete | Self::Remove(_)
        )
    }

    pub fn written(self) -> Option<&'static str> {
        match self {
            Self::Put(name) | Self::PutFor(name, _) | Self::Replace(name) | Self::Create(name) => Some(name),
            Self::Increment(name) | Self::Add(name) => Some(name),
            Self::Get | Self::Delete | Self::Remove(_) => None,
        }
    }
}

impl fmt::Display for Action {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Get => write!(f, "get"),
            Self::Put(name) | Self::Replace(name) => write!(f, "put {name}"),
            Self::PutFor(name, seconds) => write!(f, "put {name} for {seconds} s"),
            Self::Create(name) => write!(f, "create {name}"),
            Self::Delete => write!(f, "delete"),
            Self::Increment(name) | Self::Add(name) => write!(f, "add {name}"),
            Self::Remove(name) => write!(f, "remove {name}"),
        }
    }
}

/// One line of a story. Each action has its own client, which starts at the given node.
#[derive(Clone, Copy, Debug)]
pub enum Line {
    /// The action runs without deviations.
    Given(u64, Action),
    /// The action starts once all earlier ones have finished.
    Then(u64, Action),
    /// The action starts at the same moment as the previous one.
    Together(u64, Action),
    /// The action starts as soon as the previous one finishes or has to wait.
    Meanwhile(u64, Action),
    Wait(Duration),
    /// All faults end, except a wrong clock.
    Recover,
}

#[derive(Clone, Copy, Debug)]
pub struct Story {
    pub name: &'static str,
    /// The homes of the key are n1, n2 and n3.
    pub nodes: u64,
    pub datatype: Option<Datatype>,
    pub lines: &'static [Line],
    /// Clients that never retry also send no request ID, like Riak's.
    pub retries: RetryPolicy,
    pub flaw: Option<Flaw>,
}

impl Story {
    pub const fn new(name: &'static str, nodes: u64, lines: &'static [Line]) -> Self {
        Self {
            name,
            nodes,
            datatype: None,
            lines,
            retries: RetryPolicy::Numbered,
            flaw: None,
        }
    }

    pub const fn of(self, datatype: Datatype) -> Self {
        Self {
            datatype: Some(datatype),
            ..self
        }
    }

    /// Without request IDs, no receipt hides a write that the nodes have executed twice.
    pub const fn by_riak_clients(self) -> Self {
        Self {
            retries: RetryPolicy::Never,
            ..self
        }
    }

    pub fn has_expiry(&self) -> bool {
        self.lines
            .iter()
            .any(|line| matches!(line, Line::Then(_, Action::PutFor(..))))
    }
}
