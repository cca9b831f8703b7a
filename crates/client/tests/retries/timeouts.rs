//! Tests timeouts, with a paused clock and pipes instead of sockets. A node's address encodes its behavior.

use std::io;
use std::rc::Rc;
use std::time::Duration;

use bytes::BytesMut;
use cartwheel_client::simulation::{Connecting, Transport, World, set_world};
use cartwheel_client::{Bucket, Builder, Client, Error, Fate};
use cartwheel_riak::pb::message::{DtFetchResp, RpbContent, RpbErrorResp, RpbGetResp};
use cartwheel_riak::pb::{code, frame};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::time::{sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);
const CHUNK_BYTES: usize = 100;
const VALUE: [u8; 20 * CHUNK_BYTES] = [7; _];

struct Pipes;

impl World for Pipes {
    fn connect(&self, address: &str) -> Connecting {
        let (slow_step, seconds) = address.split_once(':').expect("an address");
        let slow_step = slow_step.to_owned();
        let seconds = seconds.parse().expect("seconds");
        let delay = move |step: &str| {
            if step == slow_step {
                Duration::from_secs(seconds)
            } else {
                Duration::ZERO
            }
        };
        Box::pin(async move {
            sleep(delay("connect")).await;
            let (client, node) = tokio::io::duplex(CHUNK_BYTES);
            tokio::spawn(serve(node, delay));
            Ok(Box::new(client) as Box<dyn Transport>)
        })
    }

    fn random_bits(&self) -> u64 {
        0
    }
}

async fn serve(mut stream: DuplexStream, delay: impl Fn(&str) -> Duration) -> io::Result<()> {
    loop {
        let mut request = vec![0; stream.read_u32().await? as usize];
        let mut response = BytesMut::new();
        if request.len() > 2 * VALUE.len() {
            frame::put(
                &mut response,
                &RpbErrorResp {
                    errmsg: "value too large".into(),
                    ..Default::default()
                },
            );
            return stream.write_all(&response).await;
        }
        for chunk in request.chunks_mut(CHUNK_BYTES) {
            stream.read_exact(chunk).await?;
            sleep(delay("chunk")).await;
        }
        let content = vec![RpbContent {
            value: VALUE.to_vec().into(),
            ..RpbContent::default()
        }];
        match request[0] {
            code::GET_REQ => frame::put(
                &mut response,
                &RpbGetResp {
                    content,
                    vclock: Some("read".into()),
                    ..RpbGetResp::default()
                },
            ),
            code::DT_FETCH_REQ => {
                frame::put(
                    &mut response,
                    &DtFetchResp {
                        data_type: 2,
                        ..DtFetchResp::default()
                    },
                );
            }
            code::LIST_KEYS_REQ => {
                (0..1_000).for_each(|_| frame::put_bare(&mut response, code::LIST_KEYS_RESP));
            }
            other => frame::put_bare(&mut response, other + 1),
        }
        sleep(delay("response")).await;
        for chunk in response.chunks(CHUNK_BYTES) {
            stream.write_all(chunk).await?;
            sleep(delay("chunk")).await;
        }
    }
}

fn bucket(builder: Builder, nodes: &[&str]) -> Bucket {
    set_world(Some(Rc::new(Pipes)));
    builder
        .build(nodes.iter().copied())
        .expect("settings")
        .bucket("b")
}

async fn assert_times_out<T>(call: impl IntoFuture<Output = Result<T, Error>>, limit: Duration) {
    let error = timeout(limit + SECOND, call)
        .await
        .expect("the call ends by itself")
        .err();
    assert!(
        matches!(error, Some(Error::TimedOut { after, .. }) if after == Some(limit)),
        "{error:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn only_the_timeout_ends_a_transfer_that_progresses() {
    let bucket = bucket(
        Client::builder().attempt_timeout(3 * SECOND).attempts(1),
        &["chunk:1"],
    );
    bucket.put("k", VALUE.to_vec()).await.expect("written");
    bucket.get("k").await.expect("read");
    assert_times_out(bucket.put("k", VALUE.to_vec()).timeout(5 * SECOND), 5 * SECOND).await;
    assert_times_out(bucket.get("k").timeout(5 * SECOND), 5 * SECOND).await;
    let limited = self::bucket(Client::builder().timeout(30 * SECOND), &["chunk:1"]);
    assert_times_out(limited.keys().all(), 30 * SECOND).await;
}

#[tokio::test(start_paused = true)]
async fn all_requests_of_a_call_share_its_timeout() {
    let limit = 5 * SECOND;
    let bucket = bucket(Client::builder().timeout(limit), &["response:3"]);
    assert_times_out(bucket.update("k", |_| "v"), limit).await;
    assert_times_out(bucket.update_if_unchanged("k", |_| "v"), limit).await;
    assert_times_out(bucket.delete("k"), limit).await;
    let mut set = bucket.set("k");
    assert_times_out(set.remove("a").store(), limit).await;
    set.store().await.expect("the next call has a timeout of its own");
}

#[tokio::test(start_paused = true)]
async fn default_limits_apply_only_while_another_node_is_left() {
    for nodes in [["response:999", "response:15"], ["connect:999", "connect:15"]] {
        bucket(Client::builder(), &nodes)
            .put("k", "v")
            .await
            .expect("written");
    }
    let impatient = Client::builder().attempt_timeout(SECOND);
    bucket(impatient, &["chunk:999", "chunk:0"])
        .put("k", VALUE.to_vec())
        .await
        .expect("written");
    let put = bucket(Client::builder(), &["connect:999"])
        .put("k", "v")
        .timeout(SECOND);
    let result = timeout(2 * SECOND, put).await.expect("the call ends by itself");
    assert_eq!(result.expect_err("no node is reached").fate(), Fate::NotDone);
}

#[tokio::test(start_paused = true)]
async fn a_dropped_request_leaves_no_response_behind_and_its_node_is_avoided() {
    let one = bucket(Client::builder().attempts(1), &["response:3"]);
    timeout(SECOND, one.get("k"))
        .await
        .expect_err("the get is dropped");
    one.put("k", "v").await.expect("the put gets its own response");
    let two = bucket(Client::builder(), &["response:999", "response:0"]);
    for number in 0..5 {
        assert_eq!(timeout(SECOND, two.get("k")).await.is_ok(), number > 0);
    }
}

#[tokio::test(start_paused = true)]
async fn a_refusal_is_read_even_if_the_request_was_not_sent_completely() {
    let result = bucket(Client::builder(), &["chunk:0"])
        .put("k", VALUE.repeat(3))
        .await;
    assert!(matches!(result, Err(Error::Refused(_))), "{result:?}");
}
