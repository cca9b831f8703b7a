use alloc::vec::Vec;

use super::*;

const START_US: u64 = 1 << 50;

/// Returns what a clock shows after `ms`, if it is `error_s` ahead.
fn wall(ms: u64, error_s: i16) -> WallTime {
    WallTime((START_US + ms * 1_000).saturating_add_signed(i64::from(error_s) * 1_000_000))
}

fn now(ms: u64, error_s: i16) -> Now {
    Now {
        monotonic: Instant(ms * 1_000_000),
        wall: wall(ms, error_s),
    }
}

/// Returns the cluster time on a node that read its peers' clocks at time 0. A `None` peer has not replied.
fn time(own_error_s: i16, peers: &[Option<i16>], at: Now) -> ClusterTime {
    let mut clocks = Clocks::default();
    let ids = (0..peers.len() as u64).map(NodeId);
    for (peer, error_s) in ids
        .clone()
        .zip(peers)
        .filter_map(|(peer, error)| Some((peer, (*error)?)))
    {
        clocks.add(
            ClockReading::new(peer, now(0, own_error_s), wall(0, error_s)),
            Instant(0),
        );
    }
    clocks.time(at, ids)
}

/// Adds enough correct clocks to form a majority, even if the node's own clock is wrong.
fn outvoted(mut peers: Vec<Option<i16>>) -> Vec<Option<i16>> {
    peers.resize(2 * peers.len() + 2, Some(0));
    peers
}

fn exactly(wall: WallTime) -> ClusterTime {
    ClusterTime {
        for_reads: wall,
        for_writes: wall,
        has_majority: true,
    }
}

cartwheel_laws::laws! {
    fn a_minority_of_wrong_or_silent_clocks_changes_nothing(
        own: i16,
        wrong: Vec<Option<i16>>,
        ms: u32,
    ) -> bool {
        time(own, &outvoted(wrong), now(ms.into(), own)) == exactly(wall(ms.into(), 0))
    }

    fn most_members_have_reached_the_time_for_deletes(
        own: (i16, i16),
        peers: Vec<Option<i16>>,
        ms: u32,
    ) -> bool {
        let limit = time(own.0, &peers, now(ms.into(), own.1)).for_deletes();
        let reached =
            peers.iter().flatten().chain([&own.1]).filter(|error| wall(ms.into(), **error) >= limit);
        limit == WallTime(0) || 2 * reached.count() > peers.len() + 1
    }

    fn a_write_never_gets_an_earlier_time_than_a_read(
        own: (i16, i16),
        peers: Vec<Option<i16>>,
        ms: u32,
    ) -> bool {
        let time = time(own.0, &peers, now(ms.into(), own.1));
        time.for_deletes() <= time.for_reads && time.for_reads <= time.for_writes
    }

    fn a_jump_never_expires_values_early(before: i16, after: i16, wrong: Vec<Option<i16>>) -> bool {
        let time = time(before, &outvoted(wrong), now(5, after));
        time.for_reads == wall(5, 0) && time.for_writes >= wall(5, 0) && (after > before || time.is_certain())
    }

    fn a_suspend_never_expires_values_early(own: i16, wrong: Vec<Option<i16>>, slept_ms: u32) -> bool {
        let time =
            time(own, &outvoted(wrong), Now { monotonic: Instant(0), wall: wall(slept_ms.into(), own) });
        let right = wall(slept_ms.into(), 0);
        time.for_reads <= right && time.for_writes == right && time.is_certain() == (slept_ms <= 1_000)
    }

    fn of_two_clocks_writes_take_the_later_and_reads_the_earlier(own: i16, peer: i16, silent: u8) -> bool {
        let mut peers = Vec::from([Some(peer)]);
        peers.resize(1 + usize::from(silent % 4), None);
        let for_reads = wall(0, own.min(peer));
        let for_writes = wall(0, own.max(peer));
        time(own, &peers, now(0, own))
            == ClusterTime { for_reads, for_writes, has_majority: peers.len() <= 2 }
    }

    fn a_slow_reply_from_a_correct_clock_changes_nothing(there_ms: u16, back_ms: u16) -> bool {
        let mut clocks = Clocks::default();
        let arrival = now(u64::from(there_ms) + u64::from(back_ms), 0);
        clocks.add(ClockReading::new(NodeId(1), now(0, 0), wall(there_ms.into(), 0)), arrival.monotonic);
        clocks.time(arrival, [NodeId(1)].into_iter()) == exactly(arrival.wall)
    }
}

#[test]
fn a_node_without_readings_deletes_only_if_it_is_the_only_member() {
    assert_eq!(time(9, &[], now(0, 9)), exactly(wall(0, 9)));
    let time = time(9, &[None], now(0, 9));
    assert_eq!(
        (time.for_reads, time.for_writes, time.for_deletes()),
        (wall(0, 9), wall(0, 9), WallTime(0))
    );
}
