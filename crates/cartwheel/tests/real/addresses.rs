//! Tests commands that reach the members through forwarded ports and load balancers.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use anyhow::Result;
use bytes::Bytes;
use cartwheel_http::Connection;
use cartwheel_node::ClusterReport;
use cartwheel_store::Store;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::{Builder, Runtime};

use crate::cluster::{Cluster, free_address, wait_until};
use crate::data_commands::{run, run_json};
use crate::export::path_in;

#[derive(Default)]
struct Proxy {
    nodes: Vec<SocketAddr>,
    /// How many turns in a row go to the same node, less one.
    repeats: usize,
    /// Whether each request is a turn, rather than each connection.
    balances_requests: bool,
    /// Whether it drops the header `X-Cartwheel-Node`.
    drops_header: bool,
    /// The address that all members seem to announce.
    announced: Option<SocketAddr>,
    turns: AtomicUsize,
    backup_pages: Arc<AtomicUsize>,
}

impl Proxy {
    /// Returns the address on which the proxy listens until `runtime` is dropped.
    fn start(self, runtime: &Runtime) -> String {
        let listener = runtime.block_on(TcpListener::bind("127.0.0.1:0")).unwrap();
        let address = listener.local_addr().unwrap();
        let proxy = Arc::new(self);
        runtime.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let proxy = Arc::clone(&proxy);
                let node = (!proxy.balances_requests).then(|| proxy.next_node());
                let service = service_fn(move |request| Arc::clone(&proxy).forward(node, request));
                tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
            }
        });
        address.to_string()
    }

    fn next_node(&self) -> SocketAddr {
        self.nodes[self.turns.fetch_add(1, Ordering::Relaxed) / (self.repeats + 1) % self.nodes.len()]
    }

    async fn forward(
        self: Arc<Self>,
        node: Option<SocketAddr>,
        request: Request<Incoming>,
    ) -> Result<Response<Full<Bytes>>> {
        let (mut head, body) = request.into_parts();
        let path = head.uri.path().to_owned();
        if self.drops_header {
            head.headers.remove("x-cartwheel-node");
        }
        if path.ends_with("backup-page") {
            self.backup_pages.fetch_add(1, Ordering::Relaxed);
        }

        let request = Request::from_parts(head, body.collect().await?.to_bytes());
        let stream = TcpStream::connect(node.unwrap_or_else(|| self.next_node())).await?;
        let mut response = Connection::new(stream).await?.send(request, usize::MAX).await?;

        if let Some(announced) = self.announced
            && path == "/cartwheel/cluster"
        {
            let mut cluster: ClusterReport = serde_json::from_slice(response.body())?;
            for member in &mut cluster.members {
                member.http = Some(announced.to_string());
            }
            *response.body_mut() = serde_json::to_vec(&cluster)?.into();
            response.headers_mut().remove("content-length");
        }
        Ok(response.map(Full::new))
    }
}

fn start() -> (Cluster, Runtime) {
    let cluster = Cluster::of_three();
    for node in &cluster.nodes {
        wait_until("all addresses are known", || {
            node.get_page::<ClusterReport>("cluster")
                .members
                .iter()
                .all(|member| member.http.is_some())
        });
    }
    run(&cluster.nodes[0], &["cluster", "transfers", "--watch"], 0);
    (
        cluster,
        Builder::new_multi_thread()
            .worker_threads(1)
            .enable_all()
            .build()
            .unwrap(),
    )
}

/// Makes a backup, and checks that each part is from its own member.
fn back_up(cluster: &Cluster, addresses: &str, name: &str) {
    let first = &cluster.nodes[0];
    run(
        first,
        &["backup", "create", &path_in(cluster, name), "--node", addresses],
        0,
    );
    for node in &cluster.nodes {
        let owner = Store::owner(&cluster.dir.path().join(name).join(&node.name))
            .unwrap()
            .unwrap();
        assert_eq!(owner.node, node.name);
    }
}

#[test]
fn members_are_reached_through_forwarded_ports() {
    let (cluster, runtime) = start();
    let node = &cluster.nodes[0];
    let closed = free_address();

    for drops_header in [false, true] {
        let ports = [2, 0, 1].map(|index| {
            let nodes = vec![cluster.http(index)];
            Proxy {
                nodes,
                drops_header,
                announced: Some(closed),
                ..Proxy::default()
            }
            .start(&runtime)
        });
        back_up(&cluster, &ports.join(","), &drops_header.to_string());
        run(
            node,
            &[
                "cluster",
                "ok-to-stop",
                "n2",
                "--wait",
                "--node",
                &ports.join(","),
            ],
            0,
        );

        let survey = run_json(node, &["cluster", "hints", "--node", &ports[..2].join(",")], 0);
        assert_eq!(survey["nodes"][0]["report"]["node"], "n1");
        assert_eq!(survey["nodes"][0]["http"], closed.to_string());
        let why = survey["nodes"][1]["silent"].as_str().unwrap();
        assert!(
            why.ends_with("add its address to --node or CARTWHEEL_NODE"),
            "{why}"
        );
    }
}

#[test]
fn a_given_address_comes_before_the_announced_one() {
    let (cluster, runtime) = start();
    let proxy = Proxy {
        nodes: vec![cluster.http(1)],
        ..Proxy::default()
    };
    let pages = Arc::clone(&proxy.backup_pages);

    back_up(&cluster, &proxy.start(&runtime), "monday");
    assert!(pages.load(Ordering::Relaxed) > 0);
}

#[test]
fn a_load_balancer_never_mixes_up_members() {
    let (cluster, runtime) = start();

    // The balancer moves on during the survey, or just after it.
    for repeats in [3, 5] {
        for (balances_requests, drops_header) in [(false, false), (true, false), (true, true)] {
            let nodes = cluster.nodes.iter().map(|node| node.http).collect();
            let proxy = Proxy {
                nodes,
                repeats,
                balances_requests,
                drops_header,
                ..Proxy::default()
            };
            back_up(
                &cluster,
                &proxy.start(&runtime),
                &format!("{repeats}-{balances_requests}-{drops_header}"),
            );
        }
    }
}

#[test]
fn a_scrub_does_not_report_the_result_of_another_node() {
    let (cluster, runtime) = start();
    let nodes = cluster.nodes.iter().map(|node| node.http).collect();
    let balancer = Proxy {
        nodes,
        ..Proxy::default()
    }
    .start(&runtime);

    let (_, error) = run(&cluster.nodes[0], &["cluster", "scrub", "--node", &balancer], 1);
    assert!(error.contains("leads to both n1 and n3"), "{error}");
}
