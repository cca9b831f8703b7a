//! The fixed order of the generators that share one random stream. Each continues where the previous one
//! stopped, so adding, removing or reordering a single random choice changes the scenario of every seed.
//! Tests and `ci/sim/digests.txt` identify scenarios by seed.

use super::{
    buckets, cluster, faults, listings, machines, network, old_copies, places, plans, pressure,
    resurrections, shapes, workload,
};
use crate::scenario::expect::ExpectSpec;
use crate::scenario::file::ScenarioFile;
use crate::scenario::{Span, TypeSpec};
use crate::streams::{Component, Stream, Streams};

pub(super) fn draw(streams: Streams, data_type: Option<TypeSpec>) -> ScenarioFile {
    let stream = &mut streams.stream(Component::Swarm);
    let mut scenario = draw_base(stream);
    pressure::draw_default_quorums(&mut streams.of_swarm_subject(34), &mut scenario);
    // This must precede the options, some of which restrict the nemesis to harmless faults.
    faults::draw_weights(
        &mut streams.of_swarm_subject(15),
        &mut scenario,
        faults::FURTHER_WEIGHTS,
    );
    draw_options(stream, &mut scenario, data_type);
    scenario
}

/// Generates a scenario with a cart workload, a nemesis and no listed faults.
fn draw_base(stream: &mut Stream) -> ScenarioFile {
    let cluster = cluster::draw(stream);
    ScenarioFile {
        name: super::NAME.into(),
        about: "The general swarm: options drawn from the seed.".into(),
        duration: Span::from_ms(stream.between(5_000, 7_000)),
        settle: Span::from_ms(60_000),
        standstill: true,
        rest: Span::default(),
        judge_every: Span::default(),
        zone: Vec::new(),
        network: network::draw(stream),
        disk: machines::draw_disk(stream),
        clock: machines::draw_clock(stream),
        workload: workload::draw(stream),
        seed: None,
        visit: Vec::new(),
        app_visit: Vec::new(),
        fault: Vec::new(),
        nemesis: Some(faults::draw(stream)),
        expect: ExpectSpec::default(),
        museum: None,
        listing: None,
        expiry: None,
        flaw: None,
        custom_read_policy: None,
        experiment: toml::Table::new(),
        has_default_settle: false,
        limits_unrepaired_keys: false,
        origin: None,
        cluster,
    }
}

fn draw_options(stream: &mut Stream, scenario: &mut ScenarioFile, data_type: Option<TypeSpec>) {
    cluster::draw_background_throttling(stream, &mut scenario.cluster);
    faults::draw_weights(stream, scenario, &[faults::RESTART, faults::RESTORE_DISK]);
    workload::draw_more_keys(stream, scenario);
    faults::draw_weights(
        stream,
        scenario,
        &[faults::PAUSE, faults::SUSPEND, faults::CRASH_LOOP],
    );
    faults::draw_weights(
        stream,
        scenario,
        &[faults::FLAPPING, faults::ROLLING_RESTART, faults::LYING_SYNC],
    );
    network::draw_bandwidth(stream, scenario);
    machines::draw_clock_use(stream, scenario);
    cluster::draw_early_reaping(stream, &mut scenario.cluster);
    workload::draw_variant(stream, &mut scenario.workload);
    faults::draw_weights(
        stream,
        scenario,
        &[faults::LATE_LINK, faults::READ_ERRORS, faults::WRITE_ERRORS],
    );
    faults::draw_weights(
        stream,
        scenario,
        &[faults::DISK_FULL, faults::SET_PROPS, faults::CORRUPT_RECORD],
    );
    resurrections::draw_among_other_faults(stream, scenario);
    buckets::draw_one_value(stream, scenario);
    cluster::draw_repair_mechanisms(stream, &mut scenario.cluster);
    faults::draw_follow_ups(stream, scenario);
    buckets::draw_replicas(stream, scenario);
    faults::draw_weights(stream, scenario, &[faults::START_COPY, faults::COPY_BESIDE]);
    resurrections::draw_without_other_faults(stream, scenario);
    faults::draw_weights(stream, scenario, &[faults::DAMAGE_DISK, faults::SYNC_ERRORS]);
    cluster::draw_old_ring(stream, scenario);
    cluster::draw_digest_replies(stream, scenario);
    listings::draw(stream, scenario);
    faults::draw_weights(stream, scenario, &[faults::KILL]);
    cluster::draw_background_pauses(stream, scenario);
    faults::draw_weights(stream, scenario, &[faults::POWER_CUT, faults::RESTORE_CLUSTER]);
    faults::draw_rollbacks(stream, scenario);
    faults::draw_weights(stream, scenario, &[faults::DISK_STALL, faults::AFTER]);
    faults::draw_losses_after_healing(stream, scenario);
    machines::draw_store(stream, &mut scenario.disk);
    workload::draw_data_type(stream, scenario, data_type);
    buckets::draw_changes(stream, scenario);
    shapes::draw(stream, scenario);
    cluster::draw_size_limits(stream, scenario);
    workload::draw_unusual_requests(stream, scenario);
    old_copies::make_losable_writes_blind(scenario);
    places::draw(stream, scenario);
    workload::draw_checkpoints(stream, scenario);
    plans::draw(stream, scenario);
}
