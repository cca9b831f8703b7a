//! Tests a link between two members that works in only one direction.

use std::net::SocketAddr;

use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use crate::cluster::{Cluster, Node, wait_until};
use crate::health::{Watched, page};

/// Forwards connections to `node`, except those of n1 while `is_blocked` is set.
async fn firewall(listener: TcpListener, node: SocketAddr, is_blocked: watch::Receiver<bool>) {
    while let Ok((mut caller, _)) = listener.accept().await {
        let mut is_blocked = is_blocked.clone();
        tokio::spawn(async move {
            let mut hello = Vec::with_capacity(1_024);
            caller.read_buf(&mut hello).await?;
            // In protocol buffers, a string follows its length.
            let is_n1 = hello.windows(3).any(|bytes| bytes == b"\x02n1");
            let forward = async {
                let mut callee = TcpStream::connect(node).await?;
                callee.write_all(&hello).await?;
                copy_bidirectional(&mut caller, &mut callee).await.map(drop)
            };
            tokio::select! {
                biased;
                _ = is_blocked.wait_for(|is_blocked| *is_blocked && is_n1) => Ok(()),
                result = forward => result,
            }
        });
    }
}

#[test]
#[ignore = "second tier: slow"]
fn both_ends_name_a_link_that_works_one_way() {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes = ["n1", "n2", "n3"].map(|name| Node::new(&dir, name));
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let listener = runtime
        .block_on(TcpListener::bind("127.0.0.1:0"))
        .expect("a port");
    let members = [
        ("n1", nodes[0].peer),
        ("n2", listener.local_addr().expect("bound")),
        ("n3", nodes[2].peer),
    ];
    let (block, is_blocked) = watch::channel(false);
    runtime.spawn(firewall(listener, nodes[1].peer, is_blocked));

    for (node, (_, address)) in nodes.iter_mut().zip(members) {
        node.configure("test", &members);
        node.configure_also(&format!("advertise = '{address}'"), "");
        node.start();
    }
    let cluster = Cluster {
        nodes: nodes.into(),
        dir,
    };
    cluster.wait_until_drained();

    let [n1, n2, n3] = [0, 1, 2].map(|index| &cluster.nodes[index]);
    let watched = Watched {
        node: n1,
        asked: n3,
        check: "link_broken",
    };
    watched.shows_and_clears(
        || block.send_replace(true),
        |_| {
            assert!(page(n1, "/health").contains("it hears n2, but cannot reach n2"));
            wait_until("n2 notices it too", || {
                page(n2, "/health").contains("it reaches n1, but hears nothing")
            });
            block.send_replace(false);
        },
    );
    assert!(!n3.log().contains("link_broken"));
}
