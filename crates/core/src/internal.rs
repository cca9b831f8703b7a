//! Items that only Cartwheel's other crates need. They can change in any release.
//!
//! Most are types that must be able to grow. The public type of the same name is a frozen copy in `compat`.

pub mod retry;

pub use crate::__frozen_enum as frozen_enum;
pub use crate::boundary::event::Event;
pub use crate::boundary::input::Input;
pub use crate::boundary::output::{Outbox, Output};
pub use crate::compat::Frozen;
pub use crate::compat::stamp::{join_dot_and_stamp, split_dot_and_stamp};
pub use crate::coordinator::copy_checks::DotsMessage;
pub use crate::coordinator::recent_puts::PUTS_MIN;
pub use crate::coordinator::reports::ReportMessage;
pub use crate::datatype::counter::KEPT_REQUESTS_MAX;
pub use crate::limits::{KeptIds, Limits};
pub use crate::message::envelope::Message;
pub use crate::node::Node;
pub use crate::queued_values::{Charge, QueuedValues};
pub use crate::replica::reap::ReapLimits;
pub use crate::replica::record::{Change, Record, Stamp, Update};
pub use crate::storage::completion::StorageCompletion;
pub use crate::storage::request::{StorageOp, StorageRequest};
pub use crate::transit::LinkMessage;
pub use crate::version::lanes::first_lane;
pub use crate::version::prune::RETRIES_MIN;
