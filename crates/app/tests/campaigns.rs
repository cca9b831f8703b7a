//! Tests what a campaign reports about misbehaving applications, and that every client feature works in a
//! simulation.

#[path = "campaigns/causes.rs"]
mod causes;
#[path = "campaigns/escapes.rs"]
mod escapes;
#[path = "campaigns/half_done.rs"]
mod half_done;
#[path = "campaigns/hooks.rs"]
mod hooks;
#[path = "campaigns/judges.rs"]
mod judges;
#[path = "campaigns/mistakes.rs"]
mod mistakes;
#[path = "campaigns/table.rs"]
mod table;

use std::cell::Cell;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use cartwheel_app::{App, Failure, Summary, Visit};
use cartwheel_client::{Client, Content, Props, RequestId};
use tempfile::TempDir;

/// `rest` is appended to the `[cluster]` section.
fn scenario(directory: &TempDir, rest: &str) -> PathBuf {
    let path = directory.path().join("small.toml");
    let workload = "workload.cart = { clients = 3, carts = 2, think.exponential.mean = '40ms' }";
    let text = format!(
        "name = 'small'\nabout = ''\nduration = '2s'\nsettle = '60s'\n{workload}\n[cluster]\nnodes = \
         4\n{rest}"
    );
    std::fs::write(&path, text).unwrap();
    path
}

const FAULTS: &str = "[nemesis]\nevery = '400ms'\nlasts = '400ms'\ncrash = 2\npartition = 1\npause = 1";

fn fuzz<S: 'static>(app: App<S>, rest: &str, seeds: u64) -> Result<Summary, Box<Failure>> {
    let directory = tempfile::tempdir().unwrap();
    app.failures(directory.path())
        .try_fuzz(scenario(&directory, rest), 0..seeds)
}

fn story<S: 'static>(app: App<S>, rest: &str) -> String {
    fuzz(app, rest, 20).unwrap_err().story
}

fn of_type(datatype: &str) -> Props {
    Props {
        datatype: Some(datatype.into()),
        ..Props::default()
    }
}

#[test]
#[ignore = "second tier: slow"]
fn the_store_is_not_blamed_for_any_kind_of_request() {
    let app = App::new(|| ())
        .bucket_type("sets", &of_type("set"))
        .bucket_type("counters", &of_type("counter"))
        .visit("put", async |v, ()| {
            let bucket = v.client().bucket("b");
            let key = format!("k{}", v.random(3));
            let content = Content::text("x").with_index_int("n_int", 1);
            bucket
                .put(key.clone(), content)
                .context(bucket.get(key).await?.context)
                .await
                .map(drop)
        })
        .visit("reuse an id", async |v, ()| {
            let put = v
                .client()
                .bucket("b")
                .put(format!("k{}", v.random(3)), format!("{}", v.random(2)));
            put.request_id(RequestId(v.random(4).into())).await.map(drop)
        })
        .visit("put if absent", async |v, ()| {
            v.client()
                .bucket("b")
                .put(format!("k{}", v.random(30)), "x")
                .if_none_match()
                .await
                .map(drop)
        })
        .visit("read one home", async |v, ()| {
            v.client().bucket("b").get("k0").n_val(1).await.map(drop)
        })
        .visit("delete", async |v, ()| {
            v.client().bucket("b").delete(format!("k{}", v.random(3))).await
        })
        .visit("list", async |v, ()| {
            v.client().bucket("b").keys().all().await.map(drop)
        })
        .visit("count", async |v, ()| {
            let mut counter = v.client().bucket_type("counters").bucket("b").counter("k");
            counter.increment(v.random(9) as i64 - 4).store().await.map(drop)
        })
        .visit("swap", async |v, ()| {
            let mut set = v.client().bucket_type("sets").bucket("b").set("k");
            let old = set.fetch().await?.and_then(|all| all.first().cloned());
            old.into_iter().for_each(|old| _ = set.remove(old));
            set.add(v.id().to_string())
                .add(v.random(3).to_string())
                .store()
                .await
                .map(drop)
        })
        .finally(async |v, ()| {
            let bucket = v.client().bucket("b");
            assert_eq!(
                bucket.keys().all().await?.len(),
                bucket.query_keys("k", "l").entries().all().await?.len()
            );
            Ok(())
        });
    let summary = fuzz(app, FAULTS, 20).unwrap();
    assert!(
        summary
            .to_string()
            .contains("Kept          An acknowledged write survives: held"),
        "{summary}"
    );
}

#[test]
#[ignore = "second tier: slow"]
fn reading_the_wall_clock_is_reported_with_the_first_differing_request() {
    let app = App::new(|| ()).visit("stamp", async |v, ()| {
        v.client().bucket("b").get("k").await?;
        v.client()
            .bucket("b")
            .put("k", format!("{:?}", SystemTime::now()))
            .await
            .map(drop)
    });
    let story = story(app, "");
    assert!(
        story.contains("not deterministic") && story.contains("stamp #1  writes SystemTime"),
        "{story}"
    );
}

#[test]
#[ignore = "second tier: slow"]
fn a_single_value_bucket_is_reported_as_the_cause_of_a_loss() {
    let app = App::new(|| ()).visit("add", async |v, ()| {
        v.client()
            .bucket("b")
            .update("k", |_| v.id().to_string())
            .await
            .map(drop)
    });
    let story = story(app, "last_write_wins = true");
    assert!(
        story.contains("An acknowledged write was lost") && story.contains("one_value_bucket"),
        "{story}"
    );
}

#[test]
#[ignore = "second tier: slow"]
fn bucket_type_settings_are_reported_too() {
    let with = |props: Props| {
        let add = async |v: &Visit, (): &()| {
            v.client()
                .bucket_type("t")
                .bucket("b")
                .update("k", |_| v.id().to_string())
                .await
                .map(drop)
        };
        story(App::new(|| ()).bucket_type("t", &props).visit("add", add), "")
    };
    assert!(
        with(Props {
            allow_mult: Some(false),
            ..Props::default()
        })
        .contains("one_value_bucket")
    );
    assert!(
        with(Props {
            n_val: Some(4),
            ..Props::default()
        })
        .contains("n_val = 4")
    );
}

#[test]
#[ignore = "second tier: slow"]
fn a_visit_that_expects_no_siblings_fails() {
    let app = App::new(|| ()).visit("add", async |v, ()| {
        v.client().bucket("b").get("k").await?.value()?;
        v.client()
            .bucket("b")
            .put("k", v.id().to_string())
            .await
            .map(drop)
    });
    assert!(story(app, "").contains("2 siblings were found"));
}

#[test]
#[ignore = "second tier: slow"]
fn a_failure_that_needs_a_fault_keeps_it() {
    let app = App::new(|| ()).visit("read", async |v, ()| {
        let began = v.now();
        v.client().bucket("b").get("k").await?;
        assert!(v.now() - began < Duration::from_millis(200), "the read was slow");
        Ok(())
    });
    let story = story(app, FAULTS);
    assert!(
        story.contains("the read was slow") && story.contains("1 visit and 1 fault"),
        "{story}"
    );
}

#[test]
fn timers_and_tasks_of_tokio_run_in_simulated_time() {
    let app = App::new(Cell::<u32>::default).visit("wait", async |v, _| {
        let began = v.now();
        let bucket = v.client().bucket("b");
        let task = tokio::spawn(async move {
            tokio::time::sleep(Duration::from_secs(5)).await;
            bucket.put("k", "x").await
        });
        task.await.unwrap()?;
        assert!((5_000..5_100).contains(&(v.now() - began).as_millis()));
        Ok(())
    });
    assert_eq!(fuzz(app, "", 1).unwrap().visits["wait"], 3);
}

#[test]
#[ignore = "second tier: slow"]
fn waiting_for_something_unsimulated_is_reported() {
    let connects = App::new(|| ()).visit("connect", async |_, ()| {
        _ = tokio::net::TcpListener::bind("127.0.0.1:0").await;
        Ok(())
    });
    assert!(story(connects, "").contains("can await only its client"));
    let hangs = App::new(|| ())
        .shrink_for(Duration::ZERO)
        .visit("hang", async |_, ()| std::future::pending().await);
    assert!(story(hangs, "").contains("has not ended after ten simulated minutes"));
}

#[test]
#[ignore = "second tier: slow"]
fn a_visit_that_never_succeeds_does_not_pass() {
    let app = App::new(|| ()).visit("add", async |v, ()| {
        v.client()
            .bucket_type("sets")
            .bucket("b")
            .set("k")
            .add("x")
            .store()
            .await
            .map(drop)
    });
    let story = fuzz(app, "", 1).unwrap_err().story;
    assert!(
        story.starts_with("The test has not checked `add`") && story.contains("no such bucket type"),
        "{story}"
    );
}

#[test]
fn a_sloppy_read_reports_one_home_and_is_not_used_for_a_delete() {
    let app = App::new(|| Cell::new(0))
        .visit("delete", async |v, sloppy_reads| {
            let bucket = v.client().bucket("b");
            let key = format!("k{}", v.id());
            if bucket.get(key.clone()).await?.homes == Some(1) && v.now() < Duration::from_millis(1_400) {
                sloppy_reads.update(|count| count + 1);
                assert!(
                    bucket
                        .delete(key)
                        .timeout(Duration::from_millis(500))
                        .await
                        .is_err()
                );
            }
            Ok(())
        })
        .finally(async |_, sloppy_reads| {
            assert!(sloppy_reads.get() > 0);
            Ok(())
        });
    let crashes = [3, 4]
        .map(|node| format!("[[fault]]\ncrash = {{ at = '200ms', lasts = '1800ms', node = {node} }}\n"));
    // The first gets wait for the homes for half of this timeout.
    fuzz(app, &format!("request_timeout = '1s'\n{}", crashes.concat()), 2).unwrap();
}

#[test]
fn clients_that_the_application_creates_reach_the_simulated_cluster() {
    let shared = Client::builder().build(["127.0.0.1:0"]).unwrap();
    let app = App::new(|| ()).visit("save", async move |v, ()| {
        let key = v.id().to_string();
        shared.bucket("b").put(key.clone(), "x").await?;
        let get = Client::connect(["127.0.0.1:0"]).await?.bucket("b").get(key);
        assert!(tokio::spawn(get.send()).await.unwrap()?.is_found());
        v.sleep(Duration::from_millis(300)).await;
        Ok(())
    });
    fuzz(app, "", 2).unwrap();
}
