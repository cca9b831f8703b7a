use bytes::{Bytes, BytesMut};
use cartwheel_riak::pb::frame;
use cartwheel_riak::pb::message::RpbErrorResp;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;

use super::*;
use crate::builder::Limits;
use crate::client::{Client, ClientInner};
use crate::error::Error;
use crate::tls::{CurrentTls, Tls};

const HOUR: Duration = Duration::from_hours(1);

fn soon() -> Timeouts {
    Timeouts::until(Deadline::after(Duration::from_millis(10)))
}

fn late() -> Timeouts {
    Timeouts::until(Deadline::after(HOUR))
}

/// Returns a listener that never serves its connections. The kernel accepts them, as it does for a stopped
/// process.
async fn listen() -> TcpListener {
    TcpListener::bind("127.0.0.1:0").await.expect("a free port")
}

const LIMITS: Limits = Limits {
    allows_real_nodes: false,
    connections_max: 1,
    idle_timeout: HOUR,
    connect_timeout: Some(HOUR),
    attempt_timeout: Some(HOUR),
    timeout: Some(HOUR),
    attempts: 3,
    backoff: Duration::ZERO,
};

fn name(listener: &TcpListener, credentials: Option<Credentials>) -> (Arc<Name>, Arc<Node>) {
    with_node(Name::new(
        listener.local_addr().expect("bound").to_string(),
        credentials,
        &LIMITS,
    ))
}

fn with_node(name: Arc<Name>) -> (Arc<Name>, Arc<Node>) {
    let node = nodes_of(std::slice::from_ref(&name)).remove(0);
    (name, node)
}

/// Returns credentials, so that connecting requires a response from the node.
fn credentials() -> Credentials {
    let ca = tempfile::NamedTempFile::new().expect("a file");
    let signed = rcgen::generate_simple_self_signed(Vec::new()).expect("a certificate");
    std::fs::write(&ca, signed.cert.pem()).expect("written");
    let tls = CurrentTls::new(Tls::with_ca_file(&ca).expect("an authority")).expect("a configuration");
    Credentials {
        tls: Arc::new(tls),
        user: "alice".to_owned(),
        password: "milk".to_owned(),
    }
}

#[tokio::test]
async fn a_node_is_avoided_if_connecting_takes_longer_than_the_request_may() {
    let listener = listen().await;
    let (_name, node) = name(&listener, Some(credentials()));
    assert!(matches!(
        node.lease(soon(), None).await,
        Err(ConnectError::Unreachable(_))
    ));
    assert_eq!(node.state().backoff, BACKOFF_MIN);
}

#[tokio::test]
async fn a_node_is_not_avoided_because_all_connections_are_in_use() {
    let listener = listen().await;
    let (_name, node) = name(&listener, None);
    let _lease = node.lease(late(), None).await.ok().expect("connected");
    assert!(matches!(
        node.lease(soon(), None).await,
        Err(ConnectError::AllInUse)
    ));
    assert_eq!(node.state().backoff, Duration::ZERO);
}

#[tokio::test]
async fn a_node_that_accepts_connections_but_never_responds_is_avoided_for_longer_each_time() {
    let listener = listen().await;
    let (_name, node) = name(&listener, None);
    for factor in [1, 2, 4, 8] {
        drop(node.lease(late(), None).await.ok().expect("connected"));
        node.mark_failed();
        assert_eq!(node.state().backoff, BACKOFF_MIN * factor);
    }
}

#[tokio::test]
async fn a_login_is_retried_while_too_many_password_checks_are_queued() {
    let listener = listen().await;
    let (name, node) = name(&listener, Some(credentials()));
    let client = Client::new(ClientInner {
        names: vec![name],
        limits: LIMITS,
        named_writes: true,
        selections: 0.into(),
        open_updates: crate::datatype::OpenUpdates::default(),
    });
    let text = "too many passwords wait for their check; try again later";
    let mut refusal = BytesMut::new();
    frame::put(
        &mut refusal,
        &RpbErrorResp {
            errmsg: Bytes::from_static(text.as_bytes()),
            ..Default::default()
        },
    );
    let mut connections = Vec::new();
    let refuse = async {
        loop {
            let (mut connection, _) = listener.accept().await.expect("accepted");
            connection.write_all(&refusal).await.expect("sent");
            connections.push(connection);
        }
    };
    let result = tokio::select! {
        result = client.ping() => result,
        () = refuse => unreachable!("the loop never ends"),
    };
    assert_eq!(connections.len(), 3);
    assert!(
        matches!(&result, Err(Error::Overloaded(why)) if why == text),
        "{result:?}"
    );
    assert_eq!(node.state().backoff, Duration::ZERO);
}

#[tokio::test]
async fn a_forked_process_does_not_use_the_connections_of_its_parent() {
    let listener = listen().await;
    let (_name, node) = name(&listener, None);
    let mut inherited = node.lease(late(), None).await.ok().expect("connected");
    inherited.connection.owner.process += 1;
    inherited.release();
    assert!(!node.lease(late(), None).await.ok().expect("connected").is_reused);
    assert_eq!(node.idle(), 0, "the limit is one connection");
}

#[test]
fn a_slow_lookup_does_not_count_as_connecting() {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .max_blocking_threads(1)
        .enable_all()
        .build();
    runtime.expect("a runtime").block_on(async {
        let listener = listen().await;
        let address = format!("localhost:{}", listener.local_addr().expect("bound").port());
        let limit = Duration::from_millis(500);
        // The lookup has to wait for the only blocking thread.
        tokio::task::spawn_blocking(move || std::thread::sleep(2 * limit));
        let (_name, node) = with_node(Name::new(address, None, &LIMITS));
        assert!(
            node.lease(
                Timeouts {
                    connect: Some(limit),
                    ..late()
                },
                None
            )
            .await
            .is_ok()
        );
    });
}
