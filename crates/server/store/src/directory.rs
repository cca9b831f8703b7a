//! The small files that lie next to the engine in a data directory.

pub mod boot;
pub mod cluster_file;
pub mod identity;
pub mod lock;
pub mod state_file;
