//! Operator requests and the reports they return, as data. The routes are in `http`.

pub mod backups;
pub mod capacity;
pub(crate) mod cluster;
pub mod data;
pub(crate) mod disk;
pub(crate) mod error;
pub(crate) mod health;
pub(crate) mod key_size;
pub mod notes;
pub(crate) mod replicas;
pub(crate) mod report;
pub(crate) mod standings;
pub(crate) mod status_page;
pub mod top;
pub(crate) mod types;
pub mod waits;
