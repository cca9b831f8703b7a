//! Data types that are written long before the event, and not touched again until a client removes their content.
//!
//! The next update repairs a busy key on every node. A cold key is still missing from a node that is refilling.

use std::cell::Cell;
use std::time::Duration;

use cartwheel_client::{Error, Map, Quorum};
use cartwheel_testkit::traffic::data_types::Flatten;

use super::application::Turn;
use super::excuses::Lack;
use super::findings::Failure;
use super::plan::PROPS_CHANGE_MS;
use super::sharing::persist;

const KEYS: u64 = 24;
/// By then all nodes know the final `n_val`.
const WRITE_AT: Duration = Duration::from_millis(PROPS_CHANGE_MS + 2_000);
const REMOVAL_INTERVAL_MS: u64 = 250;
/// The time that a removal gets to finish before all homes are out of reach.
const REMOVAL_TIME: Duration = Duration::from_secs(10);

#[derive(Default)]
pub struct ColdKeys {
    is_written: Cell<bool>,
    removed: Cell<u64>,
}

fn map(turn: &Turn<'_>, number: u64) -> Map {
    turn.client
        .bucket_type("map")
        .bucket("cold")
        .map(number.to_string())
}

impl ColdKeys {
    /// Does the work that is due, if any. The removals start with the last fault.
    pub async fn step(&self, turn: &Turn<'_>) {
        let now = turn.visit.now();
        if now >= WRITE_AT && !self.is_written.replace(true) {
            let writes = (0..KEYS).map(|number| write(turn, number));
            futures_util::future::try_join_all(writes)
                .await
                .expect("the cluster is calm");
        }

        // Every home had the content, so any home with its data lets a removal take effect.
        let number = self.removed.get();
        let due = Duration::from_millis(turn.plan.last_fault_ms() + number * REMOVAL_INTERVAL_MS);
        if number < KEYS && now >= due && !turn.plan.excuses.cover(&[Lack::Home], now..now + REMOVAL_TIME) {
            self.removed.set(number + 1);
            remove(turn, number).await;
        }
    }

    pub async fn verify(&self, turn: &Turn<'_>) -> Result<(), Error> {
        for number in 0..self.removed.get() {
            let found = map(turn, number).fetch().await?.map(Flatten::parts);
            if let Some(parts) = found.filter(|parts| !parts.is_empty()) {
                turn.fail(
                    Failure::RemovedElementReturns,
                    &format!("cold key {number} has {parts:?}"),
                );
            }
        }
        Ok(())
    }
}

async fn write(turn: &Turn<'_>, number: u64) -> Result<(), Error> {
    let mut map = map(turn, number).pw(Quorum::All);
    if number.is_multiple_of(2) {
        map.edit().flag("flag").enable();
    } else {
        map.edit().set("set").add("element");
    }
    map.store().await.map(drop)
}

/// Removes the content in one of the two ways that depend on the node's read.
async fn remove(turn: &Turn<'_>, number: u64) {
    let mut map = map(turn, number);
    if number.is_multiple_of(2) {
        map = map.without_context();
        map.edit().flag("flag").disable();
    } else {
        map.edit().set("set").add("element");
        persist(turn, async || map.store().await.map(drop)).await;
        map.edit().set("set").remove("element");
    }
    persist(turn, async || map.store().await.map(drop)).await;
}
