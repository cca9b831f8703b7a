//! Translates the load generator's requests into calls to etcd's `KV` service. The messages declare only the
//! fields of etcd's `rpc.proto` that the load needs. All others keep their defaults, so reads are
//! linearizable.

use std::net::SocketAddr;

use bytes::{Bytes, BytesMut};
use cartwheel_load::{Request, Response, Session};
use prost::Message;

use crate::grpc::Channel;

const RANGE: &str = "/etcdserverpb.KV/Range";
const PUT: &str = "/etcdserverpb.KV/Put";

#[derive(Message)]
struct RangeRequest {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
}

#[derive(Message)]
struct RangeResponse {
    #[prost(bytes = "bytes", repeated, tag = "2")]
    kvs: Vec<Bytes>,
}

#[derive(Message)]
struct PutRequest {
    #[prost(bytes = "vec", tag = "1")]
    key: Vec<u8>,
    #[prost(bytes = "bytes", tag = "2")]
    value: Bytes,
}

pub fn open_session(node: SocketAddr, bucket: &str) -> Box<dyn Session> {
    Box::new(KvSession {
        channel: Channel::new(node),
        prefix: format!("{bucket}/"),
    })
}

struct KvSession {
    channel: Channel,
    /// The bucket name, prepended to each key because etcd has no buckets.
    prefix: String,
}

impl Session for KvSession {
    fn send(&mut self, request: &Request, outgoing: &mut BytesMut) {
        let path = |key: &[u8]| [self.prefix.as_bytes(), key].concat();
        match request {
            Request::Ping => {
                let range = RangeRequest { key: path(b"ping") };
                self.channel.call(RANGE, &range, outgoing);
            }
            Request::Get { key } | Request::Head { key } => {
                let range = RangeRequest { key: path(key) };
                self.channel.call(RANGE, &range, outgoing);
            }
            Request::Put { key, value, .. } => {
                let put = PutRequest {
                    key: path(key),
                    value: value.clone(),
                };
                self.channel.call(PUT, &put, outgoing);
            }
            // `receive` reports that scans are not supported.
            Request::Scan { .. } => {}
        }
    }

    fn receive(
        &mut self,
        oldest: Option<&Request>,
        incoming: &mut BytesMut,
        outgoing: &mut BytesMut,
    ) -> Result<Option<Response>, String> {
        self.channel.exchange(incoming, outgoing)?;
        if let Some(Request::Scan { .. }) = oldest {
            return Err("this client does not support scans".to_owned());
        }
        let Some(reply) = self.channel.next_reply() else {
            return Ok(None);
        };

        let response = match (oldest, reply) {
            (_, Err(why)) => Response::Refused(why.to_string()),
            (Some(Request::Put { .. }), Ok(_)) => Response::DONE,
            (_, Ok(message)) => {
                let range = RangeResponse::decode(message).map_err(|error| error.to_string())?;
                if range.kvs.is_empty() {
                    Response::Missing
                } else {
                    Response::DONE
                }
            }
        };
        Ok(Some(response))
    }
}
