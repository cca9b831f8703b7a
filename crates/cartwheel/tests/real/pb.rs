//! A minimal protocol buffers client, and tests of the most common requests.

use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpStream};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use cartwheel_riak::pb::code;
use cartwheel_riak::pb::frame::{self, Frame};
use cartwheel_riak::pb::message::{
    CodedMessage, RpbContent, RpbDelReq, RpbErrorResp, RpbGetBucketKeyPreflistReq,
    RpbGetBucketKeyPreflistResp, RpbGetReq, RpbGetResp, RpbGetServerInfoResp, RpbMapRedReq, RpbPair,
    RpbPutReq, RpbPutResp,
};
use prost::Message;

use crate::cluster::{Cluster, Node, free_address, wait_until};
use crate::http;

const TIMEOUT: Duration = Duration::from_secs(20);
const RESPONSE_BYTES_MAX: usize = 64 << 20;

pub trait Connection: Read + Write + Send {}
impl<T: Read + Write + Send> Connection for T {}

pub struct Client {
    pub stream: Box<dyn Connection>,
    buffer: BytesMut,
}

impl Client {
    pub fn connect(to: SocketAddr) -> Self {
        let stream = TcpStream::connect_timeout(&to, TIMEOUT).expect("connected");
        stream.set_read_timeout(Some(TIMEOUT)).expect("set");
        Self::over(stream)
    }

    pub fn over(stream: impl Connection + 'static) -> Self {
        Self {
            stream: Box::new(stream),
            buffer: BytesMut::new(),
        }
    }

    pub fn send(&mut self, message: &impl CodedMessage) -> io::Result<()> {
        let mut bytes = BytesMut::new();
        frame::put(&mut bytes, message);
        self.stream.write_all(&bytes)
    }

    pub fn send_frame(&mut self, Frame { code, body }: &Frame) -> io::Result<()> {
        let mut bytes = BytesMut::new();
        frame::put_bare(&mut bytes, *code);
        let length = u32::try_from(body.len() + 1).expect("the length is within the limit");
        bytes[..4].copy_from_slice(&length.to_be_bytes());
        bytes.extend_from_slice(body);
        self.stream.write_all(&bytes)
    }

    /// Returns `None` if the node has closed the connection.
    pub fn receive(&mut self) -> io::Result<Option<Frame>> {
        loop {
            if let Some(frame) = frame::take(&mut self.buffer, RESPONSE_BYTES_MAX).expect("a frame") {
                return Ok(Some(frame));
            }
            let mut chunk = [0; 16 << 10];
            match self.stream.read(&mut chunk)? {
                0 => return Ok(None),
                read => self.buffer.extend_from_slice(&chunk[..read]),
            }
        }
    }

    pub fn ask<M: CodedMessage + Default>(&mut self, message: &impl CodedMessage) -> Result<M, String> {
        self.send(message).expect("sent");
        self.expect()
    }

    /// Sends a message without a body, and returns the code of the response.
    pub fn ask_bare(&mut self, code: u8) -> Result<u8, String> {
        self.send_frame(&Frame {
            code,
            body: Bytes::new(),
        })
        .expect("sent");
        let frame = self
            .receive()
            .expect("an answer")
            .expect("the connection is still open");
        error_of(&frame).map_or(Ok(frame.code), Err)
    }

    /// Receives the response to an earlier message. An error response is returned as its text.
    pub fn expect<M: CodedMessage + Default>(&mut self) -> Result<M, String> {
        let frame = self
            .receive()
            .expect("an answer")
            .expect("the connection is still open");
        if let Some(why) = error_of(&frame) {
            return Err(why);
        }
        assert_eq!(frame.code, M::CODE);
        Ok(M::decode(frame.body).expect("a message"))
    }

    /// Waits until the node sends something or closes the connection, and returns whether it has closed it.
    pub fn has_hung_up(&mut self) -> bool {
        match self.receive() {
            Ok(frame) => frame.is_none(),
            Err(error) if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut) => {
                false
            }
            // The connection was reset.
            Err(_) => true,
        }
    }

    pub fn get(&mut self, bucket: &str, key: &str) -> RpbGetResp {
        self.ask(&get(bucket, key)).expect("answered")
    }

    pub fn put(&mut self, bucket: &str, key: &str, value: &str) -> RpbPutResp {
        self.ask(&put(bucket, key, value)).expect("written")
    }
}

pub fn error_of(frame: &Frame) -> Option<String> {
    (frame.code == code::ERROR_RESP).then(|| {
        let error = RpbErrorResp::decode(frame.body.clone()).expect("an error");
        // Some Riak clients reject unknown fields, and this client has not opted in to any.
        assert_eq!((&error.code, error.closes), (&None, None));
        String::from_utf8(error.errmsg.to_vec()).expect("text")
    })
}

fn bytes(text: &str) -> Bytes {
    Bytes::copy_from_slice(text.as_bytes())
}

pub fn get(bucket: &str, key: &str) -> RpbGetReq {
    RpbGetReq {
        bucket: bytes(bucket),
        key: bytes(key),
        ..RpbGetReq::default()
    }
}

pub fn put(bucket: &str, key: &str, value: &str) -> RpbPutReq {
    let content = RpbContent {
        value: bytes(value),
        content_type: Some(bytes("text/plain")),
        ..RpbContent::default()
    };
    RpbPutReq {
        bucket: bytes(bucket),
        key: Some(bytes(key)),
        content,
        ..RpbPutReq::default()
    }
}

pub fn single_node(dir: &tempfile::TempDir, lines: &str) -> (Node, SocketAddr) {
    let mut node = Node::new(dir, "n1");
    node.configure("test", &[("n1", node.peer)]);
    let pb = free_address();
    node.configure_also(&format!("pb = \"{pb}\"\n{lines}"), "");
    node.start();
    (node, pb)
}

pub fn three_nodes() -> (Cluster, [SocketAddr; 3]) {
    let addresses = [free_address(), free_address(), free_address()];
    let cluster = Cluster::of_three_each(|index| format!("pb = \"{}\"", addresses[index]));
    (cluster, addresses)
}

#[test]
fn a_client_reads_writes_and_deletes_the_same_data_as_over_http() {
    let (cluster, pb) = three_nodes();
    let mut client = Client::connect(pb[0]);
    assert_eq!(client.ask_bare(code::PING_REQ), Ok(code::PING_RESP));
    let info = {
        client
            .send_frame(&Frame {
                code: code::GET_SERVER_INFO_REQ,
                body: Bytes::new(),
            })
            .expect("sent");
        client.expect::<RpbGetServerInfoResp>().expect("answered")
    };
    assert_eq!(
        (info.node, info.server_version),
        (Some(bytes("n1")), Some(bytes("3.2.3")))
    );

    let mut cart = put("carts", "anna", "milk");
    cart.content.usermeta = vec![RpbPair::new(b"Color", b"red")];
    cart.content.indexes = vec![RpbPair::new(b"n_int", b"5")];
    client.ask::<RpbPutResp>(&cart).expect("written");
    let over_http = http::get(cluster.http(1), "/buckets/carts/keys/anna").expect("answered");
    assert_eq!((over_http.status, over_http.body.as_str()), (200, "milk"));
    assert_eq!(over_http.header("x-riak-meta-color"), Some("red"));
    assert_eq!(over_http.header("x-riak-index-n_int"), Some("5"));
    // The context from one API can be used in the other.
    let path = "/buckets/carts/keys/anna";
    assert_eq!(
        http::put(cluster.http(2), path, over_http.vclock(), "milk, bread")
            .expect("answered")
            .status,
        204
    );

    let current = Client::connect(pb[2]).get("carts", "anna");
    assert_eq!(current.content.len(), 1);
    assert_eq!(current.content[0].value, "milk, bread");
    let delete = RpbDelReq {
        bucket: bytes("carts"),
        key: bytes("anna"),
        vclock: current.vclock,
        ..RpbDelReq::default()
    };
    client.send(&delete).expect("sent");
    assert_eq!(
        client.receive().expect("an answer").map(|frame| frame.code),
        Some(code::DEL_RESP)
    );
    assert_eq!(http::get(cluster.http(1), path).expect("answered").status, 404);
    assert_eq!(client.get("carts", "anna"), RpbGetResp::default());
}

#[test]
#[ignore = "second tier: slow"]
fn the_preflist_contains_the_available_homes_of_a_key() {
    let (mut cluster, pb) = three_nodes();
    let mut client = Client::connect(pb[0]);
    let mut preflist = || {
        let request = RpbGetBucketKeyPreflistReq {
            bucket: bytes("b"),
            key: bytes("k"),
            bucket_type: None,
        };
        let answer = client
            .ask::<RpbGetBucketKeyPreflistResp>(&request)
            .expect("answered")
            .preflist;
        answer
            .into_iter()
            .map(|item| (item.partition, item.node, item.primary))
            .collect::<Vec<_>>()
    };
    let all = preflist();
    let names: Vec<&Bytes> = all.iter().map(|(_, node, _)| node).collect();
    assert_eq!(names, ["riak@127.0.0.1"; 3]);
    assert!(
        all.iter()
            .all(|(partition, _, is_home)| (0..16).contains(partition) && *is_home),
        "{all:?}"
    );
    // All three nodes are homes of the key, so there is no fallback.
    cluster.nodes[2].kill();
    wait_until("its absence is noticed", || {
        let left = preflist();
        left.len() == 2 && left.iter().all(|item| all.contains(item))
    });
}

#[test]
fn unsupported_requests_are_refused_and_the_connection_stays_open() {
    let dir = tempfile::tempdir().expect("a directory");
    let (_node, pb) = single_node(&dir, "");
    let mut client = Client::connect(pb);
    let job = RpbMapRedReq {
        request: bytes("{}"),
        content_type: bytes("application/json"),
    };
    assert_eq!(
        client.ask::<RpbPutResp>(&job),
        Err("MapReduce is not supported".to_owned())
    );
    let asis = RpbPutReq {
        asis: Some(true),
        ..put("b", "k", "v")
    };
    assert_eq!(
        client.ask::<RpbPutResp>(&asis),
        Err("asis is not supported".to_owned())
    );
    for code in [code::SEARCH_QUERY_REQ, 54, 90] {
        assert_eq!(
            client.ask_bare(code),
            Err(format!("Unknown message code: {code}"))
        );
    }
    assert_eq!(client.ask_bare(code::PING_REQ), Ok(code::PING_RESP));
}
