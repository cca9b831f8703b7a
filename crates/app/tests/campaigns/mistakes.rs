//! Tests that application bugs fail the test and are attributed to the application.

use std::cell::RefCell;
use std::time::Duration;

use cartwheel_app::{App, Visit};
use cartwheel_client::{Error, Props};

use crate::{fuzz, of_type, scenario, story};

async fn put(v: &Visit) -> Result<(), Error> {
    v.client()
        .bucket("b")
        .put(v.id().to_string(), "x")
        .await
        .map(drop)
}

fn writer() -> App<()> {
    App::new(|| ()).visit("put", async |v, ()| put(v).await)
}

#[test]
#[ignore = "second tier: slow"]
fn the_panic_of_a_task_fails_the_run_even_after_the_last_visit() {
    for seconds in [0, 2] {
        let app = writer().finally(async move |_, ()| {
            tokio::spawn(async move {
                tokio::time::sleep(Duration::from_secs(seconds)).await;
                panic!("the audit is broken");
            });
            Ok(())
        });
        let story = story(app, "");
        assert!(
            story.starts_with(concat!("a task fails at ", file!())) && story.contains("the audit is broken"),
            "{story}"
        );
    }
}

#[test]
#[ignore = "second tier: slow"]
fn a_task_that_writes_forever_lets_the_run_end() {
    let app = writer().finally(async |v, ()| put(v).await).setup(async |v, ()| {
        let bucket = v.client().bucket("b");
        tokio::spawn(async move {
            loop {
                _ = bucket.update("beat", |_| "x").await;
            }
        });
        Ok(())
    });
    assert_eq!(
        fuzz(app, "[disk]\nsync.fixed.value = '200ms'", 1).unwrap().visits["check"],
        1
    );
}

async fn invalid_request(v: &Visit, number: usize) -> Result<(), Error> {
    let bucket = v.client().bucket("b");
    match number {
        0 => v
            .client()
            .bucket_type("forgotten")
            .bucket("b")
            .put("k", "x")
            .await
            .map(drop),
        1 => v
            .client()
            .bucket_type("sets")
            .bucket("b")
            .counter("k")
            .increment(1)
            .store()
            .await
            .map(drop),
        2 => bucket.get("k").n_val(9).await.map(drop),
        3 => {
            bucket
                .set_props(&Props {
                    n_val: Some(9),
                    ..Props::default()
                })
                .await
        }
        _ => {
            let [from, to] = [(); 2].map(|()| v.random(3).to_string());
            bucket
                .put(to, "x")
                .context(bucket.get(from).await?.context)
                .await
                .map(drop)
        }
    }
}

#[test]
#[ignore = "second tier: slow"]
fn an_invalid_request_fails_with_its_location_even_if_its_error_is_swallowed() {
    for (number, words) in [
        "no such bucket type",
        "`counter`",
        "n_val 9",
        "properties",
        "with the context of b/",
    ]
    .into_iter()
    .enumerate()
    {
        let app = || {
            App::new(|| ())
                .bucket_type("sets", &of_type("set"))
                .visit("go", async move |v, ()| {
                    _ = invalid_request(v, number).await;
                    put(v).await
                })
        };
        let story = story(app(), "");
        for words in [words, "mistakes", "The fault is in the application"] {
            assert!(
                story.split("trace digest").next().unwrap().contains(words),
                "{words}: {story}"
            );
        }
        fuzz(app().allow_invalid_requests(), "", 1).unwrap();
    }
}

#[test]
fn an_invalid_request_that_ends_the_setup_is_reported() {
    let story = story(writer().setup(async |v, ()| invalid_request(v, 0).await), "");
    assert!(
        story.contains("`setup`, because it sends an invalid request"),
        "{story}"
    );
}

#[test]
#[ignore = "second tier: slow"]
fn the_limits_are_those_of_a_real_node_unless_the_scenario_overrides_them() {
    let app = |accepted: usize| {
        writer().setup(async move |v, ()| {
            for count in 0..=accepted {
                assert_eq!(
                    v.client().bucket("b").put("k", "x").await.is_ok(),
                    count < accepted
                );
            }
            v.client().bucket("b").delete("k").await
        })
    };
    let has_tombstone = async |v: &Visit, (): &()| {
        assert!(v.client().bucket("b").get("k").await?.context.is_some());
        Ok(())
    };
    fuzz(app(256).finally(has_tombstone), "", 1).unwrap();
    fuzz(app(1), "siblings_bytes_max = 1", 1).unwrap();
    let blind = App::new(|| ()).visit("put", async |v, ()| {
        v.client().bucket("b").put("k", "x").await.map(drop)
    });
    let story = story(blind, "siblings_bytes_max = 1\nrequest_timeout = '1s'");
    assert!(
        story.contains("too many siblings") && !story.contains("DOES NOT REPRODUCE"),
        "{story}"
    );
}

#[test]
#[ignore = "second tier: slow"]
fn a_test_that_tests_nothing_fails() {
    let failure = |app| fuzz(app, "", 1).unwrap_err().story;
    let idle = App::new(|| ())
        .visit("idle", async |_, ()| Ok(()))
        .finally(async |v, ()| put(v).await);
    assert!(failure(idle).contains("no visit read or wrote any data"));
    let hasty = App::new(|| ()).visit("hurry", async |v, ()| {
        v.client().bucket("b").get("k").await?;
        _ = tokio::time::timeout(Duration::from_millis(10), put(v)).await;
        Ok(())
    });
    assert!(
        fuzz(hasty, "[disk]\nsync.fixed.value = '30ms'", 1)
            .unwrap_err()
            .story
            .contains("all writes by visits failed")
    );
    let checked_twice = writer()
        .finally(async |_, ()| panic!("the first check"))
        .finally(async |_, ()| Ok(()));
    assert!(failure(checked_twice).contains("the first check"));
}

#[test]
#[ignore = "second tier: slow"]
fn a_crash_finds_an_update_of_two_keys_that_is_half_done() {
    let app = |first: &'static str, second: &'static str| {
        App::new(RefCell::<Vec<String>>::default)
            .visit("order", async move |v, ids| {
                ids.borrow_mut().push(v.id().to_string());
                v.client().bucket(first).put(v.id().to_string(), "x").await?;
                v.client()
                    .bucket(second)
                    .put(v.id().to_string(), "x")
                    .await
                    .map(drop)
            })
            .finally(async |v, ids| {
                let orders = v.client().bucket("orders").keys().all().await?;
                for id in ids
                    .take()
                    .into_iter()
                    .filter(|id| orders.iter().all(|order| order != id))
                {
                    assert!(
                        v.client().bucket("links").get(id).await?.value()?.is_none(),
                        "a link has no order"
                    );
                }
                Ok(())
            })
    };
    assert!(fuzz(app("links", "orders"), "", 1).unwrap().crashes.is_empty());
    assert!(fuzz(app("orders", "links").crashes(0.1), "", 1).unwrap().crashes["order"] > 0);
    let failure = fuzz(app("links", "orders").crashes(0.1), "", 1).unwrap_err();
    assert!(
        failure.visits == 1 && failure.story.contains("CRASHES"),
        "{failure}"
    );
}

#[test]
#[ignore = "second tier: slow"]
fn a_failure_file_is_replaced_atomically() {
    let directory = tempfile::tempdir().unwrap();
    let app = App::new(|| ())
        .failures(directory.path())
        .visit("fail", async |_, ()| panic!());
    let write = || {
        app.try_fuzz(scenario(&directory, ""), 0..1)
            .unwrap_err()
            .file
            .unwrap()
    };
    let path = write();
    std::fs::write(&path, "earlier").unwrap();
    let reader = std::fs::File::open(&path).unwrap();
    assert_eq!(write(), path);
    assert_eq!(std::io::read_to_string(reader).unwrap(), "earlier");
}
