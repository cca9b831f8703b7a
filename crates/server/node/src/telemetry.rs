//! What a node counts and measures. `admin` turns that into reports, and `metrics` into series.

pub(crate) mod challenges;
pub(crate) mod counters;
pub(crate) mod machine;
pub(crate) mod panics;
pub(crate) mod recent_refusals;
pub(crate) mod rejections;
pub(crate) mod slow_requests;

use cartwheel_core::ClientOp;
use cartwheel_core::version::Value;

/// The start of every metric's name.
pub(crate) const PREFIX: &str = "cartwheel";

/// The names and values of a series' labels.
pub(crate) type Labels<const N: usize> = [(&'static str, &'static str); N];

/// The kinds of request that are counted separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operation {
    Get,
    Put,
    Delete,
    Update,
    List,
}

impl Operation {
    pub fn of(op: &ClientOp) -> Self {
        match op {
            ClientOp::Get(_) => Self::Get,
            ClientOp::Put {
                value: Value::Tombstone,
                ..
            } => Self::Delete,
            ClientOp::Put {
                value: Value::Data(_) | Value::DataType(_),
                ..
            }
            | ClientOp::Touch(_)
            | ClientOp::Merge { .. } => Self::Put,
            ClientOp::Update { .. } => Self::Update,
        }
    }

    /// Returns the value of the `operation` label.
    pub fn name(self) -> &'static str {
        match self {
            Self::Get => "get",
            Self::Put => "put",
            Self::Delete => "delete",
            Self::Update => "update",
            Self::List => "list",
        }
    }
}
