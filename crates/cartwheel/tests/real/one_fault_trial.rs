//! Injects single faults and ordinary pairs into five nodes, while the Rust and Python clients send the
//! traffic of the drills. Nodes and clients use their default settings. Run by `ci/real/one-fault.sh`.

mod load;
mod sharing;
#[path = "../../../app/tests/drills/traffic.rs"]
mod traffic;

use std::ffi::OsString;
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime};
use std::{env, fs};

use cartwheel_client::Client;
use rustix::process::Signal;

use self::load::Load;
use crate::backup::restore;
use crate::cluster::{Cluster, Node, cartwheel, command, free_address, wait_until, wait_until_ok};
use crate::data_types::create_type;
use crate::fake_clock::{set_clock, start};

const NODES: usize = 5;
/// Longer than the clients' attempt timeout of 10 s.
const PAUSE: Duration = Duration::from_secs(12);
/// The span of writes that a restarted or restored node lacks. Longer than queries may lag.
const MISSED_TIME: Duration = Duration::from_secs(10);
const KILLED_TIME: Duration = Duration::from_secs(1);
const WRONG_CLOCK_TIME: Duration = Duration::from_secs(4);
const CALM_TIME: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug)]
enum Event {
    Upgrade,
    Pause,
    Kill,
    Restart,
    Restore,
    WrongClock(&'static str),
    /// The node misses writes, and the next one is killed as soon as it is back.
    BackToBack,
    /// The node misses writes, and returns while the next one is down.
    Overlap,
}

/// Their number is coprime to [`NODES`], so 40 faults in turn give each node each of them.
const FAULTS: [Event; 8] = [
    Event::Pause,
    Event::Kill,
    Event::BackToBack,
    Event::Restart,
    Event::Overlap,
    Event::Restore,
    Event::WrongClock("+1d"),
    Event::WrongClock("-1d"),
];

/// Prints a line of the trial's timeline.
#[expect(
    clippy::print_stdout,
    reason = "the trial reports its faults and findings as they happen"
)]
fn report(began: Instant, text: &str) {
    println!("{:8.3}s {text}", began.elapsed().as_secs_f64());
}

fn start_cluster(pb: &[String], old_binary: Option<&OsString>) -> Cluster {
    let dir = tempfile::tempdir().expect("a directory");
    let mut nodes: Vec<Node> = (1..=NODES)
        .map(|number| Node::new(&dir, &format!("n{number}")))
        .collect();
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

fn inject(cluster: &mut Cluster, index: usize, event: Event, load: &mut Load) {
    let node = &mut cluster.nodes[index];
    let backup = "trial";
    if matches!(event, Event::Restore) {
        node.cluster_command_output(&["backup", backup]);
        report(load.began, &format!("{}: backed up", node.name));
        load.hurry();
        sleep(MISSED_TIME);
    }
    load.hurry();
    report(load.began, &format!("{}: {event:?} begins", node.name));
    match event {
        // The node returns sooner than queries may lag, because 0.1.2 sends them to nodes that are behind.
        Event::Upgrade => assert!(node.terminate().success()),
        Event::Pause => {
            node.signal(Signal::STOP);
            sleep(PAUSE);
            node.signal(Signal::CONT);
        }
        Event::Kill => {
            node.kill();
            sleep(KILLED_TIME);
        }
        Event::Restart => {
            assert!(node.terminate().success());
            sleep(MISSED_TIME);
        }
        Event::BackToBack | Event::Overlap => inject_pair(cluster, index, event, load),
        Event::Restore => {
            assert!(node.terminate().success());
            node.lose_disk();
            let restored = restore(cluster, index, backup);
            assert!(restored.status.success(), "{restored:?}");
            fs::remove_dir_all(cluster.nodes[index].backup(backup)).expect("removed");
        }
        Event::WrongClock(offset) => {
            set_clock(node, offset);
            sleep(WRONG_CLOCK_TIME);
            set_clock(node, "+0");
        }
    }
    let node = &mut cluster.nodes[index];
    if !node.is_running() {
        start_serving(node);
    }
    report(load.began, &format!("{}: {event:?} ends", node.name));
    // Wrong answers are most likely while the node catches up.
    load.hurry();
}

fn inject_pair(cluster: &mut Cluster, index: usize, event: Event, load: &mut Load) {
    let [first, second] = cluster
        .nodes
        .get_disjoint_mut([index, (index + 1) % NODES])
        .expect("two nodes");
    first.kill();
    sleep(MISSED_TIME);

    if matches!(event, Event::Overlap) {
        load.without_workers(|load| {
            load.hurry();
            second.kill();
            sleep(CALM_TIME);
            start_serving(first);
        });
    } else {
        load.hurry();
        start_serving(first);
        second.kill();
    }
    report(
        load.began,
        &format!("{} is back, and {} is down", first.name, second.name),
    );

    load.hurry();
    sleep(MISSED_TIME / 2);
    start_serving(second);
}

fn start_serving(node: &mut Node) {
    start(node, cartwheel());
    wait_until(&format!("{} serves", node.name), || {
        node.status()["serves"] == true
    });
}

/// Waits until any node may be stopped, so that the next fault is the only one.
fn wait_until_healed(cluster: &Cluster) {
    cluster.wait_until_drained();
    for node in &cluster.nodes {
        wait_until_ok(&format!("{} may be stopped", node.name), || {
            let answer = node.cluster_command(&["ok-to-stop"]);
            if answer.status.success() {
                Ok(())
            } else {
                Err(format!("{answer:?}"))
            }
        });
    }
}

#[test]
#[ignore = "it takes minutes, and needs the Python of ci/real/one-fault.sh"]
fn no_ordinary_fault_causes_a_failed_call_or_a_wrong_answer() {
    let faults: usize = env::var("FAULTS").map_or(40, |count| count.parse().expect("FAULTS is a number"));
    let old_binary = env::var_os("OLD_BINARY").filter(|path| !path.is_empty());
    let pb = [(); NODES].map(|()| free_address().to_string());
    let mut cluster = start_cluster(&pb, old_binary.as_ref());
    wait_until_healed(&cluster);
    for data_type in traffic::DATA_TYPES {
        create_type(&cluster, data_type, data_type);
    }
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let client = runtime.block_on(Client::connect(pb)).expect("connected");
    let mut load = Load::start(&runtime, &client, &cluster);
    report(
        load.began,
        &format!("it is {}", humantime::format_rfc3339_millis(SystemTime::now())),
    );
    let upgrades = old_binary.iter().flat_map(|_| [Event::Upgrade; NODES]);
    for (number, event) in upgrades
        .chain(FAULTS.into_iter().cycle().take(faults))
        .enumerate()
    {
        sleep(CALM_TIME);
        inject(&mut cluster, number % NODES, event, &mut load);
        wait_until_healed(&cluster);
        report(load.began, "the cluster has healed");
    }
    let has_passed = runtime.block_on(load.finish());
    // Nodes that are dropped in a panic print their logs, which would bury the timeline.
    cluster.nodes.clear();
    assert!(
        has_passed,
        "see above; the logs and recordings are in {}",
        cluster.dir.keep().display()
    );
}
