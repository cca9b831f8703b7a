//! Items that only Cartwheel's other crates need. They can change in any release.
//!
//! Most are types that must be able to grow. The public type of the same name is a frozen copy in `compat`.

pub use crate::__frozen_enum as frozen_enum;
pub use crate::compat::Frozen;
pub use crate::io::boundary::event::Event;
pub use crate::io::boundary::input::Input;
pub use crate::io::boundary::output::{Outbox, Output};
pub use crate::io::boundary::reply::{ClientError, ClientReply, Overload};
pub use crate::io::message::envelope::{DotsMessage, LinkMessage, Message, ReportMessage};
pub use crate::io::message::forward::ForwardMessage;
pub use crate::io::node_config::{BackgroundLimits, UNLIMITED_RATE};
pub use crate::io::queued_values::{Charge, QueuedValues};
pub use crate::io::retry;
pub use crate::io::storage::completion::StorageCompletion;
pub use crate::io::storage::request::{IndexMatch, StorageOp, StorageRequest};
pub use crate::machines::coordinator::recent_puts::PUTS_MIN;
pub use crate::model::datatype::counter::KEPT_REQUESTS_MAX;
pub use crate::model::datatype::request_log::{CounterPaths, LoggedRequest, RequestEffect, RequestLog};
pub use crate::model::encodings::context_time::decode as context_time;
pub use crate::model::encodings::fixed_expiry::{insert_fixed_expiry, take_fixed_expiry};
pub use crate::model::encodings::stamp::{join_dot_and_stamp, split_dot_and_stamp};
pub use crate::model::limits::ReapLimits;
pub use crate::model::limits::{KeptIds, Limits};
pub use crate::model::record::{Change, Record, Stamp, Update};
pub use crate::model::version::lanes::first_lane;
pub use crate::model::version::prune::RETRIES_MIN;
pub use crate::node::Node;
