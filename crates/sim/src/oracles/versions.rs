//! Oracles for the versions of a key: dots, siblings, contexts, deletes, expiry and data types.

pub(crate) mod change_log;
mod client_view;
pub(crate) mod contexts;
pub(crate) mod data_types;
pub(crate) mod dots;
pub(crate) mod expiry;
pub(crate) mod growth;
pub(crate) mod ledger;
pub(crate) mod no_undo;
pub(crate) mod once_per_request;
pub(crate) mod reaped_tombstones;
pub(crate) mod siblings;
