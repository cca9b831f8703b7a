//! Clients at different nodes race to create a key, and then to replace it. Each race may have only one winner.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::time::Duration;

use cartwheel_app::Visit;
use cartwheel_client::Context;

/// All visits that begin within one such period race at its end.
const PERIOD_MS: u64 = 500;

/// A key, and the context that its callers required.
type Prize = (u64, Option<Vec<u8>>);

#[derive(Default)]
pub struct Races(RefCell<BTreeMap<Prize, Race>>);

#[derive(Default)]
struct Race {
    callers: u32,
    winners: u32,
}

impl Races {
    pub async fn enter(&self, visit: &Visit) {
        let bucket = visit.client().bucket("races");
        let round = next_round(visit).await;
        let key = round.to_string();
        self.count(
            round,
            None,
            bucket.put(key.clone(), "first").if_none_match().await.is_ok(),
        );

        let Some(context) = bucket
            .get(key.clone())
            .await
            .ok()
            .and_then(|object| object.context)
        else {
            return;
        };
        next_round(visit).await;
        let put = bucket
            .put(key, "second")
            .context(context.clone())
            .if_not_modified();
        self.count(round, Some(context), put.await.is_ok());
    }

    fn count(&self, key: u64, required: Option<Context>, has_won: bool) {
        let mut races = self.0.borrow_mut();
        let race = races
            .entry((key, required.map(|context| context.0.to_vec())))
            .or_default();
        race.callers += 1;
        race.winners += u32::from(has_won);
        assert!(race.winners <= 1, "two callers have won the key {key}");
    }

    /// Returns whether several callers have ever raced, and one has won.
    pub fn has_any_been_decided(&self) -> bool {
        let races = self.0.borrow();
        races.values().any(|race| race.callers > 1 && race.winners == 1)
    }
}

async fn next_round(visit: &Visit) -> u64 {
    let round = u64::try_from(visit.now().as_millis()).unwrap() / PERIOD_MS + 1;
    tokio::time::sleep(Duration::from_millis(round * PERIOD_MS).saturating_sub(visit.now())).await;
    round
}
