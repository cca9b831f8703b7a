//! Oracles for background work: hints, handoff, reaping and Merkle trees.

pub(crate) mod at_rest;
pub(crate) mod handoff;
pub(crate) mod hints;
pub(crate) mod hints_suffice;
pub(crate) mod retention;
pub(crate) mod trees;
