//! Draws the general swarm: each seed has its own cluster, network, workload and faults, so that rare combinations are
//! tested too. This is *swarm testing*: random subsets of the faults find more bugs than all faults at once.

mod bucket_replicas;
mod damage;
mod expiry;
mod listings;
mod old_copies;
mod one_value;
mod places;
mod plans;
mod properties;
mod requests;
mod resurrections;
mod shapes;

use cartwheel_core::Quorum;

use crate::scenario::{
    ArrivalSpec, ClockSpec, ClusterSpec, DiskSpec, ExpectSpec, Fault, KindSpec, Latency, Mix, NemesisSpec,
    NetworkSpec, PopularitySpec, Probability, QuorumSpec, RequestMix, Scenario, Span, TargetSpec, TypeSpec,
    WorkloadSpec,
};
use crate::simulator::streams::{Component, Stream, Streams};

const DATA_TYPES: [TypeSpec; 3] = [TypeSpec::Counter, TypeSpec::Set, TypeSpec::Map];

/// Returns the scenario of `seed`. Its faults stay within the budget, so every red verdict is a bug.
///
/// New options are drawn after all older ones, so that these stay the same for each seed.
pub fn scenario(seed: u64) -> Scenario {
    draw(seed, None)
}

/// If `data_type` is given, it is the workload.
fn draw(seed: u64, data_type: Option<TypeSpec>) -> Scenario {
    let mut stream = Streams::new(seed).stream(Component::Swarm);
    let stream = &mut stream;
    let mut scenario = without_faults(stream);
    let nemesis = scenario.nemesis.insert(nemesis(stream));
    draw_background_throttling(stream, &mut scenario.cluster);
    nemesis.restart = pick(stream, &[0, 1, 3]);
    nemesis.restore_disk = pick(stream, &[0, 0, 1, 2]);
    // With many keys, some are used so rarely that nodes reap their tombstones during the run.
    let keys = scenario.workload.keys;
    scenario.workload.keys = pick(stream, &[keys, keys, 40, 150]);
    nemesis.pause = pick(stream, &[0, 0, 1, 2]);
    nemesis.suspend = pick(stream, &[0, 0, 1, 2]);
    nemesis.crash_loop = pick(stream, &[0, 0, 1]);
    nemesis.flapping = pick(stream, &[0, 0, 1]);
    nemesis.rolling_restart = pick(stream, &[0, 0, 0, 1]);
    nemesis.lying_sync = pick(stream, &[0, 0, 1, 2]);
    scenario.network.bandwidth_kib = pick(stream, &[0, 0, 100, 10_000]);
    draw_clock_use(stream, &mut scenario);
    reap_soon(stream, &mut scenario.cluster);
    draw_workload_variant(stream, &mut scenario.workload);
    draw_disk_and_link_faults(stream, scenario.nemesis.get_or_insert_default());
    favour_resurrections(stream, &mut scenario);
    one_value::draw(stream, &mut scenario);
    switch_off(stream.below(24), &mut scenario.cluster);
    scenario.nemesis.get_or_insert_default().follow_up = tenths(pick(stream, &[0, 0, 3, 7]));
    bucket_replicas::draw(stream, &mut scenario);
    let nemesis = scenario.nemesis.get_or_insert_default();
    nemesis.start_copy = pick(stream, &[0, 0, 1, 3]);
    nemesis.copy_beside = pick(stream, &[0, 0, 1, 2]);
    resurrections::draw(stream, &mut scenario);
    let nemesis = scenario.nemesis.get_or_insert_default();
    nemesis.damage_disk = pick(stream, &[0, 0, 1, 3]);
    nemesis.sync_errors = pick(stream, &[0, 0, 1, 2]);
    scenario.cluster.old_ring = stream.below(4) == 0;
    // The values are too small for digests, unless a scenario demands digests of small values.
    let usual = scenario.cluster.digest_reply_bytes_min;
    scenario.cluster.digest_reply_bytes_min = pick(stream, &[usual, usual, usual, usual, 0, 50]);
    listings::draw(stream, &mut scenario);
    scenario.nemesis.get_or_insert_default().kill = pick(stream, &[0, 0, 1, 3]);
    scenario.cluster.background_pause_factor = pick(stream, &[0, 0, 3]);
    draw_stops_and_stalls(stream, scenario.nemesis.get_or_insert_default());
    draw_store(stream, &mut scenario.disk);
    let drawn = Some(pick(stream, &DATA_TYPES)).filter(|_| stream.below(8) == 0);
    if let Some(of) = data_type.or(drawn) {
        use_data_types(&mut scenario, of);
    }
    properties::draw(stream, &mut scenario);
    shapes::draw(stream, &mut scenario);
    draw_size_limits(stream, &mut scenario);
    requests::draw(stream, &mut scenario);
    places::draw(stream, &mut scenario);
    scenario.judge_every = Span::from_ms(pick(stream, &[10_000, 10_000, 10_000, 1_000]));
    plans::draw(stream, &mut scenario);
    expiry::draw(&mut Streams::new(seed).stream(Component::Expiry), &mut scenario);
    scenario
}

fn without_faults(stream: &mut Stream) -> Scenario {
    let cluster = cluster(stream);
    Scenario {
        name: "swarm".into(),
        about: "The general swarm: options drawn from the seed.".into(),
        duration: Span::from_ms(stream.between(5_000, 20_000)),
        settle: settle(&cluster),
        rest: Span::default(),
        judge_every: Span::default(),
        zone: Vec::new(),
        network: network(stream),
        disk: DiskSpec {
            sync: Latency::LogNormal { median: Span::from_us(stream.between(100, 20_000)), sigma: 0.7 },
            ..DiskSpec::default()
        },
        clock: ClockSpec {
            offset_max: Span::from_ms(pick(stream, &[0, 10, 10_000])),
            drift_max_ppm: pick(stream, &[0, 200, 100_000]),
            tick: Span::default(),
        },
        workload: workload(stream),
        seed: None,
        visit: Vec::new(),
        app_visit: Vec::new(),
        fault: Vec::new(),
        nemesis: None,
        expect: ExpectSpec::default(),
        museum: None,
        listing: None,
        expiry: None,
        flaw: None,
        custom_read_policy: None,
        cluster,
    }
}

fn draw_stops_and_stalls(stream: &mut Stream, nemesis: &mut NemesisSpec) {
    nemesis.power_cut = pick(stream, &[0, 0, 0, 1, 2]);
    nemesis.restore_cluster = pick(stream, &[0, 0, 0, 0, 1]);
    nemesis.copy_stopped = pick(stream, &[0, 0, 0, 0, 2]);
    nemesis.roll_back = 2 * nemesis.copy_stopped;
    nemesis.disk_stall = pick(stream, &[0, 0, 1, 3]);
    nemesis.after = pick(stream, &[0, 0, 3, 12]);
    nemesis.losses_after_healing = stream.below(2) == 0;
}

/// Sometimes makes batches of the journal span several pages, and pages of scans and listings end early.
fn draw_store(stream: &mut Stream, disk: &mut DiskSpec) {
    let update_bytes = pick(stream, &[1_500, 5_000]);
    if stream.below(10) == 0 {
        disk.update_bytes = update_bytes;
    }
    disk.page_bytes_max = pick(stream, &[disk.page_bytes_max, disk.page_bytes_max, 1, 100]);
    disk.scanned_entries_max = pick(stream, &[disk.scanned_entries_max, 2, 7, 30]);
}

/// In one seed of ten, nodes refuse writes that would let a key grow beyond a few hundred bytes. The store of data types then
/// has little more room than the merged states of all coordinators need. Plain values have no limit of their own.
fn draw_size_limits(stream: &mut Stream, scenario: &mut Scenario) {
    /// Pasts, clocks and the ids of requests do not count towards the limits of the nodes.
    const UNCOUNTED_BYTES: u32 = 16 << 10;
    let (bytes_max, cluster) = (pick(stream, &[150_u32, 600, 1_500]), &mut scenario.cluster);
    if stream.below(10) != 0 {
        return;
    }
    if let KindSpec::DataTypes { .. } = scenario.workload.kind {
        cluster.data_type_bytes_max = Some(bytes_max.into());
        scenario.disk.record_bytes_max = (cluster.nodes + cluster.spares + 1) * bytes_max + UNCOUNTED_BYTES;
    } else {
        cluster.siblings_bytes_max = Some(bytes_max.into());
    }
}

fn draw_disk_and_link_faults(stream: &mut Stream, nemesis: &mut NemesisSpec) {
    nemesis.late_link = pick(stream, &[0, 1, 3]);
    nemesis.read_errors = pick(stream, &[0, 0, 1, 2]);
    nemesis.write_errors = pick(stream, &[0, 0, 1, 2]);
    nemesis.disk_full = pick(stream, &[0, 0, 1]);
    nemesis.set_props = pick(stream, &[0, 0, 1, 2]);
    nemesis.corrupt_record = pick(stream, &[0, 0, 1, 2]);
}

/// Sometimes switches off one or two repair mechanisms, because a working one can hide the failure of another one.
fn switch_off(drawn: u64, cluster: &mut ClusterSpec) {
    match drawn {
        0 | 1 => (cluster.anti_entropy, cluster.read_repair) = (false, false),
        2 => cluster.anti_entropy = false,
        3 => (cluster.anti_entropy, cluster.hints) = (false, false),
        4 => cluster.hints = false,
        5 => cluster.read_repair = false,
        6 => cluster.reap_after = Span::default(),
        _ => {}
    }
}

/// Returns the scenario of `seed` with a counter, sets or maps as its workload. The scenario has no deletes, and no
/// buckets with a single value.
pub fn data_types(seed: u64) -> Scenario {
    Scenario { name: "data-types-swarm".into(), ..draw(seed, Some(DATA_TYPES[(seed % 3) as usize])) }
}

fn use_data_types(scenario: &mut Scenario, of: TypeSpec) {
    scenario.cluster.last_write_wins = false;
    scenario.expect.lost_writes_max = None;
    // The keys of data types are in buckets of other types, which these faults do not change.
    scenario.fault.retain(|fault| !matches!(fault, Fault::SetBucketProps { .. }));
    scenario.workload = WorkloadSpec {
        kind: KindSpec::DataTypes { of, read: tenths(1), remove: tenths(2) },
        delete: Probability::default(),
        requests: RequestMix { blind_delete: Probability::default(), ..scenario.workload.requests.clone() },
        retries: scenario.workload.retries + 1,
        ..scenario.workload.clone()
    };
    scenario.nemesis.get_or_insert_default().set_props = 0;
}

/// In one seed of five, the function makes it likely that deleted records return: clients delete much, nodes reap
/// tombstones early, disks lose records, and links deliver repairs when no tombstone is left that would show their age.
fn favour_resurrections(stream: &mut Stream, scenario: &mut Scenario) {
    let soon = Span::from_ms(stream.between(20, 300));
    if stream.below(5) != 0 {
        return;
    }
    scenario.cluster.reap_after = soon;
    scenario.cluster.gossip_interval = Span::from_ms(100);
    scenario.workload.delete = Probability::new(0.3).unwrap_or_default();
    let nemesis = scenario.nemesis.get_or_insert_default();
    nemesis.late_link += 5;
    nemesis.wipe_key += 4;
}

/// Sometimes sets a coarse clock, and sometimes last-write-wins. All replicas must then lose the same writes.
fn draw_clock_use(stream: &mut Stream, scenario: &mut Scenario) {
    scenario.clock.tick = Span::from_ms(pick(stream, &[0, 0, 16, 1_000]));
    scenario.cluster.last_write_wins = stream.below(8) == 0;
    scenario.expect.lost_writes_max = scenario.cluster.last_write_wins.then_some(u64::from(u32::MAX));
}

/// Sometimes lets nodes reap tombstones so early that messages with older versions can still be under way.
fn reap_soon(stream: &mut Stream, cluster: &mut ClusterSpec) {
    let soon = Span::from_ms(stream.between(20, 300));
    cluster.reap_after = if stream.below(2) == 0 { soon } else { cluster.reap_after };
}

fn draw_background_throttling(stream: &mut Stream, cluster: &mut ClusterSpec) {
    let target_ms = pick(stream, &[0, 5, 50, 50]);
    cluster.background_latency_target = TargetSpec((target_ms > 0).then(|| Span::from_ms(target_ms)));
    cluster.background_window = Span::from_ms(stream.between(1_000, 10_000));
    cluster.background_rate_min = pick(stream, &[20, 100, 1_000]);
}

/// Returns the time in which the cluster must converge: enough for hint delivery, and for two exchanges between all
/// homes of all partitions. What a home gets in the first round can be new to the next home. An exchange takes several
/// round trips, which can last longer than the interval between two exchanges.
fn settle(cluster: &ClusterSpec) -> Span {
    let pairs = u64::from(cluster.partitions) * u64::from(cluster.n.saturating_sub(1));
    let exchange = cluster.anti_entropy_interval.ns().max(100_000_000);
    Span::from_ns(60_000_000_000 + 2 * pairs * exchange)
}

fn cluster(stream: &mut Stream) -> ClusterSpec {
    let nodes = stream.between(3, 9) as u32;
    let n = stream.between(1, u64::from(nodes.min(5))) as u8;
    let mut quorum = || QuorumSpec(Quorum::Count(stream.between(1, u64::from(n)) as u8));
    ClusterSpec {
        r: quorum(),
        w: quorum(),
        n,
        partitions: 1 << stream.between(3, 7),
        replica_timeout: Span::from_ms(stream.between(20, 200)),
        suspect_after: stream.between(1, 4) as u32,
        spares: pick(stream, &[0, 0, 1, 2, 3]),
        swim_interval: Span::from_ms(stream.between(200, 2_000)),
        gossip_interval: Span::from_ms(stream.between(100, 1_000)),
        reap_after: Span::from_ms(stream.between(1_200, 2_500)),
        hint_bytes_max: pick(stream, &[1, 1_000, 1 << 30, 1 << 30]),
        past_entries_max: pick(stream, &[1, 3, 10, 50]),
        hint_interval: Span::from_ms(stream.between(50, 1_000)),
        anti_entropy_interval: Span::from_ms(stream.between(10, 200)),
        ..ClusterSpec::of(nodes)
    }
}

fn network(stream: &mut Stream) -> NetworkSpec {
    let median = Span::from_us(pick(stream, &[100, 1_000, 10_000]));
    let loss = pick(stream, &[0, 0, 1, 20]) as f64 / 1_000.0;
    let duplication = pick(stream, &[0, 0, 1, 20]) as f64 / 1_000.0;
    let reordering = pick(stream, &[0, 0, 10, 100]) as f64 / 1_000.0;
    let late_by = Span::from_ms(pick(stream, &[5, 50, 500]));
    NetworkSpec {
        reordering: Probability::new(reordering).unwrap_or_default(),
        reordering_delay: Latency::Exponential { min: Span::default(), mean: late_by },
        latency: Latency::LogNormal { median, sigma: pick(stream, &[1, 5, 12]) as f64 / 10.0 },
        loss: Probability::new(loss).unwrap_or_default(),
        duplication: Probability::new(duplication).unwrap_or_default(),
        ..NetworkSpec::default()
    }
}

fn workload(stream: &mut Stream) -> WorkloadSpec {
    let (clients, keys) = (stream.between(1, 8) as u32, stream.between(1, 8) as u32);
    let think = Latency::Exponential { min: Span::default(), mean: Span::from_ms(stream.between(5, 200)) };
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
        buckets: 1,
        retries: stream.below(3) as u32,
        popularity: None,
        requests: RequestMix::default(),
        crash: Probability::default(),
        restart_after: Latency::Exponential { min: Span::default(), mean: Span::from_ms(500) },
    }
}

fn tenths(count: u64) -> Probability {
    Probability::new(count as f64 / 10.0).unwrap_or_default()
}

/// Draws the rest of the workload: its kind, the popularity of keys, arrivals, and crashes of clients.
fn draw_workload_variant(stream: &mut Stream, workload: &mut WorkloadSpec) {
    let read = tenths(stream.below(8));
    let mix = [Mix::A, Mix::B, Mix::C, Mix::D, Mix::E, Mix::F][stream.index(6)];
    let scan_max = stream.between(1, 10) as u32;
    match stream.below(8) {
        0..4 => {}
        4 => workload.kind = KindSpec::Registers { read },
        5 => workload.kind = KindSpec::Counters { read },
        _ => workload.kind = KindSpec::Ycsb { mix, scan_max },
    }
    let theta = pick(stream, &[50, 99, 99, 150]) as f64 / 100.0;
    let hotspot = PopularitySpec::Hotspot { keys: tenths(2), operations: tenths(8) };
    workload.popularity = match stream.below(8) {
        0 => Some(PopularitySpec::Uniform),
        1 => Some(PopularitySpec::Zipfian { theta }),
        2 => Some(PopularitySpec::Latest { theta }),
        3 => Some(hotspot),
        _ => None,
    };
    let rate = stream.between(5, 200) as f64;
    if stream.below(4) == 0 {
        workload.arrivals = ArrivalSpec::Open { rate };
    }
    workload.crash = Probability::new(pick(stream, &[0, 0, 0, 1, 5]) as f64 / 100.0).unwrap_or_default();
    let away_ms = pick(stream, &[5, 100, 1_000, 4_000]);
    workload.restart_after = Latency::Exponential { min: Span::default(), mean: Span::from_ms(away_ms) };
}

fn nemesis(stream: &mut Stream) -> NemesisSpec {
    let mut weight = || if stream.below(2) == 0 { 0 } else { 1 + stream.below(3) as u32 };
    NemesisSpec {
        crash: 1 + weight(),
        partition: weight(),
        one_way: weight(),
        wipe_disk: weight(),
        wipe_key: weight(),
        partial_partition: weight(),
        drop_acks: weight(),
        slow_node: weight(),
        clock_jump: weight(),
        join: weight(),
        leave: weight(),
        replace: weight(),
        every: Span::from_ms(stream.between(200, 3_000)),
        lasts: Span::from_ms(stream.between(100, 4_000)),
        ..NemesisSpec::default()
    }
}

fn pick<T: Copy>(stream: &mut Stream, from: &[T]) -> T {
    from[stream.index(from.len())]
}
