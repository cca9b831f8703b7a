//! Oracles for the versions of a key: dots, siblings, contexts, deletes, expiry and data types.

pub(crate) mod change_log;
pub(crate) mod change_logs;
mod client_view;
pub(crate) mod contexts;
pub(crate) mod data_types;
pub(crate) mod dots;
pub(crate) mod expiry;
pub(crate) mod growth;
pub(crate) mod ledger;
pub(crate) mod no_undo;
pub(crate) mod once_per_request;
pub(crate) mod resurrections;
pub(crate) mod siblings;

use cartwheel_core::version::{Dot, Policy, Siblings, Version};

pub(super) fn version_with(state: &Siblings, dot: Dot) -> Option<&Version> {
    state.versions().iter().find(|version| version.dot == dot)
}

fn merged<'a>(states: impl Iterator<Item = &'a Siblings>) -> Siblings {
    states.fold(Siblings::default(), |all, state| {
        all.merge(state, Policy::KeepSiblings)
    })
}
