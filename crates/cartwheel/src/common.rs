//! Code shared by all command groups. It must not depend on any of them.

pub mod access;
pub mod advice;
pub mod backup_folder;
pub mod build;
pub mod client;
pub mod duration;
pub mod files;
pub mod journal;
mod lookup;
pub mod output;
pub mod passes;
pub mod provenance;
pub mod signals;
pub mod source;
pub mod survey;
pub mod table;
