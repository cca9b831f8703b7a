//! The simulated world: the event queue, the network, the nodes with their disks and clocks, and the nemesis
//! that draws faults.

pub(crate) mod clock;
pub(crate) mod cluster_snapshot;
pub(crate) mod copies;
pub(crate) mod disk;
pub(crate) mod event_queue;
pub mod nemesis;
pub(crate) mod network;
pub(crate) mod nodes;
