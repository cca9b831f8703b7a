//! A read-modify-write counter loses concurrent increments. The counter data type counts each one exactly
//! once.

use std::cell::Cell;

use cartwheel_app::App;
use cartwheel_client::{Client, Error, Props};

use crate::{SCENARIO, expect_story};

trait Likes: 'static {
    async fn like(client: &Client) -> Result<(), Error>;
    async fn likes(client: &Client) -> Result<i64, Error>;
}

struct ByReadAndWrite;

fn highest(siblings: Vec<i64>) -> i64 {
    siblings.into_iter().max().unwrap_or(0)
}

impl Likes for ByReadAndWrite {
    async fn like(client: &Client) -> Result<(), Error> {
        client
            .bucket("posts")
            .update_json("likes", |siblings| highest(siblings) + 1)
            .await
            .map(drop)
    }

    async fn likes(client: &Client) -> Result<i64, Error> {
        Ok(highest(client.bucket("posts").get("likes").await?.parse_json()?))
    }
}

struct AsCounter;

impl Likes for AsCounter {
    async fn like(client: &Client) -> Result<(), Error> {
        client
            .bucket_type("counters")
            .bucket("posts")
            .counter("likes")
            .increment(1)
            .store()
            .await
            .map(drop)
    }

    async fn likes(client: &Client) -> Result<i64, Error> {
        Ok(client
            .bucket_type("counters")
            .bucket("posts")
            .counter("likes")
            .fetch()
            .await?
            .copied()
            .unwrap_or(0))
    }
}

/// Bounds on the number of likes. A like that ended with an error may or may not count.
#[derive(Default)]
struct Tally {
    tried: Cell<i64>,
    confirmed: Cell<i64>,
}

fn blog<L: Likes>() -> App<Tally> {
    App::new(Tally::default)
        .bucket_type(
            "counters",
            &Props {
                datatype: Some("counter".into()),
                ..Props::default()
            },
        )
        .visit("like", async |v, tally| {
            tally.tried.update(|count| count + 1);
            L::like(v.client()).await?;
            tally.confirmed.update(|count| count + 1);
            Ok(())
        })
        .finally(async |v, tally| {
            let likes = L::likes(v.client()).await?;
            let expected = tally.confirmed.get()..=tally.tried.get();
            assert!(
                expected.contains(&likes),
                "the post has {likes} likes instead of {expected:?}"
            );
            Ok(())
        })
}

#[test]
#[ignore = "second tier: slow"]
fn reading_and_writing_loses_likes() {
    expect_story(blog::<ByReadAndWrite>(), "likes instead of");
}

#[test]
#[ignore = "second tier: slow"]
fn a_counter_counts_each_like_once() {
    blog::<AsCounter>().fuzz(SCENARIO, 0..2);
}
