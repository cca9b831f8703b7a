//! The state of one of the three processes: its copies, its pending requests, and its outgoing messages.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use cartwheel_riak::pb::code;
use cartwheel_riak::pb::frame::{self as client_frame, Frame as ClientFrame};
use cartwheel_riak::pb::message::{RpbContent, RpbErrorResp, RpbGetReq, RpbGetResp, RpbPutReq, RpbPutResp};
use prost::Message;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{Notify, oneshot};

use crate::PEER;
use crate::frame::{self, Frame, Kind};
use crate::log::Log;

/// The number of processes that must store a put, or answer a get.
const QUORUM: u8 = 2;
const REQUEST_BYTES_MAX: usize = 64 << 20;
const CONNECT_RETRY_DELAY: Duration = Duration::from_millis(20);

/// A put that is waiting to be stored. Once it is, the process replies to `origin`, the member that received
/// it from the client and counts the copies.
#[derive(Clone, Copy, Debug)]
pub struct Waiter {
    origin: usize,
    id: u64,
}

struct PendingRequest {
    votes: u8,
    value: Option<Bytes>,
    done: oneshot::Sender<Option<Bytes>>,
}

#[derive(Default)]
struct SendQueue {
    bytes: RefCell<BytesMut>,
    filled: Notify,
}

#[derive(Default)]
pub struct Node {
    me: usize,
    copies: RefCell<HashMap<Bytes, Bytes>>,
    running: RefCell<HashMap<u64, PendingRequest>>,
    next_id: Cell<u64>,
    peers: Vec<SendQueue>,
    log: Option<Log>,
}

impl Node {
    /// Without a log, a put counts as stored once it is in memory.
    pub fn new(me: usize, members: usize, log: Option<Log>) -> Self {
        let peers = (0..members).map(|_| SendQueue::default()).collect();
        Self {
            me,
            peers,
            log,
            ..Self::default()
        }
    }

    pub fn others(&self) -> impl Iterator<Item = usize> + use<> {
        let me = self.me;
        (0..self.peers.len()).filter(move |member| *member != me)
    }

    fn send(&self, to: usize, kind: Kind, id: u64, key: &[u8], value: &[u8]) {
        frame::put(&mut self.peers[to].bytes.borrow_mut(), kind, id, key, value);
        self.peers[to].filled.notify_one();
    }

    fn store(&self, key: &[u8], value: &[u8], waiter: Waiter) {
        // Copy the value, because a slice would keep the whole receive buffer alive.
        self.copies
            .borrow_mut()
            .insert(Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
        match &self.log {
            None => self.on_stored(waiter),
            Some(log) => log.add(key, value, waiter),
        }
    }

    pub fn on_stored(&self, Waiter { origin, id }: Waiter) {
        if origin == self.me {
            self.add_reply(id, None);
        } else {
            self.send(origin, Kind::Stored, id, b"", b"");
        }
    }

    /// Counts a reply to request `id`, and completes the request once it has a quorum.
    fn add_reply(&self, id: u64, value: Option<Bytes>) {
        let mut running = self.running.borrow_mut();
        let Some(request) = running.get_mut(&id) else {
            return;
        };

        request.votes += 1;
        if value.is_some() {
            request.value = value;
        }

        if request.votes == QUORUM
            && let Some(request) = running.remove(&id)
        {
            // The client may have disconnected.
            _ = request.done.send(request.value);
        }
    }

    /// Registers a request. Returns its ID, and the receiver of its result.
    fn begin(&self) -> (u64, oneshot::Receiver<Option<Bytes>>) {
        let (done, answer) = oneshot::channel();
        let id = self.next_id.replace(self.next_id.get() + 1);
        let request = PendingRequest {
            votes: 0,
            value: None,
            done,
        };
        self.running.borrow_mut().insert(id, request);
        (id, answer)
    }

    async fn put(&self, key: &[u8], value: &[u8]) -> Option<Bytes> {
        let (id, answer) = self.begin();
        for to in self.others() {
            self.send(to, Kind::Put, id, key, value);
        }
        self.store(key, value, Waiter { origin: self.me, id });
        answer.await.ok().flatten()
    }

    async fn get(&self, key: &[u8]) -> Option<Bytes> {
        let (id, answer) = self.begin();
        for to in self.others() {
            self.send(to, Kind::Get, id, key, b"");
        }
        let own = self.copies.borrow().get(key).cloned();
        self.add_reply(id, own);
        answer.await.ok().flatten()
    }

    pub async fn serve_client(&self, mut stream: TcpStream, mut incoming: BytesMut) -> io::Result<()> {
        let mut out = BytesMut::new();
        loop {
            while let Some(request) =
                client_frame::take(&mut incoming, REQUEST_BYTES_MAX).map_err(io::Error::other)?
            {
                out.clear();
                self.answer(request, &mut out).await?;
                stream.write_all(&out).await?;
            }
            if stream.read_buf(&mut incoming).await? == 0 {
                return Ok(());
            }
        }
    }

    async fn answer(&self, ClientFrame { code, body }: ClientFrame, out: &mut BytesMut) -> io::Result<()> {
        match code {
            code::PING_REQ => client_frame::put_bare(out, code::PING_RESP),
            code::PUT_REQ => {
                let RpbPutReq { key, content, .. } = RpbPutReq::decode(body)?;
                self.put(&key.unwrap_or_default(), &content.value).await;
                client_frame::put(out, &RpbPutResp::default());
            }
            code::GET_REQ => {
                let found = self.get(&RpbGetReq::decode(body)?.key).await;
                let content = found.map(|value| RpbContent {
                    value,
                    ..RpbContent::default()
                });
                let response = RpbGetResp {
                    content: content.into_iter().collect(),
                    ..Default::default()
                };
                client_frame::put(out, &response);
            }
            _ => {
                let response = RpbErrorResp {
                    errmsg: Bytes::from_static(b"the replicator supports only gets and puts"),
                    ..Default::default()
                };
                client_frame::put(out, &response);
            }
        }
        Ok(())
    }

    pub async fn serve_peer(
        &self,
        from: usize,
        mut stream: TcpStream,
        mut incoming: BytesMut,
    ) -> io::Result<()> {
        loop {
            while let Some(Frame { kind, id, key, value }) = frame::take(&mut incoming) {
                match kind {
                    Kind::Put => self.store(&key, &value, Waiter { origin: from, id }),
                    Kind::Get => {
                        let copies = self.copies.borrow();
                        let copy = copies.get(&key).map(|copy| &copy[..]).unwrap_or_default();
                        self.send(from, Kind::Found, id, b"", copy);
                    }
                    Kind::Stored => self.add_reply(id, None),
                    Kind::Found if value.is_empty() => self.add_reply(id, None),
                    Kind::Found => self.add_reply(id, Some(value)),
                }
            }
            if stream.read_buf(&mut incoming).await? == 0 {
                return Ok(());
            }
        }
    }

    /// Connects to a peer, and sends its queued messages until the connection fails.
    pub async fn send_to_peer(self: Rc<Self>, peer: usize, port: u16) -> io::Result<()> {
        let mut stream = loop {
            match TcpStream::connect(("127.0.0.1", port)).await {
                Ok(stream) => break stream,
                Err(_) => tokio::time::sleep(CONNECT_RETRY_DELAY).await,
            }
        };
        stream.set_nodelay(true)?;
        stream.write_all(&[PEER, self.me as u8]).await?;

        loop {
            let out = self.peers[peer].bytes.borrow_mut().split();
            if out.is_empty() {
                self.peers[peer].filled.notified().await;
            } else {
                stream.write_all(&out).await?;
            }
        }
    }
}
