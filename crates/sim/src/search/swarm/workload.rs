//! Random clients, keys and requests.

use cartwheel_core::Quorum;

use super::faults::ensure_nemesis;
use super::small_limits::is_light;
use super::{DATA_TYPES, pick, tenths};
use crate::scenario::faults::{Fault, FaultKind};
use crate::scenario::file::ScenarioFile;
use crate::scenario::latency::Share;
use crate::scenario::{
    ArrivalSpec, KindSpec, Latency, ListingSpec, Mix, PopularitySpec, Probability, QuorumSpec, RequestMix,
    Span, TypeSpec, TypeStep, WorkloadSpec,
};
use crate::streams::Stream;

pub(super) fn draw(stream: &mut Stream) -> WorkloadSpec {
    let clients = stream.between(1, 8) as u32;
    let keys = stream.between(1, 8) as u32;
    let think = Latency::Exponential {
        min: Span::default(),
        mean: Span::from_ms(u64::from(clients) * stream.between(10, 90)),
    };
    let remove = tenths(pick(stream, &[0, 2, 4]));
    let delete = tenths(pick(stream, &[0, 0, 1, 3]));
    let blind = tenths(pick(stream, &[0, 1, 5]));

    WorkloadSpec {
        kind: KindSpec::Cart { remove, blind },
        clients,
        keys,
        arrivals: ArrivalSpec::Closed { think },
        delete,
        strict: tenths(pick(stream, &[0, 0, 3])),
        primary: tenths(pick(stream, &[0, 0, 3])),
        retries: pick(stream, &[0, 1, 2, 4]),
        ..WorkloadSpec::default()
    }
}

/// Generates the rest of the workload: its kind, key popularity, arrivals and client crashes.
pub(super) fn draw_variant(stream: &mut Stream, workload: &mut WorkloadSpec) {
    let read = tenths(stream.below(8));
    let mix = draw_mix(stream);
    let scan_max = stream.between(1, 10) as u32;
    match stream.below(8) {
        0..4 => {}
        4 => workload.kind = KindSpec::Registers { read },
        5 => workload.kind = KindSpec::Counters { read },
        _ => workload.kind = KindSpec::Ycsb { mix, scan_max },
    }

    let theta = pick(stream, &[50, 99, 99, 150]) as f64 / 100.0;
    let hotspot = PopularitySpec::Hotspot {
        keys: tenths(2),
        operations: tenths(8),
    };
    workload.popularity = match stream.below(8) {
        0 => Some(PopularitySpec::Uniform),
        1 => Some(PopularitySpec::Zipfian { theta }),
        2 => Some(PopularitySpec::Latest { theta }),
        3 => Some(hotspot),
        _ => None,
    };

    let rate = stream.between(5, 45) as f64;
    if stream.below(4) == 0 {
        workload.arrivals = ArrivalSpec::Open { rate };
    }

    workload.crash = Probability::new(pick(stream, &[0, 0, 0, 1, 5]) as f64 / 100.0).unwrap_or_default();
    let away_ms = pick(stream, &[5, 100, 1_000, 4_000]);
    workload.restart_after = Latency::Exponential {
        min: Span::default(),
        mean: Span::from_ms(away_ms),
    };
}

/// Picks one of YCSB's mixes. Most of them hardly write, and so find little.
fn draw_mix(stream: &mut Stream) -> Mix {
    let mixes = [Mix::B, Mix::C, Mix::D, Mix::E];
    match stream.index(6 * mixes.len()) {
        index if index < mixes.len() => mixes[index],
        index if index % 2 == 0 => Mix::A,
        _ => Mix::F,
    }
}

/// Sometimes adds keys. With many, some are used so rarely that nodes reap their tombstones during the run.
pub(super) fn draw_more_keys(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let keys = scenario.workload.keys;
    scenario.workload.keys = pick(stream, &[keys, keys, keys, keys, 16, 16, 30, 60]);
}

/// Switches the workload to a data type: always if one is `wanted`, otherwise for one seed in five.
pub(super) fn draw_data_type(stream: &mut Stream, scenario: &mut ScenarioFile, wanted: Option<TypeSpec>) {
    let drawn = pick(stream, &DATA_TYPES);
    let is_drawn = stream.below(5) == 0;
    let of = match wanted {
        Some(wanted) => wanted,
        None if is_drawn => drawn,
        None => return,
    };

    scenario.cluster.last_write_wins = false;

    // Data type keys are in buckets of other bucket types, which these faults do not change.
    scenario
        .fault
        .retain(|fault| !matches!(fault.kind, FaultKind::SetProps { .. }));

    scenario.workload = WorkloadSpec {
        kind: KindSpec::DataTypes {
            of,
            read: tenths(1),
            remove: tenths(2),
        },
        delete: Probability::default(),
        requests: RequestMix {
            blind_delete: Probability::default(),
            ..scenario.workload.requests.clone()
        },
        retries: scenario.workload.retries + 1,
        ..scenario.workload.clone()
    };
    ensure_nemesis(scenario).set_props = 0;
}

/// Generates custom timeouts, colliding request IDs, wrong or missing contexts, and listings at the end of
/// the run.
pub(super) fn draw_unusual_requests(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let between = |weight, min, max| Share {
        weight,
        latency: Latency::Uniform {
            min: Span::from_ms(min),
            max: Span::from_ms(max),
        },
    };
    // The long timeouts outlast the faults and all background timers.
    let of = vec![
        between(1, 1, 300),
        between(6, 300, 3_000),
        between(pick(stream, &[1, 20]), 3_000, 900_000),
    ];

    let has_plain_values = !matches!(scenario.workload.kind, KindSpec::DataTypes { .. });
    scenario.workload.requests = RequestMix {
        timeout: (stream.below(4) == 0).then_some(Latency::Mixture { of }),
        reuse_id: tenths(pick(stream, &[0, 0, 0, 1, 7])),
        stale_context: tenths(pick(stream, &[0, 0, 0, 1, 3])),
        foreign_context: tenths(pick(stream, &[0, 0, 0, 0, 1])),
        blind_delete: tenths(pick(stream, &[0, 0, 0, 1]) * u64::from(has_plain_values)),
        listed: Vec::new(),
    };

    // With this interval, clients list only at the end, where a checker compares the listings with gets.
    if stream.below(2) == 0 {
        scenario.listing.get_or_insert(ListingSpec {
            every: scenario.duration,
            pr: None,
        });
    }
}

/// Sometimes makes checkpoints frequent. The simulator forgets old writes at a checkpoint, and most swarm
/// runs are shorter than the usual interval.
pub(super) fn draw_checkpoints(stream: &mut Stream, scenario: &mut ScenarioFile) {
    scenario.judge_every = Span::from_ms(pick(stream, &[10_000, 10_000, 10_000, 1_000]));
}

/// For about one seed in three, makes some puts and deletes conditional.
pub(super) fn draw_conditions(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let every = pick(stream, &[2, 5]);
    // The load on disks with queues leaves no room for additional gets.
    scenario.workload.conditional_every =
        (stream.below(3) == 0 && scenario.disk.device.is_none()).then_some(every);
}

/// For two in three of the workloads with counters, subtracts half or most of the amounts.
pub(super) fn draw_decrements(stream: &mut Stream, scenario: &mut ScenarioFile) {
    if let KindSpec::DataTypes {
        of: TypeSpec::Counter | TypeSpec::Map,
        ..
    } = scenario.workload.kind
    {
        scenario.workload.decrements = pick(stream, &[None, Some(5), Some(8)]).map(tenths);
    }
}

/// For one seed in twelve, sends requests without IDs, as Riak's clients do. Such requests cannot be retried.
pub(super) fn draw_anonymous_requests(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let has_plain_values = !matches!(scenario.workload.kind, KindSpec::DataTypes { .. });
    if stream.below(12) != 0 || !has_plain_values || scenario.has_real_defaults() {
        return;
    }

    scenario.workload.request_ids = Some(false);
    scenario.workload.retries = 0;
    scenario.workload.crash = Probability::default();
    scenario.workload.requests.reuse_id = Probability::default();
}

/// For one light scenario in eight, gives all requests an option that overrides the bucket's setting.
pub(super) fn draw_request_options(stream: &mut Stream, scenario: &mut ScenarioFile) {
    if stream.below(8) != 0 || !is_light(scenario) || scenario.nemesis.is_none() {
        return;
    }

    let quorum = Some(QuorumSpec(pick(
        stream,
        &[Quorum::One, Quorum::Majority, Quorum::All],
    )));
    let keys = &mut scenario.workload;
    match stream.below(6) {
        0 => keys.dw = quorum,
        1 => keys.pw = quorum,
        2 => keys.pr = quorum,
        // A listed fault may lower the number of homes.
        3 if scenario.fault.is_empty() => keys.node_confirms = Some(scenario.cluster.n),
        _ => {
            keys.notfound_ok = Some(false);
            keys.basic_quorum = Some(stream.below(2) == 0);
        }
    }
}

/// For one seed in three, adds the ledger to the workload if the scenario allows it. Half of these seeds also
/// create a bucket type named `ledger`, and later change it.
pub(super) fn draw_ledger(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let every = Span::from_ms(pick(stream, &[350, 700]));
    let is_possible = scenario.disk.device.is_none() && scenario.cluster.anti_entropy;
    let has_ledger = stream.below(3) == 0 && is_possible;
    let writers = pick(stream, &[None, Some(2), Some(3)]);
    scenario.workload.ledger_every = has_ledger.then_some(every);
    scenario.workload.ledger_writers = if has_ledger { writers } else { None };

    if has_ledger && stream.below(2) == 0 {
        let at = Span::from_ms(1);
        let steps = [TypeStep::Create, TypeStep::Activate].map(|step| {
            Fault::on(
                at,
                1,
                FaultKind::SetType {
                    name: "ledger".into(),
                    write_once: None,
                    step,
                    node_confirms: None,
                },
            )
        });
        scenario.fault.extend(steps);
        scenario.fault.push(Fault::on(
            Span::from_ns(stream.between(at.ns(), scenario.duration.ns() - 1)),
            stream.between(1, scenario.cluster.nodes.into()) as u32,
            FaultKind::SetType {
                name: "ledger".into(),
                write_once: None,
                step: TypeStep::Update,
                node_confirms: Some(1),
            },
        ));
        scenario.fault.sort_by_key(|fault| fault.at);
    }
}
