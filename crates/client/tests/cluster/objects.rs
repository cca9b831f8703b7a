use std::collections::BTreeSet;

use cartwheel_client::testing::TestCluster;
use cartwheel_client::{Content, Error, Fate, Link, Quorum, RequestId, UnmetCondition};

#[tokio::test]
async fn an_object_keeps_its_metadata() {
    let cluster = TestCluster::start(3).await.expect("a cluster");
    let carts = cluster.client().bucket("carts");
    let link = Link {
        bucket: "people".into(),
        key: "alice".into(),
        tag: "owner".into(),
    };
    let content = Content::json(&["milk"])
        .expect("JSON")
        .with_meta("color", "red")
        .with_index_int("items", 1)
        .with_index_bin("shop", "north")
        .with_link(link.clone());
    let written = carts
        .put("alice", content)
        .w(Quorum::All)
        .return_body(true)
        .await
        .expect("written");
    assert_eq!(written.key, "alice");
    let object = carts.get("alice").r(Quorum::All).await.expect("read");
    assert_eq!(written.object.as_ref(), Some(&object));
    let value = object.value().expect("no siblings").expect("the key exists");
    assert_eq!(value.parse_json::<Vec<String>>().expect("JSON"), ["milk"]);
    assert_eq!(value.meta("color").map(AsRef::as_ref), Some(&b"red"[..]));
    assert_eq!(value.indexes().count(), 2);
    assert_eq!(value.links().collect::<Vec<_>>(), [link]);
    assert!(value.vtag().is_some() && value.modified().is_some());

    let head = carts.get("alice").head().await.expect("read");
    assert!(
        head.value()
            .expect("no siblings")
            .expect("the key exists")
            .value()
            .is_empty()
    );
    let context = object.context.expect("a context");
    assert!(
        carts
            .get("alice")
            .if_modified(context)
            .await
            .expect("read")
            .is_unchanged
    );
    assert!(!carts.get("nobody").await.expect("read").is_found());
}

#[tokio::test]
async fn concurrent_writes_are_siblings_until_another_write_replaces_them() {
    let cluster = TestCluster::start(3).await.expect("a cluster");
    let carts = cluster.client().bucket("carts");
    carts.put("alice", "milk").await.expect("written");
    let context = carts.get("alice").await.expect("read").context;
    carts
        .put("alice", "milk, bread")
        .context(context.clone())
        .await
        .expect("written");
    carts
        .put("alice", "milk, eggs")
        .context(context.clone())
        .await
        .expect("written");
    let object = carts.get("alice").await.expect("read");
    let values: BTreeSet<String> = object.values().map(ToString::to_string).collect();
    assert_eq!(
        values,
        BTreeSet::from(["milk, bread".to_owned(), "milk, eggs".to_owned()])
    );
    assert!(matches!(object.value(), Err(Error::Siblings { count: 2 })));

    // A delete removes only the versions that its context covers.
    carts.delete("alice").context(context).await.expect("deleted");
    assert_eq!(carts.get("alice").await.expect("read").values().count(), 2);
    let written = carts.update("alice", |values| Content::text(format!("{} carts", values.len())));
    let object = written
        .await
        .expect("written")
        .object
        .expect("the put returns the object");
    assert_eq!(
        object.value().expect("one").expect("the key exists").to_text(),
        "2 carts"
    );
    carts.delete("alice").await.expect("deleted");
    assert!(!carts.get("alice").await.expect("read").is_found());
}

#[tokio::test]
async fn unmet_conditions_and_invalid_requests_write_nothing() {
    let cluster = TestCluster::start(3).await.expect("a cluster");
    let carts = cluster.client().bucket("carts");
    carts.put("alice", "milk").await.expect("written");
    let found = carts
        .put("alice", "bread")
        .if_none_match()
        .await
        .expect_err("the key exists");
    assert!(
        matches!(found, Error::Condition(UnmetCondition::Found)),
        "{found}"
    );
    let beyond = carts.get("alice").r(4).await.expect_err("N is 3");
    assert!(
        matches!(&beyond, Error::Refused(_)) && beyond.fate() == Fate::NotDone,
        "{beyond}"
    );
    let nameless = carts.put("", "bread").await.expect_err("an empty key is refused");
    assert!(matches!(&nameless, Error::Refused(_)), "{nameless}");
}

#[tokio::test]
async fn a_write_retried_with_its_id_is_applied_once() {
    let cluster = TestCluster::start(3).await.expect("a cluster");
    let carts = cluster.client().bucket("carts");
    let id = RequestId::random();
    // The client sends the writes to all nodes in turn. Each node is a home of the key, so each one
    // coordinates its own writes.
    for _ in 0..6 {
        carts
            .put("alice", "milk")
            .request_id(id)
            .w(Quorum::All)
            .await
            .expect("written");
    }
    assert_eq!(
        carts
            .get("alice")
            .r(Quorum::All)
            .await
            .expect("read")
            .siblings
            .len(),
        1
    );
    carts.put("alice", "milk").w(Quorum::All).await.expect("written");
    assert_eq!(
        carts
            .get("alice")
            .r(Quorum::All)
            .await
            .expect("read")
            .siblings
            .len(),
        2
    );
    let made = [
        carts.put_new("milk").request_id(id).await,
        carts.put_new("milk").request_id(id).await,
    ];
    let [first, second] = made.map(|written| written.expect("written").key);
    assert_eq!(first, second, "the same write makes the same key");
}

#[tokio::test]
async fn concurrent_updates_lose_nothing() {
    const WRITERS: usize = 8;
    const EACH: usize = 6;
    let cluster = TestCluster::start(3).await.expect("a cluster");
    let carts = cluster.client().bucket("carts");
    let writers = (0..WRITERS).map(|writer| {
        let carts = carts.clone();
        tokio::spawn(async move {
            for turn in 0..EACH {
                let item = format!("{writer}-{turn}");
                let add = |carts: Vec<BTreeSet<String>>| carts.into_iter().flatten().chain([item]).collect();
                carts.update_json("alice", add).await.expect("written");
            }
        })
    });
    for writer in writers.collect::<Vec<_>>() {
        writer.await.expect("no panic");
    }
    let union = |carts: Vec<BTreeSet<String>>| carts.into_iter().flatten().collect::<BTreeSet<_>>();
    let items = carts.update_json("alice", union).await.expect("written");
    assert_eq!(items.len(), WRITERS * EACH, "{items:?}");
    carts
        .get("alice")
        .await
        .expect("read")
        .value()
        .expect("one value");
}

#[tokio::test]
async fn conditional_updates_start_again_after_a_concurrent_change() {
    let cluster = TestCluster::start(3).await.expect("a cluster");
    let carts = cluster.client().bucket("carts");
    let add = |item: &'static str| {
        let carts = carts.clone();
        async move {
            let change = |values: &[Content]| {
                let all: Vec<String> = values.iter().map(ToString::to_string).collect();
                [all.join(" "), item.to_owned()].concat()
            };
            carts.update_if_unchanged("alice", change).await.expect("written");
        }
    };
    tokio::join!(add("a"), add("b"), add("c"));
    // Siblings may remain. `concurrent_updates_lose_nothing` tests them; here it matters only that no value
    // is lost.
    let text: String = carts
        .get("alice")
        .await
        .expect("read")
        .values()
        .map(ToString::to_string)
        .collect();
    assert!("abc".chars().all(|item| text.contains(item)), "{text}");
    carts.delete("alice").await.expect("deleted");
    add("d").await;
    assert_eq!(
        carts
            .get("alice")
            .await
            .expect("read")
            .value()
            .expect("one")
            .expect("the key exists")
            .to_text(),
        "d"
    );
}

#[tokio::test]
async fn an_update_drops_metadata_only_on_request() {
    let cluster = TestCluster::start(1).await.expect("a cluster");
    let sessions = cluster.client().bucket("sessions");
    for user in ["ann", "bob"] {
        let content = Content::json(&1)
            .expect("JSON")
            .with_index_bin("user", user)
            .with_meta("schema", "2");
        sessions
            .put("k", content)
            .ttl(std::time::Duration::from_hours(1))
            .await
            .expect("written");
    }
    for (keep, expected) in [(true, (2, 1, true)), (false, (0, 0, false))] {
        let sum = |views: Vec<u64>| views.iter().sum();
        sessions
            .clone()
            .keep_metadata(keep)
            .update_json("k", sum)
            .await
            .expect("written");
        let object = sessions.get("k").await.expect("read");
        let content = object.values().next().expect("a value");
        assert_eq!(
            (
                content.indexes().count(),
                content.metas().count(),
                content.expires().is_some()
            ),
            expected
        );
    }
}

#[tokio::test]
async fn the_context_of_another_cluster_replaces_nothing() {
    let old = TestCluster::start(1).await.expect("a cluster");
    let new = TestCluster::start(1).await.expect("a cluster");
    let [from, to] = [&old, &new].map(|cluster| cluster.client().bucket("carts"));
    from.put("alice", "milk").await.expect("written");
    to.put("alice", "tea").await.expect("written");

    let foreign = from.get("alice").await.expect("read").context;
    to.put("alice", "milk").context(foreign).await.expect("written");
    assert_eq!(to.get("alice").await.expect("read").values().count(), 2);
}
