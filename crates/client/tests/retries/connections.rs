//! Runs the cases of `conformance/connections.toml`, with a paused clock and pipes instead of sockets.

use std::collections::BTreeSet;
use std::io;
use std::net::SocketAddr;
use std::rc::Rc;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::BytesMut;
use cartwheel_client::simulation::{Connecting, Transport, World, set_world};
use cartwheel_client::{Bucket, Client};
use cartwheel_riak::pb::message::{RpbContent, RpbErrorResp, RpbGetResp};
use cartwheel_riak::pb::{code, frame};
use serde::Deserialize;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::time::{Instant, sleep};

const CHUNK_BYTES: usize = 100;
const VALUE: [u8; 60 * CHUNK_BYTES] = [7; _];

#[derive(Deserialize)]
struct Table {
    case: Vec<Case>,
}

#[derive(Deserialize)]
struct Case {
    name: String,
    addresses: Vec<String>,
    later: Option<Vec<usize>>,
    #[serde(default)]
    later_new: Vec<String>,
    timeout: Option<u64>,
    outcome: String,
    served: BTreeSet<usize>,
    seconds_max: u64,
}

/// A node's port is its index.
#[derive(Clone, Default)]
struct Network(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    nodes: Vec<String>,
    listed: Vec<usize>,
    served: BTreeSet<usize>,
}

impl World for Network {
    fn lookup(&self, _: &str) -> Vec<SocketAddr> {
        let address = |index: &usize| SocketAddr::from(([192, 0, 2, 1], *index as u16));
        self.0.lock().unwrap().listed.iter().map(address).collect()
    }

    fn connect(&self, address: &str) -> Connecting {
        let index = usize::from(address.parse::<SocketAddr>().unwrap().port());
        let node = &mut self.0.lock().unwrap().nodes[index];
        let behaviour = if node == "balancer" {
            *node = "ok".to_owned();
            "hung".to_owned()
        } else {
            node.clone()
        };

        let network = self.clone();
        Box::pin(async move {
            match &*behaviour {
                "down" => return Err(io::ErrorKind::ConnectionRefused.into()),
                "unreachable" => return std::future::pending().await,
                _ => {}
            }
            let (client, node) = tokio::io::duplex(CHUNK_BYTES);
            tokio::spawn(network.serve(index, behaviour, node));
            Ok(Box::new(client) as Box<dyn Transport>)
        })
    }

    fn random_bits(&self) -> u64 {
        0
    }
}

impl Network {
    async fn serve(self, index: usize, behaviour: String, mut stream: DuplexStream) -> io::Result<()> {
        let pause = Duration::from_secs((behaviour == "trickling").into());
        loop {
            let mut request = vec![0; stream.read_u32().await? as usize];
            if self.0.lock().unwrap().nodes[index] == "down" {
                return Ok(());
            }
            for chunk in request.chunks_mut(CHUNK_BYTES) {
                stream.read_exact(chunk).await?;
                sleep(pause).await;
            }
            match &*behaviour {
                "hung" => return std::future::pending().await,
                "slow" => sleep(Duration::from_secs(15)).await,
                _ => {}
            }

            let is_served = behaviour != "joining";
            for chunk in response(request[0], is_served).chunks(CHUNK_BYTES) {
                stream.write_all(chunk).await?;
                sleep(pause).await;
            }
            if is_served && request[0] != code::PING_REQ {
                self.0.lock().unwrap().served.insert(index);
            }
        }
    }

    fn change(&self, kept: &[usize], new: &[String]) {
        let State { nodes, listed, .. } = &mut *self.0.lock().unwrap();
        for index in listed.extract_if(.., |index| !kept.contains(index)) {
            nodes[index] = "down".to_owned();
        }
        listed.extend(nodes.len()..nodes.len() + new.len());
        nodes.extend_from_slice(new);
    }
}

fn response(request: u8, is_served: bool) -> BytesMut {
    let mut response = BytesMut::new();
    if !is_served {
        let refusal = RpbErrorResp {
            code: Some("not_serving".into()),
            ..RpbErrorResp::default()
        };
        frame::put(&mut response, &refusal);
    } else if request == code::GET_REQ {
        let content = RpbContent {
            value: VALUE.to_vec().into(),
            ..RpbContent::default()
        };
        let found = RpbGetResp {
            content: vec![content],
            ..RpbGetResp::default()
        };
        frame::put(&mut response, &found);
    } else {
        frame::put_bare(&mut response, request + 1);
    }
    response
}

async fn call(bucket: &Bucket, request: &str, times: usize, case: &Case) {
    for _ in 0..times {
        let result = match request {
            "put" => bucket.put("k", VALUE.to_vec()).await.map(drop),
            _ => bucket.get("k").await.map(drop),
        };
        assert_eq!(
            result.is_ok(),
            case.outcome == "ok",
            "{}: {request}: {result:?}",
            case.name
        );
    }
}

#[tokio::test(start_paused = true)]
async fn the_client_follows_a_cluster_as_the_table_says() {
    let table: Table = toml::from_str(include_str!("../../../../conformance/connections.toml")).unwrap();
    for case in &table.case {
        for request in ["put", "get"] {
            let network = Network::default();
            network.change(&[], &case.addresses);
            set_world(Some(Rc::new(network.clone())));
            let mut builder = Client::builder();
            if let Some(seconds) = case.timeout {
                builder = builder.timeout(Duration::from_secs(seconds));
            }
            let bucket = builder.build(["carts.example:8087"]).unwrap().bucket("b");

            let began = Instant::now();
            call(&bucket, request, 4, case).await;
            if let Some(kept) = &case.later {
                network.change(kept, &case.later_new);
                sleep(Duration::from_mins(1)).await;
                call(&bucket, request, 8, case).await;
            }
            let took = began.elapsed();
            assert!(
                took <= Duration::from_secs(case.seconds_max),
                "{}: {request}: {took:?}",
                case.name
            );

            sleep(Duration::from_secs(2)).await;
            assert_eq!(
                network.0.lock().unwrap().served,
                case.served,
                "{}: {request}",
                case.name
            );
        }
    }
}
