//! Code shared by the command groups that talk to nodes. It must not depend on any of them.

pub mod access;
pub mod advice;
pub mod backup_folder;
pub mod client;
pub mod duration;
mod lookup;
pub mod passes;
pub mod signals;
pub mod source;
pub mod survey;
