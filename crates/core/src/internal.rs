//! The items that only Cartwheel's other crates need. They can change in any release.
//!
//! Most are types that must be able to grow. The public type of the same name is a frozen copy in `compat`.

pub use crate::__frozen_enum as frozen_enum;
pub use crate::boundary::event::Event;
pub use crate::boundary::input::Input;
pub use crate::boundary::output::{Outbox, Output};
pub use crate::compat::Frozen;
pub use crate::compat::stamp::{join_dot_and_stamp, split_dot_and_stamp};
pub use crate::message::envelope::Message;
pub use crate::node::Node;
pub use crate::replica::record::{Change, Record, Stamp, Update};
pub use crate::storage::completion::StorageCompletion;
pub use crate::storage::request::{StorageOp, StorageRequest};
