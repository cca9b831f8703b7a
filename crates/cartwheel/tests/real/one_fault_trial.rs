//! Injects one fault at a time into five nodes, while the Rust and Python clients put and delete keys. Nodes
//! and clients use their default settings. Run by `ci/one-fault.sh`.

mod load;

use std::ffi::OsString;
use std::thread::sleep;
use std::time::{Duration, Instant};
use std::{env, fs};

use cartwheel_client::{Client, Quorum};
use rustix::process::Signal;

use self::load::{Fate, Load};
use crate::cluster::{Cluster, Node, cartwheel, command, free_address};
use crate::fake_clock::{set_clock, start};

const NODES: usize = 5;
/// Longer than the clients' attempt timeout of 10 s.
const PAUSE: Duration = Duration::from_secs(12);
const FAULT_TIME: Duration = Duration::from_secs(4);

fn start_cluster(pb: &[String], old_binary: Option<&OsString>) -> Cluster {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes: Vec<Node> = (1..=NODES).map(|number| Node::new(&dir, &format!("n{number}"))).collect();
    let member = |Node { name, peer, .. }: &Node| format!("[[member]]\nname = '{name}'\npeer = '{peer}'\n");
    let members: String = nodes.iter().map(member).collect();
    for (node, pb) in nodes.iter_mut().zip(pb) {
        let Node { name, http, peer, .. } = &*node;
        let addresses = format!("http = '{http}'\npeer = '{peer}'\npb = '{pb}'");
        let config = format!("cluster = 'trial'\nnode = '{name}'\ndata = 'data'\n{addresses}\n{members}");
        fs::write(node.config(), config).expect("written");
        set_clock(node, "+0");
        start(node, old_binary.map_or_else(cartwheel, command));
    }
    Cluster { nodes, dir }
}

/// Injects fault `number`. Any 30 consecutive numbers give each node each kind of fault.
fn inject(cluster: &mut Cluster, number: usize) {
    let node = &mut cluster.nodes[number % NODES];
    match number % 6 {
        0 | 3 => {
            node.signal(Signal::STOP);
            sleep(PAUSE);
            node.signal(Signal::CONT);
        }
        1 | 4 => {
            node.kill();
            sleep(FAULT_TIME / 4);
            start(node, cartwheel());
        }
        kind => {
            set_clock(node, if kind == 2 { "+1d" } else { "-1d" });
            sleep(FAULT_TIME);
            set_clock(node, "+0");
        }
    }
}

/// Returns the lost keys and the resurrected keys.
async fn wrong_keys(client: &Client, fates: &[(String, Fate)]) -> [Vec<String>; 2] {
    let [mut lost, mut back] = [Vec::new(), Vec::new()];
    for (key, fate) in fates {
        let found = client.bucket("trial").get(key.clone()).pr(Quorum::All).await.expect("all homes answer");
        match fate {
            Fate::Kept if !found.values().any(|value| value.to_text() == *key) => lost.push(key.clone()),
            Fate::Deleted if found.is_found() => back.push(key.clone()),
            _ => {}
        }
    }
    [lost, back]
}

#[test]
#[ignore = "it takes minutes, and needs the Python of ci/one-fault.sh"]
#[expect(clippy::print_stdout, reason = "the trial reports what it has checked")]
fn no_single_fault_loses_a_key_or_brings_one_back() {
    let faults: usize = env::var("FAULTS").map_or(30, |count| count.parse().expect("FAULTS is a number"));
    let old_binary = env::var_os("OLD_BINARY").filter(|path| !path.is_empty());
    let pb = [(); NODES].map(|()| free_address().to_string());
    let mut cluster = start_cluster(&pb, old_binary.as_ref());
    cluster.wait_until_drained();
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let client = runtime.block_on(Client::connect(pb)).expect("connected");
    let mut load = Load::start(&runtime, &client, &cluster);
    let upgrades = if old_binary.is_some() { NODES } else { 0 };
    for step in 0..upgrades + faults {
        sleep(Duration::from_secs(1));
        load.hurry();
        if step < upgrades {
            assert!(cluster.nodes[step].terminate().success());
            start(&mut cluster.nodes[step], cartwheel());
        } else {
            inject(&mut cluster, step - upgrades);
        }
        let ended_at = Instant::now();
        cluster.wait_until_drained();
        println!("step {}: the cluster has healed in {:.1?}", step + 1, ended_at.elapsed());
    }
    let results = runtime.block_on(load.finish());
    cluster.wait_until_drained();
    println!("{upgrades} nodes were upgraded, and {faults} faults followed");
    let verdicts = results.map(|(name, fates)| {
        let count = |wanted| fates.iter().filter(|(_, fate)| *fate == wanted).count();
        let [kept, deleted, failed] = [Fate::Kept, Fate::Deleted, Fate::Failed].map(count);
        let [lost, back] = runtime.block_on(wrong_keys(&client, &fates));
        println!("{name}: {} of {kept} kept keys are lost {lost:?}", lost.len());
        println!("{name}: {} of {deleted} deleted keys are back {back:?}", back.len());
        println!("{name}: {failed} keys were not checked because a call failed");
        lost.is_empty() && back.is_empty() && 100 * failed < kept.min(deleted)
    });
    assert_eq!(verdicts, [true; 2], "a key is wrong, or too few calls have succeeded");
}
