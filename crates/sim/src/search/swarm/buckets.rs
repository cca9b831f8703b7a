//! Random bucket properties, and changes to them while the buckets hold data.

use cartwheel_core::Quorum;

use super::pick;
use crate::scenario::faults::Fault;
use crate::scenario::file::Scenario;
use crate::scenario::{ClockSpec, KindSpec, QuorumSpec, Span};
use crate::streams::Stream;

/// For one seed in four, gives each bucket 1 to N homes at the start and makes membership changes more
/// likely.
pub(super) fn draw_replicas(stream: &mut Stream, scenario: &mut Scenario) {
    let buckets = pick(stream, &[1_u32, 1, 2, 3]);
    let moves = stream.between(1, 3) as u32;
    if scenario.cluster.n == 1 || stream.below(4) != 0 {
        return;
    }
    scenario.workload.buckets = buckets.min(scenario.workload.keys);
    for bucket in 0..scenario.workload.buckets {
        let n_val = Some(stream.between(1, u64::from(scenario.cluster.n)) as u8);
        // Set all properties on the same node, so that no change overwrites another.
        let at = Span::from_ms(1);
        let node = 1;
        let node_confirms = None;
        let allow_mult = None;
        let last_write_wins = None;
        let props = Fault::SetBucketProps {
            at,
            node,
            bucket,
            n_val,
            node_confirms,
            allow_mult,
            last_write_wins,
        };
        scenario.fault.push(props);
    }
    scenario.cluster.spares = scenario.cluster.spares.max(2);
    // A node can become a key's home without having its data, which anti-entropy must then copy.
    scenario.cluster.anti_entropy = true;
    scenario.cluster.read_repair = true;
    scenario.cluster.hints = true;
    if let Some(nemesis) = &mut scenario.nemesis {
        nemesis.join += moves;
        nemesis.leave += moves;
        nemesis.replace += moves;
    }
}

/// For one seed in six, makes reads return only one value and lets forwarded writes arrive long after another
/// node has applied them. Half of these seeds have exact clocks, so a client's writes must stay in order even
/// if it does not read between them. These buckets lose concurrent writes.
pub(super) fn draw_one_value(stream: &mut Stream, scenario: &mut Scenario) {
    let late_links = pick(stream, &[2, 8]);
    let has_exact_clocks = stream.below(2) == 0;
    if stream.below(6) != 0 {
        return;
    }
    if !scenario.cluster.last_write_wins {
        scenario.fault.push(Fault::SetBucketProps {
            at: Span::from_ms(1),
            node: 1,
            bucket: 0,
            n_val: None,
            node_confirms: None,
            allow_mult: Some(false),
            last_write_wins: None,
        });
        scenario.expect.lost_writes_max = Some(u64::from(u32::MAX));
    }
    if let Some(nemesis) = &mut scenario.nemesis {
        nemesis.late_link += late_links;
        nemesis.clock_jump *= u32::from(!has_exact_clocks);
    }
    if has_exact_clocks {
        scenario.clock = ClockSpec::default();
    }
}

/// For one seed in six, has operators change properties up to four times, each time on a random node. Some
/// changes are simultaneous.
pub(super) fn draw_changes(stream: &mut Stream, scenario: &mut Scenario) {
    if stream.below(6) != 0 || matches!(scenario.workload.kind, KindSpec::DataTypes { .. }) {
        return;
    }
    let mut at = Span::default();
    for _ in 0..stream.between(1, 4) {
        if at.is_zero() || stream.below(3) > 0 {
            at = Span::from_ms(stream.between(500, scenario.duration.ns() / 1_000_000 - 500));
        }
        let change = draw_change(stream, scenario, at);
        scenario.fault.push(change);
    }
    scenario.fault.sort_by_key(Fault::at);
    let keeps_one_value = |fault: &Fault| {
        matches!(
            fault,
            Fault::SetBucketProps {
                allow_mult: Some(false),
                ..
            } | Fault::SetBucketProps {
                last_write_wins: Some(true),
                ..
            }
        )
    };
    if scenario.fault.iter().any(keeps_one_value) {
        scenario.expect.lost_writes_max = Some(u64::from(u32::MAX));
    }
}

fn draw_change(stream: &mut Stream, scenario: &Scenario, at: Span) -> Fault {
    let cluster = &scenario.cluster;
    let n = u64::from(scenario.cluster.n);
    let node = stream.between(1, cluster.nodes.into()) as u32;
    let bucket = stream.below(scenario.workload.buckets.into()) as u32;
    let set = |n_val, allow_mult, last_write_wins| Fault::SetBucketProps {
        at,
        node,
        bucket,
        n_val,
        node_confirms: None,
        allow_mult,
        last_write_wins,
    };
    match stream.below(8) {
        0 => Fault::ResetProps { at, node, bucket },
        1 => set(None, Some(stream.below(2) == 0), None),
        2 => set(None, None, Some(stream.below(2) == 0)),
        // Only anti-entropy copies existing keys when their replica count changes.
        3 | 4 if cluster.anti_entropy => set(Some(stream.between(1, n) as u8), None, None),
        _ => {
            let [r, w, pr, pw, dw] = [2, 2, 4, 4, 4].map(|one_in| {
                let count = Quorum::Count(stream.between(1, n) as u8);
                let quorum = pick(
                    stream,
                    &[count, count, Quorum::One, Quorum::Majority, Quorum::All],
                );
                (stream.below(one_in) == 0).then_some(QuorumSpec(quorum))
            });
            let [notfound_ok, basic_quorum] =
                [(); 2].map(|()| pick(stream, &[None, Some(false), Some(true)]));
            Fault::SetQuorums {
                at,
                node,
                bucket,
                r,
                w,
                pr,
                pw,
                dw,
                notfound_ok,
                basic_quorum,
            }
        }
    }
}
