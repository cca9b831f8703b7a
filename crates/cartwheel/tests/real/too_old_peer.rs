//! Puts the handshake of release 0.1.5, which states no release, in the place of a member.

use std::io::{Read, Write};
use std::net::TcpListener;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::{BufMut, BytesMut};
use cartwheel_link::frame::{self, Kind};

use crate::cluster::{Cluster, wait_until_ok};

const REFUSAL: &str = "n3 is too old: it runs a release before 0.2.0, and must be upgraded through 0.2.0";
const MAGIC: &[u8] = b"\x89cwheel\n";
/// The answer with which 0.1.5 accepts a caller: `version = 4`.
const ANSWER: &[u8] = &[0x08, 0x04];

#[test]
fn a_node_before_0_2_0_is_refused_until_it_is_upgraded() {
    let mut cluster = Cluster::of_size(3, |_| String::new());
    assert!(cluster.nodes[2].terminate().success());

    let address = cluster.nodes[2].peer;
    let listener = TcpListener::bind(address).expect("the port of n3");
    static IS_UPGRADED: AtomicBool = AtomicBool::new(false);
    let old_node = std::thread::spawn(move || {
        let mut answer = BytesMut::from(MAGIC);
        frame::put(&mut answer, Kind::Whole, |out| out.put_slice(ANSWER));
        for mut stream in listener.incoming().flatten() {
            if IS_UPGRADED.load(Ordering::SeqCst) {
                return;
            }
            _ = stream.write_all(&answer);
            _ = stream.read_to_end(&mut Vec::new());
        }
    });

    let wait_for_status = |cluster: &Cluster, is_refused: bool| {
        wait_until_ok("the status says whether n3 is refused", || {
            let output = cluster.nodes[0].cluster_command(&["status"]);
            let is_named = String::from_utf8_lossy(&output.stdout).contains(REFUSAL);
            (is_named == is_refused)
                .then_some(())
                .ok_or(format!("{output:?}"))
        });
    };
    cluster.nodes[0].wait_until_logged(REFUSAL);
    wait_for_status(&cluster, true);

    // The next attempt of a member to connect ends the thread.
    IS_UPGRADED.store(true, Ordering::SeqCst);
    old_node.join().expect("it has not panicked");
    cluster.nodes[2].start();
    cluster.wait_until_drained();
    wait_for_status(&cluster, false);
}
