//! Entry points into the code that first parses unauthenticated input, for `fuzz/` and for the test that
//! replays its corpus. None of them may panic on any input.

use std::pin::pin;
use std::task::{Context, Poll, Waker};

use bytes::{Bytes, BytesMut};
use cartwheel_core::Config;
use cartwheel_core::bucket::{Datatype, EffectiveProps};
use cartwheel_core::id::NodeId;
use cartwheel_core::message::Message;
use cartwheel_core::ring::Ring;
use cartwheel_core::time::Instant;
use cartwheel_link::frame::Kind;
use cartwheel_link::{Limits, Priority, Receiver, Sender};
use cartwheel_riak::http::{Call, Defaults, PropsVerb, request_id};
use cartwheel_riak::pb::{self, Request};
use http::request::Parts;

use cartwheel_driver::peers::frame;
use cartwheel_driver::peers::handshake::{Credentials, HELLO_BYTES_MAX};
use cartwheel_runtime::reload::FileContent;
use cartwheel_tls::Proof;

/// The name of a corpus, and the function that processes each of its files.
pub type Target = (&'static str, fn(&[u8]));

pub const TARGETS: [Target; 8] = [
    ("peer_frames", peer_frames),
    ("link", link),
    ("message", message),
    ("hello", hello),
    ("http", http),
    ("cluster", cluster),
    ("security_file", security_file),
    ("pb", pb),
];

/// Reads what a peer sends after the handshake, on either end of a link.
pub fn peer_frames(bytes: &[u8]) {
    let mut receiver = Receiver::with_buffer(BytesMut::from(bytes));
    while let Ok(Some(received)) = receiver.next_message() {
        if let Some(encoding) = &received.encoding {
            message(encoding);
        }
    }

    let mut sender = Sender::new(Limits::default());
    sender.on_connected(Instant(0));
    sender.push(Message::Swim(vec![0; 100_000].into()), Priority::Foreground);
    let mut out = BytesMut::new();
    sender.transmit(Instant(0), &mut out, drop);
    if sender.on_bytes(Instant(1), &mut BytesMut::from(bytes)).is_ok() {
        sender.transmit(Instant(2), &mut out, drop);
    }
}

/// Like [`peer_frames`], but computes the checksums, which would otherwise reject most fuzzer inputs. Each
/// input frame consists of a kind byte, a length byte and the payload.
pub fn link(mut bytes: &[u8]) {
    const KINDS: [Kind; 4] = [Kind::Whole, Kind::Chunk, Kind::Probe, Kind::Ack];
    let mut frames = BytesMut::new();
    while let [kind, length, rest @ ..] = bytes {
        let (payload, later) = rest.split_at(rest.len().min(usize::from(*length)));
        let kind = KINDS[usize::from(*kind) % KINDS.len()];
        cartwheel_link::frame::put(&mut frames, kind, |out| out.extend_from_slice(payload));
        bytes = later;
    }
    peer_frames(&frames);
}

/// Decodes one unframed message, because the frame checksum would reject most fuzzer inputs. Any message that
/// decodes must round-trip.
pub fn message(bytes: &[u8]) {
    if let Ok(message) = cartwheel_wire::DeltaReader::default().decode_message(Bytes::copy_from_slice(bytes))
    {
        let decoded = cartwheel_wire::decode_message(cartwheel_wire::encode_message(&message));
        assert_eq!(decoded.ok(), Some(message), "a message must round-trip");
    }
}

pub fn hello(bytes: &[u8]) {
    let credentials = Credentials::plain("shop", "n2");
    let mut reader = frame::FrameReader::new(bytes, HELLO_BYTES_MAX);
    let mut sent = Vec::new();
    let result = pin!(credentials.answer(&Proof::NoTls, &mut reader, &mut sent));
    let result = result.poll(&mut Context::from_waker(Waker::noop()));
    let Poll::Ready(result) = result else {
        panic!("the read is pending although all bytes have arrived")
    };

    if let Ok(caller) = result {
        assert!(
            !caller.name.is_empty() && caller.name != "n2",
            "a peer must have a name other than this node's"
        );
    }
}

/// Parses an HTTP request: a line with the method and path, header lines, an empty line, and the body.
pub fn http(bytes: &[u8]) {
    let Some((head, body)) = request(bytes) else {
        return;
    };
    let id = request_id(&head.headers);
    let Ok(call) = Call::parse(&head, &Defaults::new(3)) else {
        return;
    };

    drop(crate::security::Access::of_http(&call));
    match call {
        Call::Ping => {}
        Call::Resources(resources) => drop(resources.render()),
        Call::Get(get) => drop(get.op()),
        Call::Put(put) => {
            let id = id.ok().flatten().unwrap_or(cartwheel_core::id::RequestId(7));
            drop((put.key(id), put.op(Bytes::copy_from_slice(body))));
        }
        Call::Delete(delete) => drop(delete.read_op()),
        Call::Touch(touch) => drop(touch.op()),
        Call::DataType(call) => {
            let effective_props =
                Config::new(NodeId(1), Ring::new(&[NodeId(1)], 8, 1).expect("a ring")).effective_props();
            for datatype in Datatype::ALL {
                let effective_props = EffectiveProps {
                    datatype: Some(datatype),
                    ..effective_props
                };
                if let Ok(admitted) = call.check_bucket(Some(&effective_props)) {
                    drop(call.op(&admitted, &Bytes::copy_from_slice(body)));
                }
            }
        }
        Call::Props(props) if props.verb == PropsVerb::Set => drop(props.props(body)),
        Call::Props(_) => {}
        Call::List(list) => drop(list.listing()),
        Call::Index(index) => drop(index.term_filter()),
    }
}

/// Parses input to the protocol buffers port: frames, their messages, and the resulting operations.
///
/// For every message that decodes, the node must be able to determine the required permission, and must have
/// estimated the memory for its lists before decoding it.
pub fn pb(bytes: &[u8]) {
    let mut buffer = BytesMut::from(bytes);
    let defaults = Defaults::new(3);
    while let Ok(Some(frame)) = cartwheel_riak::pb::frame::take(&mut buffer, 1 << 20) {
        let weight = pb::list_memory(&frame);
        let request = match Request::read(frame) {
            Ok(request) => request,
            Err(refusal) => {
                assert_eq!(refusal.message().errcode, 0, "the error code is 0, as in Riak");
                continue;
            }
        };

        drop(crate::security::Access::of_pb(&request));
        match request {
            Request::Get(request) => drop(pb::Get::new(&request, &defaults).map(|get| get.op())),
            Request::Put(request) => {
                let content = &request.content;
                let elements = content.links.len() + content.usermeta.len() + content.indexes.len();
                assert!(
                    weight >= elements * size_of::<pb::message::RpbLink>(),
                    "{weight} for {elements}"
                );
                if let Ok(put) = pb::Put::new(*request, &defaults) {
                    drop((put.key(cartwheel_core::id::RequestId(7)), put.op()));
                }
            }
            Request::Touch(request) => drop(pb::Touch::new(&request, &defaults)),
            Request::Del(request) => drop(pb::Delete::new(&request, &defaults)),
            Request::DtUpdate(request) => drop(pb::DtUpdate::new(*request, &defaults)),
            Request::DtFetch(request) => drop(pb::DtFetch::new(&request, &defaults)),
            Request::Index(request) => drop(pb::Index::new(&request)),
            Request::ListKeys(request) => drop(pb::list_keys(&request)),
            Request::ListBuckets(request) => drop(pb::list_buckets(&request)),
            _ => {}
        }
    }
}

/// Splits the input of [`http()`] into the head and the body of a request.
fn request(bytes: &[u8]) -> Option<(Parts, &[u8])> {
    let end = bytes
        .windows(2)
        .position(|pair| pair == b"\n\n")
        .unwrap_or(bytes.len());
    let head = &bytes[..end];
    let body = bytes.get(end + 2..).unwrap_or_default();

    let mut lines = head.split(|byte| *byte == b'\n');
    let mut first = lines.next()?.splitn(2, |byte| *byte == b' ');
    let mut request = http::Request::builder().method(first.next()?).uri(first.next()?);
    for line in lines {
        let colon = line.iter().position(|byte| *byte == b':')?;
        request = request.header(&line[..colon], line[colon + 1..].trim_ascii());
    }
    Some((request.body(()).ok()?.into_parts().0, body))
}

/// Decodes a cluster state, as stored on disk and gossiped. Any state that decodes must round-trip.
pub fn cluster(bytes: &[u8]) {
    if let Ok(cluster) = cartwheel_wire::decode_cluster(bytes) {
        let decoded =
            cartwheel_wire::encode_cluster(&cluster).and_then(|bytes| cartwheel_wire::decode_cluster(&bytes));
        assert_eq!(decoded.ok(), Some(cluster), "a state must round-trip");
    }
}

pub fn security_file(bytes: &[u8]) {
    let file = FileContent {
        path: "security.toml".into(),
        bytes: bytes.to_vec(),
    };
    if let Err(error) = crate::security::read(&file) {
        let why = error.to_string();
        assert_eq!(why.lines().count().max(1), 1, "one line: {why:?}");
    }
}
