//! Tests that half-done updates are found, and that a visit must do something.

use std::time::Duration;

use cartwheel_app::{App, Visit};
use cartwheel_client::Error;

use crate::fuzz;

async fn put(v: &Visit, bucket: &'static str) -> Result<(), Error> {
    v.client()
        .bucket(bucket)
        .put(v.id().to_string(), "x")
        .await
        .map(drop)
}

#[test]
#[ignore = "second tier: slow"]
fn the_default_scenarios_find_a_pointer_that_is_written_before_its_target() {
    let directory = tempfile::tempdir().unwrap();
    let app = App::new(|| ())
        .failures(directory.path())
        .visit("upload", async |v, ()| {
            v.client()
                .bucket("users")
                .update_json("alice", |_| v.id())
                .await?;
            put(v, "images").await
        })
        .finally(async |v, ()| {
            for image in v
                .client()
                .bucket("users")
                .get("alice")
                .await?
                .parse_json::<u64>()?
            {
                let found = v.client().bucket("images").get(image.to_string()).await?;
                assert!(found.is_found(), "the avatar points to nothing");
            }
            Ok(())
        });
    let failure = app.try_run().unwrap_err();
    assert!(
        failure.visits <= 3 && failure.story.contains("points to nothing"),
        "{failure}"
    );
    assert!(!failure.story.contains("cartwheel_sim"), "{failure}");
    assert!(!failure.story.contains("not replayed"), "{failure}");
}

#[test]
fn a_crashed_visit_that_keeps_retrying_is_killed_and_loses_its_memory() {
    let app = App::new(|| ())
        .visit("order", async |v, ()| {
            assert_eq!(*v.per_client(|| v.id()), v.id());
            put(v, "orders").await?;
            while put(v, "receipts").await.is_err() {
                v.sleep(Duration::from_millis(10)).await;
            }
            Ok(())
        })
        .finally(async |v, ()| {
            assert_eq!(v.client().bucket("receipts").keys().all().await?, ["2"]);
            Ok(())
        });

    let directory = tempfile::tempdir().unwrap();
    let scenario = directory.path().join("crash.toml");
    let text = "duration = '30s'\ncluster = { nodes = 3, partitions = 8 }\napp_visit = [\
        { at = '1s', client = 1, id = 1, name = 'order', crash_after_writes = 1 }, \
        { at = '2s', client = 1, id = 2, name = 'order' }]";
    std::fs::write(&scenario, text).unwrap();
    let summary = app.failures(directory.path()).try_fuzz(scenario, 0..1).unwrap();
    assert_eq!((summary.crashes["order"], summary.visits["order"]), (1, 1));
}

#[test]
fn a_visit_that_never_sends_a_request_fails_unless_it_is_named() {
    let app = || {
        App::new(|| ())
            .visit("order", async |v, ()| put(v, "orders").await)
            .visit("refund", async |_, ()| Ok(()))
    };
    let story = fuzz(app(), "", 1).unwrap_err().story;
    assert!(
        story.contains("`refund`: in 1 seed, it never sent a request"),
        "{story}"
    );
    fuzz(app().allow_no_requests("refund"), "", 1).unwrap();
}
