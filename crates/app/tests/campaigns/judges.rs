//! Tests that the store is blamed for planted bugs, and never for what a correct application does.

use std::path::PathBuf;
use std::time::Duration;

use cartwheel_app::{App, Visit};
use cartwheel_client::{Bucket, Content, FieldType, Props, RequestId};
use cartwheel_core::flaw::Flaw;
use tempfile::TempDir;

use crate::{FAULTS, fuzz, of_type, scenario};

const TYPES: [&str; 5] = ["counter", "set", "map", "hll", "gset"];

fn any(v: &Visit) -> String {
    v.random(3).to_string()
}

/// A quarter of the calls return a key that is used throughout the run. The other keys fall out of use after
/// a while, so that they can expire.
fn key(v: &Visit) -> String {
    v.now()
        .as_secs()
        .checked_div(v.random(4))
        .map_or("always".into(), |number| number.to_string())
}

fn ttl(v: &Visit) -> Duration {
    Duration::from_secs([0, 1, 1, 2, 40][v.random(5) as usize])
}

/// Values only expire in bucket `1`, and are only deleted in buckets `1` and `2`.
fn typed(v: &Visit, name: &'static str) -> (Bucket, Duration) {
    let bucket = any(v);
    (
        v.client().bucket_type(name).bucket(bucket.clone()),
        if bucket == "1" { ttl(v) } else { Duration::ZERO },
    )
}

fn data_types() -> App<()> {
    TYPES
        .into_iter()
        .fold(App::new(|| ()), |app, name| app.bucket_type(name, &of_type(name)))
        .visit("grow", async |v, ()| {
            let name = ["counter", "hll", "gset"][v.random(3) as usize];
            let (bucket, ttl) = typed(v, name);
            match name {
                "counter" => bucket
                    .counter(key(v))
                    .ttl(ttl)
                    .increment(v.random(99) as i64 - 9)
                    .store()
                    .await
                    .map(drop),
                "hll" => bucket
                    .hll(key(v))
                    .ttl(ttl)
                    .add(v.id().to_string())
                    .store()
                    .await
                    .map(drop),
                _ => bucket
                    .gset(key(v))
                    .ttl(ttl)
                    .add(v.id().to_string())
                    .store()
                    .await
                    .map(drop),
            }
        })
        .visit("set", async |v, ()| {
            let (bucket, ttl) = typed(v, "set");
            let mut set = bucket.set(key(v)).ttl(ttl);
            set.add(any(v)).store().await?;
            set.add(v.id().to_string()).remove(any(v)).store().await.map(drop)
        })
        .visit("map", async |v, ()| {
            let (bucket, ttl) = typed(v, "map");
            let mut map = bucket.map(key(v)).ttl(ttl);
            if v.random(2) == 0 {
                map.fetch().await?;
            }
            for _ in 0..3 {
                let ops = if v.random(2) == 0 {
                    map.edit()
                } else {
                    map.edit().map("f")
                };
                match v.random(8) {
                    0 => _ = ops.counter("f").increment(v.random(99) as i64),
                    1 => _ = ops.register("f").assign(v.id().to_string()),
                    2 => _ = ops.flag("f").enable(),
                    3 => _ = ops.flag("f").disable(),
                    4 => _ = ops.set("f").add(any(v)),
                    5 => _ = ops.set("f").remove(any(v)),
                    6 => _ = ops.remove(FieldType::Counter, "f"),
                    _ => _ = ops.remove(FieldType::Map, "f"),
                }
            }
            map.store().await.map(drop)
        })
        .visit("replace", async |v, ()| {
            let bucket = v
                .client()
                .bucket_type(TYPES[v.random(5) as usize])
                .bucket((1 + v.random(2)).to_string());
            if v.random(4) == 0 {
                bucket.update(key(v), |_| "plain").await.map(drop)
            } else {
                bucket.delete(key(v)).await
            }
        })
}

fn sessions() -> App<()> {
    App::new(|| ())
        .visit("put", async |v, ()| {
            let content = Content::text("x").with_index_int("n", v.random(9) as i64);
            v.client()
                .bucket("b")
                .put(v.random(40).to_string(), content)
                .ttl(ttl(v))
                .await
                .map(drop)
        })
        .visit("query", async |v, ()| {
            v.sleep(Duration::from_millis(100)).await;
            v.client()
                .bucket("b")
                .query_int_range("n", 2..=6)
                .page_size(9)
                .entries()
                .all()
                .await
                .map(drop)
        })
}

fn objects() -> App<()> {
    sessions()
        .visit("update", async |v, ()| {
            v.client().bucket(any(v)).update(key(v), |_| "x").await.map(drop)
        })
        .visit("reuse an id", async |v, ()| {
            let bucket = v.client().bucket("0");
            let key = key(v);
            let put = bucket
                .put(key.clone(), any(v))
                .context(bucket.get(key).await?.context);
            put.request_id(RequestId(v.random(9).into()))
                .ttl(ttl(v))
                .await
                .map(drop)
        })
        .visit("delete", async |v, ()| {
            v.client().bucket(any(v)).delete(key(v)).await
        })
        .visit("list", async |v, ()| {
            v.client()
                .bucket(any(v))
                .query_keys("1", "b")
                .entries()
                .all()
                .await
                .map(drop)
        })
        .visit("configure", async |v, ()| {
            let props = Props {
                ttl: Some(ttl(v).as_secs() as u32),
                ..Props::default()
            };
            let bucket = v.client().bucket("1");
            if v.random(3) == 0 {
                bucket.reset_props().await
            } else {
                bucket.set_props(&props).await
            }
        })
}

#[test]
#[ignore = "second tier: slow"]
fn unusual_requests_are_checked_and_pass() {
    for (app, invariant) in [(data_types(), "Merged"), (objects(), "ListingTruth")] {
        let summary = fuzz(app, FAULTS, 3).unwrap().to_string();
        assert!(
            summary.contains(invariant) && summary.contains("Expires"),
            "{summary}"
        );
    }
}

#[test]
fn a_retry_whose_id_the_counter_may_forget_is_not_blamed_on_the_store() {
    let app = App::new(|| ())
        .bucket_type("t", &of_type("counter"))
        .visit("like", async |v, ()| {
            v.client()
                .bucket_type("t")
                .bucket("b")
                .counter("k")
                .increment(1)
                .store()
                .await
                .map(drop)
        });
    let rest = "counter_names_max = 1\nretries_remembered_max = 1\nputs_remembered_max = 1\n\
                request_timeout = '200ms'\nreplica_timeout = '50ms'\n\
                [[fault]]\ndrop_acks = { at = '500ms', lasts = '1s', from = [1, 2, 3, 4], to = [1, 2] }";
    let summary = fuzz(app, rest, 2).unwrap().to_string();
    assert!(summary.contains("Merged"), "{summary}");
}

#[test]
#[ignore = "second tier: slow"]
fn retried_and_concurrent_changes_of_data_types_pass() {
    let rest =
        format!("request_timeout = '40ms'\nreplica_timeout = '15ms'\n[network]\nloss = 0.15\n{FAULTS}");
    assert!(
        fuzz(data_types(), &rest, 3)
            .unwrap()
            .to_string()
            .contains("Merged")
    );
}

fn four_seconds(directory: &TempDir, rest: &str) -> PathBuf {
    let path = scenario(directory, rest);
    std::fs::write(
        &path,
        std::fs::read_to_string(&path).unwrap().replace("'2s'", "'4s'"),
    )
    .unwrap();
    path
}

#[test]
fn the_bucket_types_are_created_after_an_early_outage() {
    let directory = tempfile::tempdir().unwrap();
    let crashes = [1, 2, 3, 4]
        .map(|node| format!("[[fault]]\ncrash = {{ at = '1us', lasts = '3100ms', node = {node} }}\n"));
    let app = App::new(|| ())
        .bucket_type("t", &Props::default())
        .failures(directory.path());
    app.visit("put", async |v, ()| {
        v.client()
            .bucket_type("t")
            .bucket("b")
            .put("k", "x")
            .await
            .map(drop)
    })
    .fuzz(four_seconds(&directory, &crashes.concat()), 0..1);
}

#[test]
fn a_bucket_with_fewer_homes_converges_without_anti_entropy() {
    let app = App::new(|| ()).bucket_type(
        "t",
        &Props {
            n_val: Some(2),
            ..Props::default()
        },
    );
    let app = app.visit("put", async |v, ()| {
        v.client()
            .bucket_type("t")
            .bucket("b")
            .update("k", |_| "x")
            .await
            .map(drop)
    });
    fuzz(app, "anti_entropy = false", 1).unwrap();
}

#[test]
#[ignore = "second tier: slow"]
fn planted_bugs_are_blamed_on_the_store() {
    let expiring = || {
        App::new(|| ()).visit("go", async |v, ()| {
            let bucket = v.client().bucket("b");
            for seconds in [1, 40] {
                bucket
                    .put("k", Content::text("x").with_index_int("n", seconds))
                    .ttl(Duration::from_secs(seconds as u64))
                    .await?;
            }
            v.sleep(Duration::from_millis(1_100)).await;
            bucket.query_int("n", 1).entries().all().await.map(drop)
        })
    };
    let registers = App::new(|| ())
        .bucket_type("map", &of_type("map"))
        .visit("go", async |v, ()| {
            let bucket = v.client().bucket_type("map").bucket("b");
            let mut maps = ["a", "b", "c", "d", "e", "f"].map(|key| bucket.map(key));
            for value in ["old", "new"] {
                for map in &mut maps {
                    map.edit().register("f").assign(value);
                    map.store().await?;
                }
                v.sleep(Duration::from_millis(1_500)).await;
            }
            Ok(())
        });
    // n2 misses the old values, and coordinates some of the new ones.
    let lagging_home = "hint_interval = '5s'\n\
        [[fault]]\ncrash = { at = '200ms', lasts = '1s', node = 2 }\n\
        [[fault]]\ncrash = { at = '1700ms', lasts = '2s', node = 1 }";
    for (app, flaw, faults, invariant) in [
        (expiring(), Flaw::ListingsIgnoreExpiry, "", "(ListingTruth)"),
        (expiring(), Flaw::ExpiryTakesSiblings, "", "(Expires)"),
        (
            registers,
            Flaw::AssignmentIgnoresContext,
            lagging_home,
            "(Merged)",
        ),
    ] {
        let directory = tempfile::tempdir().unwrap();
        let app = app
            .flaw(flaw)
            .failures(directory.path())
            .shrink_for(Duration::ZERO);
        let rest = format!("{faults}\n[[app_visit]]\nat = '300ms'\nclient = 1\nname = 'go'\nid = 1");
        let story = app
            .try_fuzz(four_seconds(&directory, &rest), 0..200)
            .expect_err(invariant)
            .story;
        assert!(
            story.contains(invariant) && story.contains("The fault is in the store"),
            "{story}"
        );
    }
}
