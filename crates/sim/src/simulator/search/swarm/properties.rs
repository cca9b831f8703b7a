//! Draws changes of a bucket's properties while it has data.

use cartwheel_core::Quorum;

use super::pick;
use crate::scenario::{Fault, KindSpec, QuorumSpec, Scenario, Span};
use crate::simulator::streams::Stream;

/// In one seed of six, operators change properties up to four times, each at any node. Some changes come at the same time.
pub(super) fn draw(stream: &mut Stream, scenario: &mut Scenario) {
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
            Fault::SetBucketProps { allow_mult: Some(false), .. }
                | Fault::SetBucketProps { last_write_wins: Some(true), .. }
        )
    };
    if scenario.fault.iter().any(keeps_one_value) {
        scenario.expect.lost_writes_max = Some(u64::from(u32::MAX));
    }
}

fn draw_change(stream: &mut Stream, scenario: &Scenario, at: Span) -> Fault {
    let (cluster, n) = (&scenario.cluster, u64::from(scenario.cluster.n));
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
        // Only anti-entropy copies old keys when their number of homes changes.
        3 | 4 if cluster.anti_entropy => set(Some(stream.between(1, n) as u8), None, None),
        _ => {
            let [r, w, pr, pw, dw] = [2, 2, 4, 4, 4].map(|one_in| {
                let count = Quorum::Count(stream.between(1, n) as u8);
                let quorum = pick(stream, &[count, count, Quorum::One, Quorum::Majority, Quorum::All]);
                (stream.below(one_in) == 0).then_some(QuorumSpec(quorum))
            });
            let [notfound_ok, basic_quorum] =
                [(); 2].map(|()| pick(stream, &[None, Some(false), Some(true)]));
            Fault::SetQuorums { at, node, bucket, r, w, pr, pw, dw, notfound_ok, basic_quorum }
        }
    }
}
