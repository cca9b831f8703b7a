//! Tests of the peer port against unauthenticated callers, over real connections.

use std::time::Duration;

use bytes::{BufMut, BytesMut};
use cartwheel_core::message::LivenessMessage;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

use std::sync::atomic::{AtomicU64, Ordering};

use super::*;
use crate::peers::address_book::AddressBook;
use crate::peers::outgoing::Peer;
use cartwheel_runtime::Resolver;

/// Far longer than any step of these tests takes.
const TIMEOUT: Duration = Duration::from_secs(60);

fn peer_at(name: &str, address: SocketAddr) -> Peer {
    Peer::new(
        name.to_owned(),
        AddressBook::new(address.into(), None, Resolver::default()),
        10,
    )
}

fn credentials(node: &str) -> Credentials {
    Credentials {
        address: "peer=127.0.0.1:1".to_owned(),
        ..Credentials::plain("shop", node)
    }
}

fn inbox_of_n2() -> (Inbox, mpsc::Receiver<PeerInput>) {
    let (peer_inputs, inputs) = mpsc::channel(10);
    let inbox = Inbox {
        credentials: Arc::new(credentials("n2")),
        roster: Roster::default(),
        count_refusal: Arc::new(|_, _| None),
        peer_inputs,
        responder: Arc::new(|_| Box::pin(async { Err(InquiryError::Stopping) })),
    };
    (inbox, inputs)
}

/// Starts a listener for node n2.
async fn start_listener() -> (SocketAddr, mpsc::Receiver<PeerInput>, Arc<AtomicU64>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("an address");
    let (inbox, inputs) = inbox_of_n2();
    let rejections = Arc::new(AtomicU64::new(0));
    let counted = Arc::clone(&rejections);
    let inbox = Inbox {
        count_refusal: Arc::new(move |_, _| Some(counted.fetch_add(1, Ordering::Relaxed))),
        ..inbox
    };
    cartwheel_runtime::tasks::spawn_for_test(run(listener, inbox));
    (address, inputs, rejections)
}

async fn connect(address: SocketAddr) -> TcpStream {
    let mut stream = TcpStream::connect(address).await.expect("connected");
    let (reader, mut writer) = tokio::io::split(&mut stream);
    let mut reader = FrameReader::new(reader, HELLO_BYTES_MAX);
    credentials("n1")
        .call("n2", Intent::Messages, &mut reader, &mut writer)
        .await
        .expect("the handshake succeeds");
    stream
}

async fn wait_until_closed(stream: &mut TcpStream) {
    let mut rest = Vec::new();
    // A reset also ends the connection.
    drop(
        timeout(TIMEOUT, stream.read_to_end(&mut rest))
            .await
            .expect("closed in time"),
    );
}

#[tokio::test]
async fn an_unknown_node_learns_nothing_by_an_inquiry() {
    let (address, mut inputs, _) = start_listener().await;
    let n2 = peer_at("n2", address);
    let result = inquiry::ask(&n2, &credentials("n1"), &inquiry::Question::summary()).await;
    assert_eq!(
        result.expect_err("rejected").to_string(),
        "it does not know the requesting node"
    );
    assert!(inputs.try_recv().is_err(), "the inquiry must not reach the core");
}

#[tokio::test]
async fn a_call_for_another_generation_delivers_only_permitted_messages() {
    let (address, mut inputs, _) = start_listener().await;
    let peer = Arc::new(peer_at("n2~2", address));
    let result = inquiry::ask(&peer, &credentials("n1"), &inquiry::Question::summary()).await;
    assert!(result.is_err_and(|why| why.to_string().contains("was called here")));
    peer.send(Message::Liveness(LivenessMessage::Pong), Priority::Foreground);
    peer.send(Message::Liveness(LivenessMessage::Ping), Priority::Foreground);
    cartwheel_runtime::tasks::spawn_for_test(crate::peers::outgoing::run(
        peer,
        Arc::new(credentials("n1")),
        mpsc::channel(1).0,
    ));
    assert!(matches!(
        timeout(TIMEOUT, inputs.recv()).await,
        Ok(Some(PeerInput::Caller { .. }))
    ));
    let Some(PeerInput::Message { message, .. }) = inputs.recv().await else {
        panic!("no message")
    };
    assert_eq!(*message, Message::Liveness(LivenessMessage::Ping));
}

#[tokio::test]
async fn thousands_of_half_open_connections_do_not_keep_peers_out() {
    cartwheel_store::raise_open_file_limit();
    let (address, mut inputs, rejections) = start_listener().await;
    let mut strangers = Vec::new();
    for _ in 0..2_000 {
        strangers.push(TcpStream::connect(address).await.expect("connected"));
    }
    let _peer = timeout(TIMEOUT, connect(address))
        .await
        .expect("the peer connects before the timeout");
    let input = inputs.recv().await.expect("the core gets an input");
    assert!(matches!(input, PeerInput::Caller { caller, .. } if caller.name == "n1"));
    // The oldest connections are closed long before their handshake times out.
    wait_until_closed(&mut strangers[0]).await;
    let evicted = 2_001 - u64::try_from(PENDING_MAX).expect("the number fits");
    timeout(TIMEOUT, async {
        while rejections.load(Ordering::Relaxed) < evicted - 1 {
            tokio::task::yield_now().await;
        }
    })
    .await
    .expect("the node evicts nearly all of them");
}

#[tokio::test]
async fn a_frame_of_a_gibibyte_is_refused_by_its_length() {
    let (address, mut inputs, rejections) = start_listener().await;
    // The node rejects an unauthenticated caller as soon as it has read the length.
    let mut stranger = TcpStream::connect(address).await.expect("connected");
    let mut sent = BytesMut::from(&b"\x89cwheel\n"[..]);
    sent.put_u32(1 << 30);
    stranger.write_all(&sent).await.expect("written");
    wait_until_closed(&mut stranger).await;
    assert_eq!(rejections.load(Ordering::Relaxed), 1);

    // The same applies to an accepted peer.
    let mut peer = connect(address).await;
    inputs.recv().await.expect("the core gets an input");
    peer.write_all(&(1_u32 << 30).to_be_bytes())
        .await
        .expect("written");
    wait_until_closed(&mut peer).await;
}

#[tokio::test]
async fn random_bytes_are_refused_whatever_they_are() {
    let (address, _inputs, rejections) = start_listener().await;
    for round in 1..=50_u64 {
        let mut stranger = TcpStream::connect(address).await.expect("connected");
        let bytes: [u8; 64] = cartwheel_runtime::random();
        // The node may have closed the connection already.
        drop(stranger.write_all(&bytes).await);
        wait_until_closed(&mut stranger).await;
        assert_eq!(rejections.load(Ordering::Relaxed), round);
    }
}

/// A machine that loses power does not close its connections. Without keepalive the node would not notice,
/// because it only reads from them.
#[tokio::test]
async fn accepted_connections_use_keepalive() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let _caller = TcpStream::connect(listener.local_addr().expect("an address"))
        .await
        .expect("connected");
    let (stream, _, _permit) = ConnectionLimiter::new(1, 1).accept(&listener).await;
    let socket = socket2::SockRef::from(&stream);
    assert!(socket.keepalive().expect("an option"));
    let silence = socket.tcp_keepalive_time();
    let interval = socket.tcp_keepalive_interval();
    let retries = socket.tcp_keepalive_retries().expect("an option");
    let noticed = silence.expect("an option") + interval.expect("an option") * retries;
    assert_eq!(noticed, Duration::from_secs(60));
}

#[tokio::test]
async fn a_peer_is_reached_although_its_name_takes_longer_than_the_connect_timeout() {
    let (address, _inputs, _) = start_listener().await;
    let resolver = Resolver::new(move |_, _| async move {
        tokio::time::sleep(cartwheel_link::CONNECT_TIMEOUT * 5 / 4).await;
        Ok(vec![address])
    });
    let name = "n2.test:8099".parse().expect("an endpoint");
    let peer = Peer::new("n2".to_owned(), AddressBook::new(name, None, resolver), 1);

    let connected = crate::peers::dial::connect(&peer, &credentials("n1"), Intent::Messages).await;
    connected.map(drop).expect("connected");
    assert_eq!(peer.addresses.last_reached(), Some(address));
}

#[tokio::test]
async fn an_open_link_is_no_candidate_for_eviction() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let _caller =
        cartwheel_runtime::tasks::spawn_for_test(connect(listener.local_addr().expect("an address")));
    let (stream, from, permit) = ConnectionLimiter::new(1, 1).accept(&listener).await;

    let (inbox, mut inputs) = inbox_of_n2();
    tokio::select! {
        ended = serve_peer(stream, from, &permit, &inbox) => panic!("the link has ended: {ended:?}"),
        _ = inputs.recv() => assert_eq!(permit.state(), ConnectionState::Busy),
    }
}

#[tokio::test]
async fn inputs_keep_their_order_in_a_channel_that_is_smaller_than_a_read() {
    let input = |number: u64| PeerInput::Message {
        from: NodeId(number),
        message: Box::new(Message::Liveness(LivenessMessage::Ping)),
        bytes: (number % 7 < 2).then(|| vec![0; LARGE_MESSAGE_BYTES].into()),
        priority: Priority::Foreground,
        slot: None,
    };
    let mut inputs = Vec::from_iter((0..50).map(input));
    let (server, mut received) = mpsc::channel(3);
    let large_slots = Arc::new(Semaphore::new(1));

    let receive = async {
        for number in 0..50 {
            let Some(PeerInput::Message {
                from, bytes, slot, ..
            }) = received.recv().await
            else {
                panic!("no message")
            };
            assert_eq!((from, slot.is_some()), (NodeId(number), bytes.is_some()));
        }
    };
    let (passed, ()) = tokio::join!(pass_on(&mut inputs, &server, &large_slots), receive);
    assert!(passed.is_ok() && inputs.is_empty());
}
