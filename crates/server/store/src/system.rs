//! Wrappers around the operating system: files and threads. Nothing here knows about records.

pub mod file_system;
pub mod open_files;
pub mod permissions;
pub mod queue;
pub mod threads;
pub mod yielding;
