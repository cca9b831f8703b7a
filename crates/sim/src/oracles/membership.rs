//! Oracles for the ring and the members.

pub(crate) mod cancels;
pub(crate) mod inventory;
pub(crate) mod old_copies;
pub(crate) mod operator_acts;
pub(crate) mod placement;
pub(crate) mod ring_converge;
pub(crate) mod ring_steps;
pub(crate) mod settings;
pub(crate) mod staged_changes;
