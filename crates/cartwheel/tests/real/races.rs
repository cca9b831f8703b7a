//! Conditional writes that race at different nodes: one wins on a healthy cluster, and never two during faults.

use std::net::SocketAddr;
use std::sync::Barrier;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rustix::process::Signal;

use crate::cluster::{Cluster, wait_until_all_are_connected};
use crate::http::{get, send};

/// Sends one request to each node at the same moment, and returns how many have succeeded.
fn race(nodes: &[SocketAddr], method: &str, path: &str, headers: &[(&str, &str)]) -> usize {
    let start = Barrier::new(nodes.len());
    let call = |node: SocketAddr| {
        let headers = [&[("Content-Type", "text/plain")], headers].concat();
        start.wait();
        let response = send(
            node,
            method,
            &format!("{path}?timeout=500"),
            &headers,
            &node.to_string(),
        );
        response.is_ok_and(|response| response.status == 204)
    };
    std::thread::scope(|scope| {
        let calls = Vec::from_iter(nodes.iter().map(|&node| scope.spawn(move || call(node))));
        let wins = calls.into_iter().map(|call| call.join().expect("no panic"));
        wins.filter(|has_won| *has_won).count()
    })
}

/// Races to create a key, to replace it and to delete it. Returns the number of winners of each race.
fn three_races(nodes: &[SocketAddr], key: usize) -> Vec<usize> {
    let path = format!("/buckets/races/keys/{key}");
    let mut winners = vec![race(nodes, "PUT", &path, &[("If-None-Match", "*")])];
    for method in ["PUT", "DELETE"] {
        let read = get(nodes[key % nodes.len()], &path).ok();
        if let Some(vclock) = read.as_ref().and_then(|read| read.vclock()) {
            let headers = [("X-Riak-Vclock", vclock), ("X-Riak-If-Not-Modified", vclock)];
            winners.push(race(nodes, method, &path, &headers));
        }
    }
    winners
}

fn addresses(cluster: &Cluster) -> Vec<SocketAddr> {
    cluster.nodes.iter().map(|node| node.http).collect()
}

#[test]
fn on_a_healthy_cluster_each_race_has_one_winner() {
    let cluster = Cluster::of_three();
    let nodes = addresses(&cluster);
    for key in 0..10 {
        let winners = three_races(&nodes, key);
        assert!(winners == [1, 1, 1], "the key {key} has {winners:?} winners");
    }
}

#[test]
fn a_winner_replaces_the_versions_that_its_condition_names() {
    let cluster = Cluster::of_three();
    let nodes = addresses(&cluster);
    let path = "/buckets/races/keys/k";
    assert_eq!(race(&nodes, "PUT", path, &[("If-None-Match", "*")]), 1);

    let read = get(nodes[0], path).expect("a response");
    let condition = ("X-Riak-If-Not-Modified", read.vclock().expect("a context"));
    assert_eq!(race(&nodes, "PUT", path, &[condition]), 1);
    assert_eq!(get(nodes[0], path).expect("a response").status, 200);
}

#[test]
#[ignore = "second tier: slow"]
fn no_race_has_two_winners_through_kills_pauses_and_a_lost_disk() {
    let mut cluster = Cluster::of_size(5, |_| String::new());
    let nodes = addresses(&cluster);
    let is_over = AtomicBool::new(false);
    let outage = || std::thread::sleep(Duration::from_millis(1_500));

    let winners: Vec<usize> = std::thread::scope(|scope| {
        let keys = (0..20_000).take_while(|_| !is_over.load(Ordering::Relaxed));
        let races = scope.spawn(|| keys.flat_map(|key| three_races(&nodes, key)).collect());
        for turn in 0..5 {
            let [paused, killed] = cluster
                .nodes
                .get_disjoint_mut([turn, (turn + 1) % 5])
                .expect("two nodes");
            paused.signal(Signal::STOP);
            killed.kill();
            if turn == 2 {
                killed.lose_disk();
            }
            outage();
            paused.signal(Signal::CONT);
            killed.start();
            wait_until_all_are_connected(&cluster.nodes);
            outage();
        }
        is_over.store(true, Ordering::Relaxed);
        races.join().expect("no panic")
    });

    let races_with = |count: fn(&usize) -> bool| winners.iter().copied().filter(count).count();
    assert_eq!(
        races_with(|winners| *winners > 1),
        0,
        "of {} races",
        winners.len()
    );
    assert!(
        races_with(|winners| *winners == 1) >= 30,
        "too few races were decided: {winners:?}"
    );
}
