//! Tests that errors are judged by their causes, and failures by a new process.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};
use std::time::Duration;

use cartwheel_app::{App, Failure, Summary, Visit};
use cartwheel_client::Error;

/// All nodes pause between two visits.
const OUTAGE: &str = "duration = '45s'\ncluster = { nodes = 3, partitions = 8 }\n\
    fault.pause = { at = '2s', lasts = '40s', nodes = [1, 2, 3] }\n\
    app_visit = [{ at = '1s', client = 1, id = 1, name = 'go' }, { at = '3s', client = 1, id = 2, name = 'go' }]";

fn run<S: 'static>(app: App<S>) -> Result<Summary, Box<Failure>> {
    let directory = tempfile::tempdir().unwrap();
    let scenario = directory.path().join("outage.toml");
    std::fs::write(&scenario, OUTAGE).unwrap();
    let app = app
        .failures(directory.path())
        .shrink_for(Duration::ZERO)
        .threads(1);
    app.try_fuzz(scenario, 0..2)
}

async fn put(v: &Visit) -> Result<(), Error> {
    v.client()
        .bucket("b")
        .put(v.id().to_string(), "x")
        .await
        .map(drop)
}

#[test]
fn an_own_error_that_reports_a_failed_request_only_ends_its_visit() {
    let wrapped = App::new(|| ()).visit("go", async |v, ()| {
        v.propagate(put(v).await.map_err(io::Error::other))
    });
    assert_eq!(run(wrapped).unwrap().errors["go"], 2);

    let hasty = App::new(|| ()).visit("go", async |v, ()| {
        v.propagate(tokio::time::timeout(Duration::from_millis(500), put(v)).await)?
    });
    assert_eq!(run(hasty).unwrap().errors["go"], 2);
}

#[test]
#[ignore = "second tier: slow"]
fn any_other_error_fails_the_run_at_its_line() {
    let app = App::new(|| ()).visit("go", async |v, ()| {
        put(v).await?;
        v.propagate(Err("out of stock"))
    });
    let story = run(app).unwrap_err().story;
    assert!(story.starts_with(concat!("go #1 fails at ", file!())), "{story}");
    assert!(!story.contains("not replayed"), "{story}");
}

#[test]
#[ignore = "second tier: slow"]
fn an_unwrapped_error_gets_advice() {
    let app = App::new(|| ()).visit("go", async |v, ()| {
        put(v).await.unwrap();
        Ok(())
    });
    let story = run(app).unwrap_err().story;
    assert!(
        story.contains("v.propagate") && story.contains("If that write succeeds"),
        "{story}"
    );
}

#[test]
fn a_failure_that_passes_in_a_new_process_is_blamed_on_leftover_state() {
    static RUNS: AtomicU32 = AtomicU32::new(0);
    static IS_SPOILED: AtomicBool = AtomicBool::new(false);

    // The first seed runs twice.
    let app = App::new(|| IS_SPOILED.store(RUNS.fetch_add(1, Ordering::Relaxed) >= 2, Ordering::Relaxed))
        .visit("go", async |v, ()| {
            assert!(!IS_SPOILED.load(Ordering::Relaxed));
            put(v).await
        });
    let failure = run(app).unwrap_err();
    assert!(
        failure.story.starts_with("State outlives a run") && failure.file.is_none(),
        "{failure}"
    );
}
