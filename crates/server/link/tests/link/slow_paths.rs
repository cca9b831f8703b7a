use cartwheel_core::id::OpId;
use cartwheel_core::message::LinkMessage;
use cartwheel_link::Limits;
use cartwheel_link::Priority::{Background, Foreground};

use crate::messages::{PING, Set, read, read_reply, write};
use crate::path::{Path, ms};

fn path() -> Path {
    Path::new(Limits::default())
}

#[test]
fn small_messages_pass_a_large_one_that_uses_the_whole_bandwidth() {
    let mut path = path();
    let large = write(1, 5_000_000);
    path.sender.push(large.clone(), Foreground);
    while !path.arrived.contains(&large) {
        path.sender.push(PING, Foreground);
        let took = path.wait_for(&PING);
        assert!(took <= ms(75), "a ping took {took:?}");
    }
    assert!(path.now.since(Default::default()) <= ms(2_400), "{:?}", path.now);
}

#[test]
fn a_message_waits_neither_for_much_larger_ones_nor_for_background_work() {
    let mut path = path();
    let mut set = Set::new(1);
    let whole = set.add(0..100);
    path.sender.push(whole.clone(), Foreground);
    path.wait_for(&whole);
    path.sender.push(write(1, 20_000_000), Foreground);
    path.sender.push(Set::new(2).add(0..5_000), Foreground);
    (2..100).for_each(|op| _ = path.sender.push(write(op, 100_000), Background));
    path.run(ms(500));
    for message in [write(100, 100_000), set.add(100..101), set.add(101..130)] {
        path.sender.push(message.clone(), Foreground);
        assert!(path.wait_for(&message) <= ms(250));
    }
}

#[test]
fn background_work_keeps_a_share_and_a_reply_has_the_priority_of_its_request() {
    let mut path = path();
    path.sender.on_background_request(&read(1));
    path.sender.push(read_reply(1, 500_000), Foreground);
    path.sender.push(write(2, 20_000_000), Foreground);
    let took = path.wait_for(&read_reply(1, 500_000));
    assert!((ms(1_200)..ms(2_500)).contains(&took), "{took:?}");
}

#[test]
fn a_transfer_fills_a_fast_distant_path_and_one_with_a_busy_receiver() {
    for (latency, reads_every) in [(50, 1), (0, 40)] {
        let mut path = path();
        path.bytes_per_ms = 125_000;
        path.latency = ms(latency);
        path.reads_every = reads_every;
        path.sender.push(write(1, 50_000_000), Foreground);
        let took = path.wait_for(&write(1, 50_000_000));
        assert!(took <= ms(500), "{took:?} with {latency} ms");
    }
}

#[test]
fn a_longer_route_does_not_starve_the_link() {
    let mut path = path();
    path.sender.push(PING, Foreground);
    path.run(ms(100));
    path.latency = ms(150);
    path.sender.push(write(1, 5_000_000), Foreground);
    assert!(path.wait_for(&write(1, 5_000_000)) <= ms(2_300));
}

#[test]
fn both_cores_learn_which_requests_wait_but_only_while_bytes_move() {
    let mut path = path();
    path.sender.push(write(1, 5_000_000), Foreground);
    path.sender.push(read_reply(2, 5_000_000), Foreground);
    path.run(ms(1_000));
    let count = |reports: &[LinkMessage], op| {
        reports
            .iter()
            .filter(|report| **report == LinkMessage::InTransit { ops: vec![OpId(op)] })
            .count()
    };
    assert!(count(&path.own_reports, 1) >= 10 && count(&path.peer_reports, 2) >= 10);
    path.bytes_per_ms = 0;
    path.run(ms(100));
    path.own_reports.clear();
    path.run(ms(1_000));
    assert_eq!(path.own_reports, []);
}

#[test]
fn a_peer_that_has_never_acknowledged_anything_is_not_reported_as_alive() {
    let mut path = path();
    path.bytes_per_ms = 0;
    for op in 0..20 {
        path.sender.push(write(op, 100_000), Foreground);
        path.run(ms(60));
    }
    assert_eq!(path.own_reports, []);
}

#[test]
fn with_the_planted_bug_a_small_message_waits_for_a_large_one() {
    let mut limits = Limits::default();
    limits.sends_whole_messages = true;
    let mut path = Path::new(limits);
    path.sender.push(write(1, 2_500_000), Foreground);
    path.run(ms(10));
    path.sender.push(PING, Foreground);
    assert!(path.wait_for(&PING) > ms(900));
}
