//! Tests the campaign features meant for CI, and per-client state.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::{Duration, SystemTime};

use cartwheel_app::{App, Visit};
use cartwheel_client::{Content, Error};

use super::{fuzz, scenario};

async fn write(v: &Visit) -> Result<(), Error> {
    v.client()
        .bucket("b")
        .put(v.id().to_string(), "x")
        .await
        .map(drop)
}

fn quick_story<S: 'static>(app: App<S>, rest: &str) -> String {
    fuzz(app.shrink_for(Duration::ZERO), rest, 1).unwrap_err().story
}

#[test]
#[ignore = "second tier: slow"]
fn a_saved_failure_runs_first_and_a_teardown_follows_each_run() {
    let directory = tempfile::tempdir().unwrap();
    let open = Arc::new(AtomicI64::new(0));
    let app = |is_fixed: bool| {
        let open = Arc::clone(&open);
        let new_state = move || {
            open.fetch_add(1, Ordering::Relaxed);
            Arc::clone(&open)
        };
        let visit = async move |v: &Visit, _: &Arc<AtomicI64>| {
            assert!(is_fixed);
            write(v).await
        };
        let app = App::new(new_state)
            .visit("go", visit)
            .teardown(|open| _ = open.fetch_sub(1, Ordering::Relaxed));
        app.failures(directory.path()).shrink_for(Duration::ZERO)
    };
    let scenario = scenario(&directory, "");
    app(false).try_fuzz(&scenario, 7..8).unwrap_err();
    assert_eq!(app(false).try_fuzz(&scenario, 0..1).unwrap_err().seed, Some(7));
    let summary = app(true).shard(2, 2).fuzz(&scenario, 0..3);
    assert_eq!((summary.saved, summary.seeds), (1, 1));
    assert_eq!(open.load(Ordering::Relaxed), 0);
}

#[test]
fn a_panic_fails_the_run_even_if_it_is_caught() {
    let app = App::new(|| ()).visit("go", async |v, ()| {
        _ = std::panic::catch_unwind(|| panic!("swallowed"));
        write(v).await
    });
    assert!(quick_story(app, "").contains("swallowed"));
}

#[test]
#[ignore = "second tier: slow"]
fn each_client_has_its_own_clock_and_its_own_state() {
    let clock = App::new(|| Cell::new(SystemTime::UNIX_EPOCH)).visit("go", async |v, latest| {
        assert!(latest.replace(v.wall_clock()) <= v.wall_clock());
        write(v).await
    });
    assert!(
        quick_story(clock, "[clock]\nclient_offset_max = '5s'")
            .contains("With correct clocks, the run passes")
    );

    let cache = App::new(Cell::<u64>::default).visit("go", async |v, shared| {
        let own = v.per_client(AtomicU64::default).swap(v.id(), Ordering::Relaxed);
        assert_eq!(own, shared.replace(v.id()), "a stale cache");
        write(v).await
    });
    assert!(quick_story(cache, "").contains("a stale cache"));
}

#[test]
#[ignore = "second tier: slow"]
fn an_update_keeps_the_expiry_of_a_content_that_was_read() {
    let app = App::new(|| ()).visit("go", async |v, ()| {
        let bucket = v.client().bucket("b");
        let key = v.id().to_string();
        bucket.put(key.clone(), "x").ttl(Duration::from_hours(1)).await?;
        let updated = bucket
            .update(key, |contents: &[Content]| contents[0].clone())
            .await?;
        let expires = updated
            .object
            .unwrap()
            .values()
            .next()
            .unwrap()
            .expires()
            .unwrap();
        assert!((3_598..=3_601).contains(&expires.duration_since(v.wall_clock()).unwrap().as_secs()));
        Ok(())
    });
    fuzz(app, "", 1).unwrap();
}

#[test]
#[ignore = "second tier: slow"]
fn the_default_scenarios_give_correct_code_errors_and_stale_reads_and_pass() {
    let app = App::new(|| ()).visit("go", async |v, ()| {
        v.client()
            .bucket("b")
            .update_json("k", |_: Vec<u64>| v.id())
            .await
            .map(drop)
    });
    let summary = app.run();
    for kind in [
        "timed_out",
        "quorum_unmet",
        "unreachable",
        "overloaded",
        "unknown_outcome",
        "siblings",
        "stale_read",
    ] {
        assert!(summary.met["go"][kind] > 0, "{summary}");
    }
}

#[test]
fn a_busy_key_that_keeps_its_metadata_expires_on_time() {
    let app = App::new(|| ()).visit("go", async |v, ()| {
        let bucket = v.client().bucket("b");
        let key = v.id().to_string();
        bucket.put(key.clone(), "x").ttl(Duration::from_secs(1)).await?;
        for _ in 0..3 {
            v.sleep(Duration::from_millis(200)).await;
            bucket.update(key.clone(), |_| "next").await?;
        }

        v.sleep(Duration::from_millis(500)).await;
        assert!(!bucket.get(key).await?.is_found());
        Ok(())
    });
    fuzz(app, "", 1).unwrap();
}
