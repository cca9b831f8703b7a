//! The simulated world: time, the network, the nodes with their disks and clocks, and the nemesis that draws
//! faults.

pub(crate) mod agenda;
pub(crate) mod clock;
pub(crate) mod cluster_snapshot;
pub(crate) mod copies;
pub(crate) mod disk;
pub mod nemesis;
pub(crate) mod network;
pub(crate) mod nodes;
