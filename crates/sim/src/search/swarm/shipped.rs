//! Runs with what ships, as in the drills: the settings, limits and links of `cartwheel serve`, and the retry
//! policy of our clients. Unlike a drill, they have many faults.

use super::small_limits::is_light;
use super::{connections, pick};
use crate::scenario::file::ScenarioFile;
use crate::scenario::{ArrivalSpec, ClusterSpec, Defaults, DiskSpec, Latency, Routing, Span};
use crate::streams::Stream;

/// How much longer these runs and their faults last, because real nodes wait longer.
const SLOWDOWN: u64 = 2;

/// Converts half of the scenarios without listed faults, whose timing would depend on the drawn settings.
pub(super) fn draw(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let is_suitable = scenario.fault.is_empty() && is_light(scenario) && scenario.workload.clients <= 8;
    if stream.below(2) != 0 || !is_suitable {
        return;
    }
    let Some(nemesis) = &mut scenario.nemesis else {
        return;
    };

    let slower = |span: Span| Span::from_ns(SLOWDOWN * span.ns());
    nemesis.every = slower(nemesis.every);
    nemesis.lasts = slower(nemesis.lasts);
    scenario.duration = slower(scenario.duration);
    if let Some(listing) = &mut scenario.listing {
        listing.every = slower(listing.every);
    }

    scenario.cluster = ClusterSpec {
        // A real node compares one partition per second, so a large ring idles for minutes after a loss.
        partitions: if stream.below(16) == 0 { 64 } else { 8 },
        spares: scenario.cluster.spares.min(2),
        last_write_wins: scenario.cluster.last_write_wins,
        defaults: Some(Defaults::Real),
        careful_operators: scenario.cluster.careful_operators,
        reuses_names: scenario.cluster.reuses_names,
        ..ClusterSpec::of(pick(stream, &[3, 3, 4, 5]))
    };
    scenario.disk = DiskSpec {
        sync: scenario.disk.sync.clone(),
        ..DiskSpec::default()
    };
    connections::use_streams(&mut scenario.network);

    *scenario = scenario.clone().with_defaults("");

    let mean = Span::from_ms(u64::from(scenario.workload.clients) * stream.between(60, 300));
    scenario.workload.arrivals = ArrivalSpec::Closed {
        think: Latency::Exponential {
            min: Span::default(),
            mean,
        },
    };

    scenario.workload.retries = 3;
    let keys = &mut scenario.workload;
    keys.routing = Some(Routing::Client);
    keys.backoff = None;
    keys.rate_changes = None;
    keys.ledger_every = keys.ledger_every.map(|every| slower(slower(every)));
}
