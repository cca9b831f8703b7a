//! Short sequences that check a property or an option while the cluster is calm. Each has its own bucket.

use std::time::Duration;

use cartwheel_client::{Client, Content, Error, Props, Quorum};
use cartwheel_testkit::traffic::problem::Symptom;

use super::application::Turn;
use super::findings::Failure;

/// By then the nodes know each other's features and clocks, and the first fault is far off.
pub const START: Duration = Duration::from_secs(4);

/// A bucket type without a data type, which only the probes use.
pub const PLAIN_TYPE: &str = "plain";

pub async fn run(turn: &Turn<'_>) -> Result<(), Error> {
    // A node applies its own change of properties at once.
    let client = Client::builder().build(["n1:1"])?;

    futures_util::future::try_join4(
        change_index_term(turn, &client),
        change_ttl(turn, &client),
        raise_n_val(turn, &client),
        merge_expiries(turn, &client),
    )
    .await?;
    Ok(())
}

/// A property that does not move data must not make gets wait for more homes.
async fn change_ttl(turn: &Turn<'_>, client: &Client) -> Result<(), Error> {
    let bucket = client.bucket("ttl");
    let fastest_get = async || {
        let mut fastest = Duration::MAX;
        for _ in 0..3 {
            let began = turn.visit.now();
            bucket.get("key").await?;
            fastest = fastest.min(turn.visit.now().saturating_sub(began));
        }
        Ok::<_, Error>(fastest)
    };

    let before = fastest_get().await?;
    for ttl in [Some(3_600), Some(7_200)] {
        bucket
            .set_props(&Props {
                ttl,
                ..Props::default()
            })
            .await?;
    }
    let after = fastest_get().await?;

    if after > 2 * before + Duration::from_millis(10) {
        turn.fail(
            Failure::SlowAfterwards,
            &format!("a get takes {after:?}, and {before:?} before its bucket had a TTL"),
        );
    }
    Ok(())
}

/// A key must be found while only its first home has it, whether its bucket or its type had `n_val = 1`.
async fn raise_n_val(turn: &Turn<'_>, client: &Client) -> Result<(), Error> {
    if !turn.plan.raises_n_val {
        return Ok(());
    }

    let bucket_type = client.bucket_type(PLAIN_TYPE);
    let bucket = bucket_type.bucket("n_val");
    let is_of_type = turn.visit.random(2) == 0;
    let set_homes = async |count: u64| {
        let props = Props {
            n_val: count.try_into().ok(),
            ..Props::default()
        };
        if is_of_type {
            bucket_type.set_props(&props).await
        } else {
            bucket.set_props(&props).await
        }
    };
    let keys = ["a", "b", "c", "d"];

    set_homes(1).await?;
    for key in keys {
        bucket.put(key, "old").await?;
    }

    set_homes(turn.plan.n).await?;
    for key in keys {
        let object = bucket.get(key).await?;
        if !object.is_found() {
            turn.fail(
                Failure::OwnKey(Symptom::WrongAnswer),
                &format!("{key} is missing after its n_val was raised"),
            );
        }
        // One copy might not survive the event.
        bucket.put(key, "new").context(object.context).await?;
    }
    Ok(())
}

/// A query must not list a key under a term that only a minority of its homes still has.
async fn change_index_term(turn: &Turn<'_>, client: &Client) -> Result<(), Error> {
    let bucket = client.bucket("index");
    let with_term = |term| Content::text("value").with_index_int("term", term);
    let majority = (turn.plan.n / 2 + 1).try_into().unwrap();
    let keys = ["a", "b", "c"];

    for key in keys {
        bucket.put(key, with_term(1)).w(Quorum::All).await?;
        let context = bucket.get(key).r(Quorum::All).await?.context;
        bucket
            .put(key, with_term(2))
            .context(context)
            .n_val(majority)
            .w(Quorum::All)
            .await?;
    }

    for (term, count) in [(1, 0), (2, keys.len())] {
        let entries = bucket.query_int("term", term).entries().all().await?;
        if entries.len() != count {
            turn.fail(
                Failure::OwnKey(Symptom::WrongQuery),
                &format!("the term {term} has {entries:?}"),
            );
        }
    }

    // Otherwise the cluster would converge only after a round of anti-entropy.
    for key in keys {
        bucket.get(key).r(Quorum::All).await?;
    }
    Ok(())
}

/// A value that replaces siblings must expire exactly with the last of them. A later put has its own expiry.
async fn merge_expiries(turn: &Turn<'_>, client: &Client) -> Result<(), Error> {
    let bucket = client.bucket("siblings");
    let days = [turn.visit.random(3), turn.visit.random(3)];
    for days in days {
        bucket
            .put("key", "sibling")
            .ttl(Duration::from_secs(days * 86_400))
            .await?;
    }
    let siblings = bucket.get("key").await?;
    let last = siblings.values().filter_map(Content::expires).max();

    // The remaining time must not be a whole number of seconds, which a TTL could express too.
    turn.visit
        .sleep(Duration::from_millis(turn.visit.random(1_000)))
        .await;
    bucket.update("key", |_| "merged").await?;
    let object = bucket.get("key").await?;
    let expected = if days.contains(&0) { None } else { last };
    if object.value()?.map(Content::expires) != Some(expected) || (days != [0, 0] && last.is_none()) {
        turn.fail(
            Failure::OwnKey(Symptom::WrongAnswer),
            &format!("{siblings:?}, with TTLs of {days:?} days, became {object:?}"),
        );
    }

    bucket.put("key", "permanent").context(object.context).await?;
    let object = bucket.get("key").await?;
    if object.value()?.is_none_or(|value| value.expires().is_some()) {
        turn.fail(
            Failure::OwnKey(Symptom::WrongAnswer),
            &format!("a put without a TTL became {object:?}"),
        );
    }
    Ok(())
}
