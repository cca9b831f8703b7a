//! Buckets and writes with a time to live.

use super::shapes::keep_harmless_faults;
use super::{pick, tenths};
use crate::scenario::faults::{Fault, FaultKind};
use crate::scenario::file::ScenarioFile;
use crate::scenario::{ArrivalSpec, ClockSpec, ExpirySpec, KindSpec, ListingSpec, Probability, Span};
use crate::streams::Stream;

/// For one seed in four, makes values expire. Half of these seeds have exact clocks, so that no clock error
/// excuses an early or late expiry. Independently, half of them have one clock that is off by a day.
pub(super) fn draw(stream: &mut Stream, scenario: &mut ScenarioFile) {
    if stream.below(4) != 0 {
        return;
    }

    let bucket_ttl = pick(stream, &[0, 1, 1, 4]);
    // If the bucket has no time to live, the list for the writes must not be empty.
    let count_min = u64::from(bucket_ttl == 0);
    let count = stream.between(count_min, 3);
    let write_ttls = (0..count).map(|_| pick(stream, &[0, 1, 1, 2, 5])).collect();
    scenario.expiry = Some(ExpirySpec {
        bucket_ttl,
        write_ttls,
    });
    scenario.workload.requests.reuse_id = Probability::default();

    // Values expire only if clients leave their keys alone for a while.
    let keys = scenario.workload.keys;
    scenario.workload.keys = keys.max(pick(stream, &[1, 16, 40]));
    if stream.below(2) == 0 && keys <= 150 {
        scenario.listing = Some(ListingSpec {
            every: Span::from_ms(stream.between(150, 800)),
            pr: None,
        });
    }

    let has_exact_clocks = stream.below(2) == 0;
    if has_exact_clocks {
        scenario.clock = ClockSpec::default();
    }
    if let Some(nemesis) = &mut scenario.nemesis {
        nemesis.clock_jump = if has_exact_clocks {
            0
        } else {
            pick(stream, &[0, 1, 3])
        };
    }

    if stream.below(2) == 0 {
        draw_wrong_clock(stream, scenario);
    }
}

/// Clients keep renewing a few data types while nodes are away for longer than the time to live.
pub(super) fn draw_renewals(stream: &mut Stream, scenario: &mut ScenarioFile) {
    if matches!(scenario.workload.kind, KindSpec::DataTypes { .. }) && stream.below(5) == 0 {
        scenario.expiry = Some(ExpirySpec {
            bucket_ttl: 0,
            write_ttls: vec![1],
        });
        scenario.workload.keys = 6;
        scenario.workload.requests.reuse_id = Probability::default();
    }
}

/// Clients write more short-lived values to one key than its sibling limit allows, and never read it.
pub(super) fn draw_leases(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let has_carts = matches!(scenario.workload.kind, KindSpec::Cart { .. });
    if scenario.expiry.is_none() || !has_carts || stream.below(15) != 0 {
        return;
    }

    let workload = &mut scenario.workload;
    workload.kind = KindSpec::Cart {
        remove: tenths(0),
        blind: tenths(10),
    };
    workload.keys = workload.buckets;
    workload.arrivals = ArrivalSpec::Open { rate: 25.0 };
    workload.delete = tenths(0);

    scenario.expiry = Some(ExpirySpec {
        bucket_ttl: 1,
        write_ttls: Vec::new(),
    });
    scenario.cluster.siblings_bytes_max = Some(1 << 20);
    scenario.duration = scenario.duration.max(Span::from_ms(14_000));
    if scenario.nemesis.is_some() {
        keep_harmless_faults(scenario);
    }
}

/// Makes one clock wrong, from the start or from a random time, and sometimes corrects it later.
fn draw_wrong_clock(stream: &mut Stream, scenario: &mut ScenarioFile) {
    const DAY_MS: i64 = 86_400_000;

    let node = stream.between(1, scenario.cluster.nodes.into()) as u32;
    let by_ms = pick(stream, &[DAY_MS, -DAY_MS]);
    let last_ms = scenario.duration.ns() / 1_000_000 - 1;
    let from_ms = if stream.below(3) == 0 {
        0
    } else {
        stream.between(0, last_ms)
    };
    scenario.fault.push(Fault::on(
        Span::from_ms(from_ms),
        node,
        FaultKind::ClockJump { by_ms },
    ));

    if stream.below(2) == 0 {
        let at = Span::from_ms(stream.between(from_ms, last_ms));
        scenario
            .fault
            .push(Fault::on(at, node, FaultKind::ClockJump { by_ms: -by_ms }));
    }
}
