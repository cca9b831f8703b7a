//! Tests what an update keeps. `conformance/cases.toml` has the cases that both clients share.

use std::time::Duration;

use cartwheel_client::testing::TestCluster;
use cartwheel_client::{Bucket, Content, Error, Link};

const GZIP: &[u8] = b"\x1f\x8b\x08";

async fn stored(bucket: &Bucket, key: &'static str) -> Content {
    let object = bucket.get(key).await.expect("read");
    object.value().expect("no siblings").expect("a value").clone()
}

#[tokio::test]
async fn each_kind_of_update_changes_only_the_value() {
    let cluster = TestCluster::start(1).await.expect("a cluster");
    let bucket = cluster.client().bucket("b");
    let link = Link {
        bucket: "people".into(),
        key: "ann".into(),
        tag: "owner".into(),
    };
    let content = Content::new("1", "application/vnd.shop+json")
        .with_meta("Schema", "2")
        .with_index_bin("city", "Paris, Texas")
        .with_link(link);
    let put = bucket.put("k", content).ttl(Duration::from_hours(1));
    put.await.expect("written");
    let before = stored(&bucket, "k").await;

    bucket.update("k", |_| "2").await.expect("updated");
    bucket
        .update_if_unchanged("k", |_| b"3".to_vec())
        .await
        .expect("updated");
    bucket
        .update_json("k", |old: Vec<u8>| old[0] + 1)
        .await
        .expect("updated");
    let object = bucket.get("k").await.expect("read");
    let put = bucket
        .put("k", object.siblings[0].clone())
        .context(object.context);
    put.await.expect("written");

    let after = stored(&bucket, "k").await;
    assert_eq!(after.to_text(), "4");
    assert_eq!(
        (after.content_type(), after.charset()),
        (before.content_type(), None)
    );
    assert_eq!(after.expires(), before.expires());
    assert!(after.metas().eq(before.metas()));
    assert!(after.indexes().eq(before.indexes()));
    assert!(after.links().eq(before.links()));

    let unindexed = |_: &[Content]| Content::text("5").without_indexes();
    bucket.update("k", unindexed).await.expect("updated");
    let after = stored(&bucket, "k").await;
    assert_eq!(after.content_type().as_deref(), Some("text/plain"));
    assert_eq!((after.indexes().count(), after.metas().count()), (0, 1));
}

#[tokio::test]
async fn a_function_that_returns_nothing_writes_nothing() {
    let cluster = TestCluster::start(1).await.expect("a cluster");
    let bucket = cluster.client().bucket("b");
    let result = bucket.update_json("k", |_| {}).await;
    assert!(matches!(result, Err(Error::InvalidUpdate(_))), "{result:?}");
    assert!(!bucket.get("k").await.expect("read").is_found());

    let null = Content::json(&()).expect("JSON");
    bucket.update("k", |_| null.clone()).await.expect("updated");
    assert_eq!(stored(&bucket, "k").await.to_text(), "null");
}

#[tokio::test]
async fn a_result_never_gets_an_encoding_that_it_does_not_have() {
    let cluster = TestCluster::start(1).await.expect("a cluster");
    let bucket = cluster.client().bucket("b");
    let content = Content::new(GZIP, "text/csv").with_content_encoding("gzip");
    bucket.put("k", content).await.expect("written");

    let result = bucket.update("k", |_| b"plain".to_vec()).await;
    assert!(matches!(result, Err(Error::InvalidUpdate(_))), "{result:?}");
    bucket
        .update("k", |_| [GZIP, b"more"].concat())
        .await
        .expect("updated");
    assert_eq!(
        stored(&bucket, "k").await.content_encoding().as_deref(),
        Some("gzip")
    );
}

#[tokio::test]
async fn a_value_that_expires_during_its_update_stays_expired() {
    let cluster = TestCluster::start(1).await.expect("a cluster");
    let bucket = cluster.client().bucket("b");
    let put = bucket.put("k", "old").ttl(Duration::from_secs(2));
    put.await.expect("written");

    let slow = |old: &[Content]| {
        assert_eq!(old.len(), 1);
        std::thread::sleep(Duration::from_millis(2_100));
        "new"
    };
    bucket.update("k", slow).await.expect("updated");
    assert!(!bucket.get("k").await.expect("read").is_found());
}
