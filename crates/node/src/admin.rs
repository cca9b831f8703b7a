//! Defines what operators can ask of a node, and the reports that they get. `http` has the routes.

pub mod capacity;
pub(crate) mod cluster;
pub mod data;
pub(crate) mod disk;
pub(crate) mod health;
pub(crate) mod printable;
pub(crate) mod replicas;
pub(crate) mod report;
pub(crate) mod status_page;
pub(crate) mod types;
