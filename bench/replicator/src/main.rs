//! The bare replicator shows the minimum cost of replication. It has no versions, hints, timeouts or retries,
//! and stores values in a map.
//!
//! There are three processes. The process that receives a put stores it, logs it and sends it to the other
//! two, which store and log it too. The client gets its response as soon as two copies exist; if the
//! processes have a log, both must be durable. For a get, the process asks the other two for their copies,
//! and needs one of them in addition to its own.
//!
//! Clients speak Riak's Protocol Buffers API, as they do to Cartwheel, so `bench/cluster.sh` can give both
//! the same load.

mod frame;
mod log;
mod node;

use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::rc::Rc;

use bytes::{Buf, BytesMut};
use clap::Parser;
use tokio::io::AsyncReadExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::task::{LocalSet, spawn_local};

use self::log::Log;
use self::node::{Node, Waiter};

/// The first byte from a peer. A client's first byte is always lower: it is the most significant byte of a
/// frame length, which is at most 64 MiB.
const PEER: u8 = b'P';
const BUFFER_BYTES: usize = 64 << 10;

/// Run one of three processes that store copies, and do nothing else.
#[derive(Debug, Parser)]
struct Arguments {
    /// The zero-based index of this process's port in the list.
    member: u8,
    /// The ports of all processes on 127.0.0.1.
    #[arg(value_delimiter = ',', num_args = 1)]
    ports: Vec<u16>,
    /// Sync puts to this file before acknowledging them. By default, puts are kept only in memory.
    #[arg(long)]
    log: Option<PathBuf>,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> io::Result<()> {
    let Arguments { member, ports, log } = Arguments::parse();
    let me = usize::from(member);
    let Some(port) = ports.get(me) else {
        return Err(io::Error::other(format!("no port given for member {me}")));
    };
    let listener = TcpListener::bind(("127.0.0.1", *port)).await?;

    let (synced, durable) = mpsc::unbounded_channel();
    let log = match log {
        Some(path) => Some(Log::start(File::create(path)?, synced)),
        None => None,
    };
    let node = Rc::new(Node::new(me, ports.len(), log));

    LocalSet::new()
        .run_until(run(node, listener, ports, durable))
        .await
}

async fn run(
    node: Rc<Node>,
    listener: TcpListener,
    ports: Vec<u16>,
    mut durable: mpsc::UnboundedReceiver<Vec<Waiter>>,
) -> io::Result<()> {
    for peer in node.others() {
        spawn_local(Rc::clone(&node).send_to_peer(peer, ports[peer]));
    }

    let responder = Rc::clone(&node);
    spawn_local(async move {
        while let Some(waiters) = durable.recv().await {
            for waiter in waiters {
                responder.on_stored(waiter);
            }
        }
    });

    loop {
        let (stream, _) = listener.accept().await?;
        // A failed connection must not stop the process, so ignore the result.
        spawn_local(serve_connection(Rc::clone(&node), stream));
    }
}

async fn serve_connection(node: Rc<Node>, mut stream: TcpStream) -> io::Result<()> {
    stream.set_nodelay(true)?;

    // A peer introduces itself with two bytes: `PEER` and its index.
    let mut incoming = BytesMut::with_capacity(BUFFER_BYTES);
    while incoming.len() < 2 {
        if stream.read_buf(&mut incoming).await? == 0 {
            return Ok(());
        }
    }

    if incoming[0] != PEER {
        return node.serve_client(stream, incoming).await;
    }
    let from = usize::from(incoming[1]);
    incoming.advance(2);
    node.serve_peer(from, stream, incoming).await
}
