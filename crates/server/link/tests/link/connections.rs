use std::time::Duration;

use bytes::{BufMut, BytesMut};
use cartwheel_core::message::LinkMessage;
use cartwheel_core::time::Instant;
use cartwheel_link::Priority::Foreground;
use cartwheel_link::frame::{self, Kind};
use cartwheel_link::{BACKOFF_MAX, BACKOFF_MIN, DropCause, Limits, Receiver, Sender};

use crate::messages::{PING, Set, write};
use crate::path::{Path, ms};

fn path() -> Path {
    Path::new(Limits::default())
}

/// Sends a ping that never arrives, and returns how long the sender takes to declare the connection stalled.
fn time_until_stalled(path: &mut Path) -> Duration {
    let began = path.now;
    path.bytes_per_ms = 0;
    path.sender.push(PING, Foreground);
    while !path.sender.is_stalled(path.now) {
        path.run(ms(10));
    }
    path.now.since(began)
}

#[test]
fn pauses_between_attempts_grow_until_the_peer_returns() {
    let mut sender = Sender::new(Limits::default());
    let now = Instant(1);
    assert_eq!(sender.connect_at(), None, "there is nothing to send");
    let mut pauses = Vec::new();
    for _ in 0..8 {
        sender.on_connecting();
        sender.on_failed(now, 0);
        sender.push(PING, Foreground);
        assert_eq!(sender.queued(), 1, "a failed attempt empties the queue");
        pauses.push(sender.connect_at().unwrap().since(now));
    }
    assert!(pauses.is_sorted());
    assert_eq!([pauses[0], pauses[7]], [BACKOFF_MIN / 2, BACKOFF_MAX / 2]);
    sender.on_peer_returned();
    assert!(sender.connect_at() <= Some(now));
}

#[test]
fn a_cleared_sender_has_nothing_left_to_send() {
    let mut path = path();
    path.bytes_per_ms = 10;
    path.sender.push(write(1, 100_000), Foreground);
    path.run(ms(100));

    path.sender.clear();
    assert_eq!(path.sender.queued(), 0);
    assert!(
        !path.sender.can_transmit(),
        "the rest of a message must not follow"
    );
}

#[test]
fn a_very_slow_connection_is_kept_and_a_silent_one_gets_more_time_with_each_stall() {
    let mut path = path();
    path.bytes_per_ms = 10;
    path.sender.push(write(1, 100_000), Foreground);
    while path.arrived.is_empty() {
        path.run(ms(10));
        assert!(!path.sender.is_stalled(path.now));
    }
    let mut path = self::path();
    let seconds = [(); 4].map(|()| {
        let time = time_until_stalled(&mut path);
        path.reconnect();
        time.as_secs()
    });
    assert_eq!(seconds, [2, 4, 8, 8]);
}

#[test]
fn the_window_grows_although_a_round_trip_is_longer_than_an_idle_time() {
    let mut path = path();
    path.latency = ms(200);
    path.bytes_per_ms = 100_000;
    let large = write(1, 2_000_000);
    path.sender.push(large.clone(), Foreground);
    let round_trips = path.wait_for(&large).as_millis() / 400;
    assert!(round_trips <= 12, "{round_trips}");
}

#[test]
fn a_resumed_sender_first_reads_its_acknowledgements() {
    let mut path = path();
    path.sender.push(PING, Foreground);
    path.run(ms(1));
    assert!(!path.sender.is_stalled(path.now + ms(10_000)));
}

#[test]
fn the_core_learns_of_a_long_round_trip_and_of_its_end() {
    let mut path = path();
    path.latency = ms(400);
    path.sender.push(PING, Foreground);
    path.run(ms(1_000));
    assert!(matches!(path.own_reports[..], [LinkMessage::RoundTrip(time)] if time >= ms(800)));
    path.latency = ms(1);
    for _ in 0..70 {
        path.sender.push(PING, Foreground);
        path.run(ms(1_000));
    }
    assert_eq!(
        path.own_reports.last(),
        Some(&LinkMessage::RoundTrip(Duration::ZERO))
    );
}

#[test]
fn an_interrupted_message_gets_one_more_chance_and_its_successors_need_no_lost_base() {
    let mut path = path();
    let mut set = Set::new(1);
    path.sender.push(set.add(0..1_000), Foreground);
    let next = set.add(1_000..1_001);
    path.sender.push(next.clone(), Foreground);
    for dropped in [vec![], vec![DropCause::NoConnection]] {
        path.run(ms(100));
        path.reconnect();
        path.run(ms(1));
        assert_eq!(path.dropped, dropped);
    }
    path.wait_for(&next);
}

#[test]
fn frames_that_contradict_the_protocol_end_the_connection() {
    let chunk = |out: &mut BytesMut, lane: u8, remaining: u32| {
        frame::put(out, Kind::Chunk, |out| {
            out.put_u8(lane);
            out.put_u32(remaining);
            out.put_u8(0);
        });
    };
    let huge = 500 << 20;
    for chunks in [
        vec![(16, 0)],
        vec![(1, 5), (1, 5)],
        vec![(1, u32::MAX)],
        vec![(1, huge), (2, huge), (3, huge)],
    ] {
        let mut receiver = Receiver::default();
        chunks
            .iter()
            .for_each(|(lane, remaining)| chunk(receiver.buffer(), *lane, *remaining));
        assert!(receiver.next_message().is_err(), "{chunks:?}");
    }
    let mut acknowledgement = BytesMut::new();
    frame::put(&mut acknowledgement, Kind::Ack, |out| out.put_u64(1));
    assert!(path().sender.on_bytes(Instant(0), &mut acknowledgement).is_err());
}

#[test]
fn messages_for_a_peer_that_has_returned_outlive_one_failed_attempt() {
    let mut sender = Sender::new(Limits::default());
    sender.push(PING, Foreground);

    for queued in [1, 0] {
        sender.on_connecting();
        sender.on_peer_returned();
        sender.on_failed(Instant(1), 0);
        assert_eq!(sender.queued(), queued);
    }
}
