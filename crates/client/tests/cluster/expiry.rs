use std::time::{Duration, SystemTime};

use cartwheel_client::testing::TestCluster;
use cartwheel_client::{Bucket, Content, Props, Quorum};

const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[tokio::test]
async fn a_write_expires_and_its_key_is_free_again() {
    let cluster = TestCluster::start(3).await.expect("a cluster");
    let locks = cluster.client().bucket("locks");
    locks
        .put("k", "first")
        .ttl(Duration::from_millis(1))
        .await
        .expect("written");
    while locks.get("k").await.expect("read").is_found() {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    locks
        .put("k", "second")
        .if_none_match()
        .ttl(Duration::from_secs(3_600))
        .await
        .expect("written");
    let object = locks.get("k").await.expect("read");
    let values: Vec<_> = object
        .values()
        .map(|content| {
            (
                content.to_text().into_owned(),
                content.expires() > content.modified(),
            )
        })
        .collect();
    assert_eq!(values, [("second".to_owned(), true)]);
}

#[tokio::test]
async fn a_touch_renews_a_value_and_never_creates_one() {
    let cluster = TestCluster::start(3).await.expect("a cluster");
    let sessions = cluster.client().bucket("sessions");
    let hour = Duration::from_secs(3_600);
    sessions.put("k", "ann").ttl(hour).await.expect("written");

    assert!(sessions.touch("k").ttl(24 * hour).await.expect("renewed"));
    let object = sessions.get("k").await.expect("read");
    let expires = object.values().next().and_then(Content::expires);
    assert!(expires > Some(SystemTime::now() + 23 * hour), "{expires:?}");

    assert!(
        sessions
            .touch("k")
            .ttl(48 * hour)
            .w(Quorum::All)
            .await
            .expect("renewed")
    );
    let content = object.values().next().expect("a value").clone();
    sessions
        .put("k", content)
        .context(object.context)
        .await
        .expect("written");
    let object = sessions.get("k").await.expect("read");
    let expires = object.values().next().and_then(Content::expires);
    assert!(expires > Some(SystemTime::now() + 47 * hour), "{expires:?}");

    sessions.delete("k").await.expect("deleted");
    assert!(!sessions.touch("k").ttl(hour).await.expect("answered"));
    assert!(!sessions.get("k").await.expect("read").is_found());
}

#[tokio::test]
async fn a_counter_expires_with_its_bucket_types_ttl_and_restarts_from_zero() {
    let cluster = TestCluster::start(3).await.expect("a cluster");
    let props = Props {
        datatype: Some("counter".to_owned()),
        ttl: Some(1),
        ..Props::default()
    };
    cluster.create_bucket_type("rates", &props).await.expect("a type");
    let bucket = cluster.client().bucket_type("rates").bucket("b");
    assert_eq!(bucket.props().await.expect("read").ttl, Some(1));
    let mut counter = bucket.counter("k").w(Quorum::All);
    counter.increment(5).store().await.expect("stored");
    while counter.fetch().await.expect("read").is_some() {
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    assert_eq!(
        counter
            .ttl(Duration::ZERO)
            .increment(2)
            .store()
            .await
            .expect("stored"),
        Some(&2)
    );
}

#[tokio::test]
async fn updates_keep_the_exact_expiry() {
    // One node is no home of the key, and forwards its puts.
    let cluster = TestCluster::start(4).await.expect("a cluster");
    let windows = cluster.client().bucket("windows");
    let expiries = async || {
        let object = windows.get("k").await.expect("read");
        object.values().map(Content::expires).collect::<Vec<_>>()
    };
    windows
        .put("k", "first")
        .ttl(Duration::from_secs(3_600))
        .await
        .expect("written");
    let before = expiries().await;

    for _ in 0..8 {
        windows.update("k", |_| "next").await.expect("updated");
    }
    assert_eq!(expiries().await, before);
}

#[tokio::test]
async fn an_update_renews_a_value_only_on_request() {
    let cluster = TestCluster::start(1).await.expect("a cluster");
    let sessions = cluster.client().bucket("sessions");
    let props = Props {
        ttl: Some(3_600),
        ..Props::default()
    };
    sessions.set_props(&props).await.expect("set");
    let first = sessions.put("k", "first").ttl(Duration::from_secs(60));
    first.await.expect("written");
    let expires_after_update = async |bucket: Bucket| {
        let written = bucket.update("k", |_| "next").await.expect("updated");
        written.object.expect("the object").siblings[0]
            .expires()
            .expect("an expiry")
    };

    let soon = SystemTime::now() + Duration::from_secs(600);
    assert!(expires_after_update(sessions.clone()).await < soon);
    assert!(expires_after_update(sessions.update_ttl(Duration::from_hours(1))).await > soon);
}
