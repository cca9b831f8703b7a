//! Injects single faults and ordinary pairs into five nodes, while the Rust and Python clients send the
//! traffic of the drills. Nodes and clients use their default settings. Run by `ci/real/one-fault.sh`.

mod deployment;
mod load;
mod name_server;
mod sharing;
mod upgrade;

use std::thread::{self, sleep};
use std::time::{Duration, Instant, SystemTime};
use std::{env, fs};

use rustix::process::Signal;

use self::deployment::{Deployment, NODES, start_serving, succeeds};
use self::load::Load;
use self::name_server::Lookups;
use crate::backup::restore;
use crate::cluster::{Cluster, Node, wait_until, wait_until_ok};
use crate::fake_clock::set_clock;

/// Longer than the clients' attempt timeout of 10 s.
const PAUSE: Duration = Duration::from_secs(12);
/// The span of writes that a restarted or restored node lacks. Longer than queries may lag.
const MISSED_TIME: Duration = Duration::from_secs(10);
const KILLED_TIME: Duration = Duration::from_secs(1);
const WRONG_CLOCK_TIME: Duration = Duration::from_secs(4);
const CALM_TIME: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug)]
enum Event {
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

/// How the nodes' lookups go during a fault. Their number is coprime to that of [`FAULTS`] too.
const LOOKUPS: [Lookups; 3] = [Lookups::Slow, Lookups::Silent, Lookups::Quick];

/// Prints a line of the trial's timeline.
#[expect(
    clippy::print_stdout,
    reason = "the trial reports its faults and findings as they happen"
)]
fn report(began: Instant, text: &str) {
    println!("{:8.3}s {text}", began.elapsed().as_secs_f64());
}

/// Injects the fault `number`, while a backup runs and another node gets a new certificate.
fn inject_during_upkeep(deployment: &mut Deployment, number: usize, load: &mut Load) {
    let event = FAULTS[number % FAULTS.len()];
    let lookups = match (event, LOOKUPS[number % LOOKUPS.len()]) {
        // Two nodes that have both restarted need the name server to find each other.
        (Event::BackToBack | Event::Overlap, Lookups::Silent) => Lookups::Slow,
        (_, lookups) => lookups,
    };
    for node in &deployment.cluster.nodes {
        deployment.names.set_lookups(&node.name, lookups);
    }

    let renewed = (number + 2) % NODES;
    let earlier_reloads = reloads(&deployment.cluster.nodes[renewed]);
    deployment.renew_certificate(&deployment.cluster.nodes[renewed]);

    let folder = deployment.cluster.dir.path().join("nightly");
    let mut create = deployment.command();
    create.args(["backup", "create"]).arg(&folder);
    let backup = thread::spawn(move || {
        // The fault begins 200 ms from now, so the command meets it at different stages.
        sleep(Duration::from_millis(100) * (number % 7) as u32);
        succeeds(&mut create)
    });

    report(load.began, &format!("lookups are {lookups:?}"));
    inject(&mut deployment.cluster, number % NODES, event, load);
    wait_until_healed(&deployment.cluster);

    backup.join().expect("no panic").expect("a usable backup");
    succeeds(deployment.command().args(["backup", "verify"]).arg(&folder)).expect("an intact backup");
    fs::remove_dir_all(folder).expect("removed");
    wait_until("peers and clients get the new certificate", || {
        reloads(&deployment.cluster.nodes[renewed]) >= earlier_reloads + 2
    });
}

fn reloads(node: &Node) -> usize {
    node.log().matches("their new content is used").count()
}

fn inject(cluster: &mut Cluster, index: usize, event: Event, load: &mut Load) {
    let node = &mut cluster.nodes[index];
    let backup = "trial";
    if matches!(event, Event::Restore) {
        node.back_up(backup);
        report(load.began, &format!("{}: backed up", node.name));
        load.hurry();
        sleep(MISSED_TIME);
    }
    load.hurry();
    report(load.began, &format!("{}: {event:?} begins", node.name));
    match event {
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
            fs::remove_dir_all(cluster.nodes[index].backups()).expect("removed");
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
    let mut deployment = Deployment::install(old_binary.as_ref());
    wait_until_healed(&deployment.cluster);
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let mut load = Load::start(&runtime, &deployment);
    report(
        load.began,
        &format!("it is {}", humantime::format_rfc3339_millis(SystemTime::now())),
    );

    if let Some(old_binary) = &old_binary {
        upgrade::upgrade_and_back(&mut deployment, &mut load, old_binary);
    }
    for number in 0..faults {
        sleep(CALM_TIME);
        inject_during_upkeep(&mut deployment, number, &mut load);
        report(load.began, "the cluster has healed");
    }

    let mut cluster = deployment.cluster;
    let has_passed = runtime.block_on(load.finish());
    // Nodes that are dropped in a panic print their logs, which would bury the timeline.
    cluster.nodes.clear();
    assert!(
        has_passed,
        "see above; the logs and recordings are in {}",
        cluster.dir.keep().display()
    );
}
