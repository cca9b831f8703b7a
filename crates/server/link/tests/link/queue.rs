use cartwheel_core::message::Message;
use cartwheel_link::Priority::{Background, Foreground};
use cartwheel_link::{DropCause, Limits};
use cartwheel_wire::{decode_message, encode_message};

use crate::messages::{PING, Set, read, write};
use crate::path::{Path, ms};

fn path(change: impl FnOnce(&mut Limits)) -> Path {
    let mut limits = Limits::default();
    change(&mut limits);
    let mut path = Path::new(limits);
    path.bytes_per_ms = 1_000_000;
    path
}

#[test]
fn a_full_queue_drops_the_oldest_background_message_or_else_the_oldest_one() {
    let mut path = path(|limits| limits.messages_max = 3);
    for (op, priority) in [
        (1, Foreground),
        (2, Background),
        (3, Foreground),
        (4, Foreground),
        (5, Foreground),
        (6, Background),
    ] {
        path.sender.push(read(op), priority);
    }
    path.run(ms(100));
    assert_eq!(path.arrived, [read(3), read(4), read(5)]);
    assert_eq!(path.dropped, [DropCause::TooManyMessages; 3]);
}

#[test]
fn the_byte_limit_drops_large_messages_but_one_of_any_size_gets_through() {
    let mut path = path(|limits| limits.bytes_max = 100_000);
    for message in [
        write(1, 100),
        write(2, 300_000),
        PING,
        write(3, 300_000),
        write(4, 100),
    ] {
        path.sender.push(message, Foreground);
    }
    path.run(ms(1_000));
    assert_eq!(
        path.arrived,
        [write(1, 100), PING, write(4, 100), write(3, 300_000)]
    );
}

#[test]
fn the_versions_of_a_set_count_once_and_travel_once() {
    let mut path = path(|limits| limits.bytes_max = 200_000);
    let mut set = Set::new(1);
    let mut versions = vec![set.add(0..1_000)];
    versions.extend((1_000..1_100).map(|number| set.add(number..number + 1)));
    versions
        .iter()
        .for_each(|version| _ = path.sender.push(version.clone(), Foreground));
    path.run(ms(1_000));
    assert!(path.arrived == versions, "{} arrived", path.arrived.len());
    assert!(path.bytes_sent < 1_300_000, "{}", path.bytes_sent);
}

#[test]
fn copies_of_a_set_that_share_no_memory_count_in_full() {
    let mut path = path(|limits| limits.bytes_max = 200_000);
    let mut set = Set::new(1);
    set.add(0..150);
    for number in 150..160 {
        let copy = decode_message(encode_message(&set.add(number..number + 1))).unwrap();
        path.sender.push(copy, Foreground);
    }
    assert_eq!(path.sender.queued(), 2);
}

#[test]
fn a_large_message_is_not_queued_twice() {
    let mut path = path(|_| {});
    path.bytes_per_ms = 2_500;
    path.sender.push(write(1, 1_000_000), Foreground);
    path.run(ms(50));
    path.sender.push(write(1, 1_000_000), Foreground);
    path.run(ms(1_000));
    assert_eq!(path.arrived.len(), 1);
    assert_eq!(path.dropped, [DropCause::Repetition]);
}

cartwheel_laws::laws! {
    fn each_message_arrives_once_and_unchanged(steps: Vec<(u8, u8, bool)>) -> bool {
        let mut limits = Limits::default();
        limits.small_bytes_max = 1_024;
        limits.bases_bytes_max = 400_000;
        let mut path = Path::new(limits);
        path.bytes_per_ms = 50_000;
        path.latency = ms(1);
        let mut sets = [1, 2, 3].map(Set::new);
        let mut sent: Vec<Message> = Vec::new();
        for (op, (choice, size, is_background)) in (0..12).zip(steps) {
            let message = match sets.get_mut(usize::from(choice % 5)) {
                Some(set) => set.add(op * 100..op * 100 + u64::from(size % 40) + 1),
                None => write(op, 1 << (size % 19)),
            };
            path.sender.push(message.clone(), if is_background { Background } else { Foreground });
            sent.push(message);
            path.run(ms(u64::from(choice / 64)));
        }
        path.run(ms(400));
        path.arrived.len() == sent.len() && sent.iter().all(|message| path.arrived.contains(message))
    }
}
