use std::time::Duration;

use cartwheel_client::testing::TestCluster;
use cartwheel_client::{Client, Error, Fate, Props, Quorum};
use tokio::sync::mpsc;

const WRITES: usize = 60;

#[tokio::test]
async fn every_write_is_acknowledged_and_kept_while_a_node_is_killed() {
    let mut cluster = TestCluster::start(3).await.expect("a cluster");
    let carts = cluster.client().bucket("carts");
    let (written, mut progress) = mpsc::unbounded_channel();
    let writer = tokio::spawn(async move {
        for number in 0..WRITES {
            carts
                .put(format!("k{number}"), format!("{number}"))
                .await
                .expect("acknowledged");
            written.send(number).expect("awaited");
        }
        carts
    });
    while progress.recv().await.expect("the writer is still running") < WRITES / 3 {}
    cluster.kill_node(1).await;
    let carts = writer.await.expect("every write is acknowledged");
    for number in 0..WRITES {
        let object = carts.get(format!("k{number}")).await.expect("read");
        let value = object.value().expect("no siblings").expect("kept");
        assert_eq!(value.to_text(), number.to_string());
    }
    cluster.start_node(1).await.expect("it starts again");
    let client_of_node = Client::connect([cluster.addresses()[1].to_string()])
        .await
        .expect("the client connects");
    assert!(
        client_of_node
            .bucket("carts")
            .get("k0")
            .await
            .expect("read")
            .is_found()
    );
}

#[tokio::test]
async fn every_increment_counts_once_while_a_node_is_killed() {
    let mut cluster = TestCluster::start(3).await.expect("a cluster");
    let props = Props {
        datatype: Some("counter".to_owned()),
        ..Props::default()
    };
    cluster
        .create_bucket_type("counters", &props)
        .await
        .expect("a type");
    let visits = cluster.client().bucket_type("counters").bucket("visits");
    let (stored, mut progress) = mpsc::unbounded_channel();
    let mut counter = visits.counter("shop");
    let writer = tokio::spawn(async move {
        for number in 0..WRITES {
            counter.increment(1).store().await.expect("acknowledged");
            stored.send(number).expect("awaited");
        }
    });
    while progress.recv().await.expect("the writer is still running") < WRITES / 3 {}
    cluster.kill_node(1).await;
    writer.await.expect("every increment is acknowledged");
    cluster.start_node(1).await.expect("it starts again");
    let mut counter = visits.counter("shop").r(Quorum::All);
    assert_eq!(
        counter.fetch().await.expect("read"),
        Some(&WRITES.try_into().expect("the number fits"))
    );
}

#[tokio::test]
async fn requests_succeed_while_nodes_restart_one_by_one() {
    let mut cluster = TestCluster::start(3).await.expect("a cluster");
    let carts = cluster.client().bucket("carts");
    for round in 0..3 {
        carts.put("alice", "milk").await.expect("acknowledged");
        cluster.stop_node(round).await;
        carts.get("alice").await.expect("read");
        cluster.start_node(round).await.expect("it starts again");
    }
}

#[tokio::test]
async fn without_a_running_node_the_error_is_unreachable() {
    let mut cluster = TestCluster::start(1).await.expect("a cluster");
    let impatient = Client::builder().backoff(Duration::from_millis(1));
    let client = impatient
        .connect([cluster.addresses()[0].to_string()])
        .await
        .expect("the client connects");
    cluster.kill_node(0).await;
    // The client notices that its pooled connection is closed before it sends the request. So it knows that
    // nothing was written.
    let error = client
        .bucket("carts")
        .put("alice", "milk")
        .await
        .expect_err("all nodes are down");
    assert!(
        matches!(&error, Error::Unreachable { .. }) && error.fate() == Fate::NotDone,
        "{error}"
    );
}
