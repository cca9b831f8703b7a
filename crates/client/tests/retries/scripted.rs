use std::sync::{Arc, Mutex};

use bytes::{Bytes, BytesMut};
use cartwheel_riak::pb::frame::{self, Frame};
use cartwheel_riak::pb::message::{CodedMessage, RpbErrorResp};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

pub enum Reply {
    Bytes(BytesMut),
    Several(Vec<Reply>),
    Close,
    ThenClose(Box<Reply>),
    /// The node closes the connection and the listener.
    Stop,
    /// The connection stays open.
    NoResponse,
}

type Script = dyn Fn(usize, Bytes) -> Reply + Send + Sync;

pub struct ScriptedNode {
    address: String,
    requests: Arc<Mutex<Vec<Frame>>>,
    connections: Arc<Mutex<usize>>,
    closed_connections: watch::Receiver<usize>,
    closed_seen: Mutex<usize>,
}

impl Reply {
    pub fn message<M: CodedMessage>(message: &M) -> Self {
        let mut bytes = BytesMut::new();
        frame::put(&mut bytes, message);
        Self::Bytes(bytes)
    }

    pub fn bare(code: u8) -> Self {
        let mut bytes = BytesMut::new();
        frame::put_bare(&mut bytes, code);
        Self::Bytes(bytes)
    }

    pub fn error(text: &'static str) -> Self {
        Self::message(&RpbErrorResp {
            errmsg: Bytes::from_static(text.as_bytes()),
            ..Default::default()
        })
    }
}

impl ScriptedNode {
    /// Calls `script` for each request, with the number of earlier requests and the body of this one.
    pub async fn start(script: impl Fn(usize, Bytes) -> Reply + Send + Sync + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
        let address = listener.local_addr().expect("bound").to_string();
        let requests = Arc::new(Mutex::new(Vec::new()));
        let connections = Arc::new(Mutex::new(0));
        let (closed_sender, closed_connections) = watch::channel(0);
        let script: Arc<Script> = Arc::new(script);
        let recorded = Arc::clone(&requests);
        let accepted = Arc::clone(&connections);
        let (stop, mut stopped) = watch::channel(false);
        let closed_sender = Arc::new(closed_sender);
        let stop = Arc::new(stop);
        tokio::spawn(async move {
            loop {
                let stream = tokio::select! {
                    _ = stopped.wait_for(|stopped| *stopped) => return,
                    result = listener.accept() => result.expect("accepted").0,
                };
                *accepted.lock().expect("the lock is not poisoned") += 1;
                let recorded = Arc::clone(&recorded);
                let script = Arc::clone(&script);
                let closed_sender = Arc::clone(&closed_sender);
                let stop = Arc::clone(&stop);
                tokio::spawn(async move {
                    if serve(stream, &recorded, &*script).await == Some(CloseTarget::Node) {
                        stop.send_replace(true);
                    }
                    closed_sender.send_modify(|times| *times += 1);
                });
            }
        });
        Self {
            address,
            requests,
            connections,
            closed_connections,
            closed_seen: Mutex::new(0),
        }
    }

    pub fn address(&self) -> String {
        self.address.clone()
    }

    /// Returns the bodies of all requests with this message code.
    pub fn requests(&self, code: u8) -> Vec<Bytes> {
        let requests = self.requests.lock().expect("the lock is not poisoned");
        requests
            .iter()
            .filter(|frame| frame.code == code)
            .map(|frame| frame.body.clone())
            .collect()
    }

    /// Counts all accepted connections, including those that are closed by now.
    pub fn connections(&self) -> usize {
        *self.connections.lock().expect("the lock is not poisoned")
    }

    /// Waits until the node has closed another connection.
    pub async fn wait_until_closed(&self) {
        let closed_seen = *self.closed_seen.lock().expect("the lock is not poisoned");
        let times = *self
            .closed_connections
            .clone()
            .wait_for(|times| *times > closed_seen)
            .await
            .expect("the sender exists");
        *self.closed_seen.lock().expect("the lock is not poisoned") = times;
    }
}

#[derive(PartialEq)]
enum CloseTarget {
    Connection,
    Node,
}

async fn serve(mut stream: TcpStream, requests: &Mutex<Vec<Frame>>, script: &Script) -> Option<CloseTarget> {
    let mut buffer = BytesMut::new();
    loop {
        while let Some(frame) = frame::take(&mut buffer, 1 << 20).expect("frames") {
            let earlier = {
                let mut requests = requests.lock().expect("the lock is not poisoned");
                requests.push(frame.clone());
                requests.len() - 1
            };
            if let Some(end) = send(&mut stream, script(earlier, frame.body)).await {
                // Close the connection before `wait_until_closed` returns.
                drop(stream);
                return Some(end);
            }
        }
        match stream.read_buf(&mut buffer).await {
            Ok(0) | Err(_) => return None,
            Ok(_) => {}
        }
    }
}

async fn send(stream: &mut TcpStream, reply: Reply) -> Option<CloseTarget> {
    match reply {
        Reply::Bytes(bytes) => _ = stream.write_all(&bytes).await,
        Reply::Several(replies) => {
            for reply in replies {
                Box::pin(send(stream, reply)).await;
            }
        }
        Reply::NoResponse => {}
        Reply::Close => return Some(CloseTarget::Connection),
        Reply::Stop => return Some(CloseTarget::Node),
        Reply::ThenClose(reply) => {
            Box::pin(send(stream, *reply)).await;
            return Some(CloseTarget::Connection);
        }
    }
    None
}
