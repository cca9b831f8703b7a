//! The general swarm: a generator that gives each seed its own cluster, network, workload and faults, so that
//! rare combinations get tested too. This is *swarm testing*: random subsets of the faults find more bugs
//! than all faults together.
//!
//! Each module generates one aspect of the scenario. A new generator must use its own random stream
//! (`Streams::of_swarm_subject`, with a number that no other generator has), so that it does not change the
//! numbers of any other, wherever it is called.

mod buckets;
mod cluster;
mod coincidences;
mod connections;
mod damage;
mod expiry;
mod faults;
mod lag;
mod large_values;
mod listings;
mod load;
mod machines;
mod network;
mod old_copies;
mod places;
mod plans;
mod pressure;
mod reaping;
mod resurrections;
mod service;
mod settings;
mod shapes;
mod shared_stream;
mod shipped;
mod situations;
mod small_limits;
mod upheaval;
mod workload;

use crate::scenario::faults::{Fault, FaultKind};
use crate::scenario::file::ScenarioFile;
use crate::scenario::{Probability, TypeSpec};
use crate::streams::{Component, Stream, Streams};

/// The name of every scenario in the general swarm.
pub(crate) const NAME: &str = "swarm";

const DATA_TYPES: [TypeSpec; 3] = [TypeSpec::Counter, TypeSpec::Set, TypeSpec::Map];

/// Returns the scenario for `seed`. It says which guarantees it gives up, so every failing run is a bug.
pub fn scenario(seed: u64) -> ScenarioFile {
    let mut scenario = with_variants(seed, draw(seed, None));
    let streams = Streams::new(seed);
    situations::draw(&mut streams.of_swarm_subject(71), &mut scenario);
    draw_if_valid(shapes::vary, streams.of_swarm_subject(135), &mut scenario);
    draw_if_valid(buckets::draw_type, streams.of_swarm_subject(136), &mut scenario);
    finish(scenario)
}

/// Returns the scenario for `seed` with a workload of counters, sets or maps. It has no single-value buckets,
/// and only its ledger deletes.
pub fn data_types(seed: u64) -> ScenarioFile {
    let mut scenario = with_variants(seed, draw(seed, Some(DATA_TYPES[(seed % 3) as usize])));
    scenario.name = "data-types-swarm".into();
    finish(scenario)
}

/// Returns the scenario for `seed` with sets or maps whose elements are long enough to make the values
/// [large](cartwheel_core::datatype::DataType::is_large).
pub fn large_data_types(seed: u64) -> ScenarioFile {
    let mut scenario = draw(seed, Some(DATA_TYPES[1 + (seed % 2) as usize]));
    large_values::draw(&mut Streams::new(seed).of_swarm_subject(14), &mut scenario);
    connections::draw(&mut Streams::new(seed).of_swarm_subject(23), &mut scenario);
    old_copies::wait_for_growth(&mut scenario);
    scenario.name = "large-data-types-swarm".into();
    finish(scenario)
}

/// Generates a scenario, with `data_type` as its workload if given.
fn draw(seed: u64, data_type: Option<TypeSpec>) -> ScenarioFile {
    let streams = Streams::new(seed);
    let mut scenario = shared_stream::draw(streams, data_type);

    // The order matters: a generator may depend on what earlier ones chose, or replace it.
    expiry::draw(&mut streams.stream(Component::Expiry), &mut scenario);
    expiry::draw_renewals(&mut streams.of_swarm_subject(3), &mut scenario);
    expiry::draw_leases(&mut streams.of_swarm_subject(4), &mut scenario);
    resurrections::draw_retention(&mut streams.of_swarm_subject(5), &mut scenario);
    plans::draw_operator_habits(&mut streams.of_swarm_subject(6), &mut scenario);
    service::draw_read_rule(&mut streams.of_swarm_subject(1), &mut scenario);

    service::draw(&mut streams.of_swarm_subject(2), &mut scenario);
    upheaval::draw(&mut streams.of_swarm_subject(12), &mut scenario);
    plans::draw_interrupted_leave(&mut streams.of_swarm_subject(50), &mut scenario);
    plans::draw_sole_founder(&mut streams.of_swarm_subject(8), &mut scenario);
    old_copies::draw_outgrown_copy(&mut streams.of_swarm_subject(40), &mut scenario);

    workload::draw_conditions(&mut streams.of_swarm_subject(7), &mut scenario);
    workload::draw_ledger(&mut streams.of_swarm_subject(9), &mut scenario);
    old_copies::draw_extra_faults(&mut streams.of_swarm_subject(10), &mut scenario);
    cluster::draw_long_timeouts(&mut streams.of_swarm_subject(11), &mut scenario);
    load::draw(&mut streams.of_swarm_subject(13), &mut scenario);
    reaping::draw_limits(&mut streams.of_swarm_subject(16), &mut scenario);
    reaping::draw_many_deletes(&mut streams.of_swarm_subject(17), &mut scenario);
    small_limits::draw_limits(&mut streams.of_swarm_subject(20), &mut scenario);
    damage::draw_journals(&mut streams.of_swarm_subject(24), &mut scenario);
    old_copies::draw_past(&mut streams.of_swarm_subject(26), &mut scenario);
    coincidences::draw(&mut streams.of_swarm_subject(25), &mut scenario);

    scenario
}

/// Sometimes gives `scenario` a hot key, large values, the link layer of real nodes, or their settings.
/// Then varies what does not depend on those.
fn with_variants(seed: u64, mut scenario: ScenarioFile) -> ScenarioFile {
    let streams = Streams::new(seed);
    draw_if_valid(
        small_limits::draw_hot_key,
        streams.of_swarm_subject(21),
        &mut scenario,
    );
    draw_if_valid(
        small_limits::draw_large_values,
        streams.of_swarm_subject(22),
        &mut scenario,
    );
    connections::draw(&mut streams.of_swarm_subject(23), &mut scenario);
    shipped::draw(&mut streams.of_swarm_subject(27), &mut scenario);

    machines::draw_access_times(&mut streams.of_swarm_subject(28), &mut scenario);
    network::draw_client_distance(&mut streams.of_swarm_subject(29), &mut scenario.network);
    resurrections::draw_echoes(&mut streams.of_swarm_subject(32), &mut scenario);
    load::draw_length(&mut streams.of_swarm_subject(30), &mut scenario);
    workload::draw_request_options(&mut streams.of_swarm_subject(31), &mut scenario);
    plans::draw_death_during_change(&mut streams.of_swarm_subject(33), &mut scenario);
    draw_if_valid(machines::draw_ties, streams.of_swarm_subject(39), &mut scenario);
    draw_if_valid(
        connections::share_one_large_set,
        streams.of_swarm_subject(41),
        &mut scenario,
    );
    draw_if_valid(
        pressure::draw_contention,
        streams.of_swarm_subject(35),
        &mut scenario,
    );
    pressure::draw_short_queues(&mut streams.of_swarm_subject(36), &mut scenario);
    old_copies::draw_forgetting(&mut streams.of_swarm_subject(37), &mut scenario);
    draw_if_valid(
        old_copies::draw_old_snapshots,
        streams.of_swarm_subject(133),
        &mut scenario,
    );
    lag::draw(&mut streams.of_swarm_subject(38), &mut scenario);
    draw_if_valid(
        workload::draw_anonymous_requests,
        streams.of_swarm_subject(42),
        &mut scenario,
    );
    workload::draw_decrements(&mut streams.of_swarm_subject(70), &mut scenario);
    pressure::draw_full_disks(&mut streams.of_swarm_subject(61), &mut scenario);
    buckets::draw_administrators(&mut streams.of_swarm_subject(72), &mut scenario);
    settings::draw(&mut streams.of_swarm_subject(134), &mut scenario);
    reaping::avoid_idle_scans(&mut scenario);
    load::drop_changes_after_the_end(&mut scenario);

    old_copies::wait_for_growth(&mut scenario);
    scenario
}

fn finish(mut scenario: ScenarioFile) -> ScenarioFile {
    scenario.declare_concessions();
    scenario.settle_while_progressing();
    scenario
}

/// Applies a generator, unless its result contradicts what earlier ones have chosen.
fn draw_if_valid(draw: fn(&mut Stream, &mut ScenarioFile), mut stream: Stream, scenario: &mut ScenarioFile) {
    let mut drawn = scenario.clone();
    draw(&mut stream, &mut drawn);
    if drawn != *scenario {
        adopt_if_valid(scenario, drawn);
    }
}

fn adopt_if_valid(scenario: &mut ScenarioFile, drawn: ScenarioFile) {
    if drawn.check().is_ok() {
        *scenario = drawn;
    }
}

/// Returns whether the scenario has a nemesis, and lists nothing but settings and wrong clocks.
fn has_only_random_faults(scenario: &ScenarioFile) -> bool {
    scenario.nemesis.is_some() && scenario.fault.iter().all(is_setting)
}

fn is_setting(fault: &Fault) -> bool {
    matches!(
        fault.kind,
        FaultKind::SetProps { .. }
            | FaultKind::SetQuorums { .. }
            | FaultKind::ResetProps { .. }
            | FaultKind::SetType { .. }
            | FaultKind::ClockJump { .. }
    )
}

fn add_within_budget(scenario: &mut ScenarioFile, fault: Fault) {
    scenario.fault.push(fault);
    if !scenario.is_within_budget() || scenario.check().is_err() {
        scenario.fault.pop();
    }
}

/// Picks an entry of `from` uniformly. Repeating a value makes it more likely.
fn pick<T: Copy>(stream: &mut Stream, from: &[T]) -> T {
    from[stream.index(from.len())]
}

fn tenths(count: u64) -> Probability {
    Probability::new(count as f64 / 10.0).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use cartwheel_core::Config;

    use super::*;

    #[test]
    fn a_scenario_may_lose_writes_only_if_it_says_why() {
        let mut conceding = 0;
        for seed in 0..1_000 {
            let scenario = scenario(seed);
            let says_so = ["exceed the budget", "keeps one value"]
                .iter()
                .any(|words| scenario.about.contains(words));
            assert_eq!(scenario.expect.lost_writes_max.is_some(), says_so, "seed {seed}");
            conceding += u32::from(says_so);
        }
        assert!((50..300).contains(&conceding), "{conceding}");
    }

    #[test]
    fn every_setting_of_a_node_is_varied() {
        let config = |seed| {
            let scenario = scenario(seed);
            scenario.node_config(scenario.first_ring().unwrap())
        };
        let configs = Vec::from_iter((0..400).map(config));

        // The simulator sets this one at each start.
        for setting in Config::SETTINGS
            .iter()
            .filter(|setting| setting.name != "is_new_cluster")
        {
            let values = BTreeSet::from_iter(configs.iter().map(setting.get));
            let needed = if setting.is_optional && values.contains(&None) {
                3
            } else {
                2
            };
            assert!(values.len() >= needed, "`{}` is only {values:?}", setting.name);
        }
    }

    #[test]
    fn no_generator_is_always_dropped_as_invalid() {
        let generators: [fn(&mut Stream, &mut ScenarioFile); 6] = [
            small_limits::draw_hot_key,
            small_limits::draw_large_values,
            machines::draw_ties,
            connections::share_one_large_set,
            pressure::draw_contention,
            workload::draw_anonymous_requests,
        ];

        for (index, generator) in generators.into_iter().enumerate() {
            let is_adopted = |seed| {
                let before = draw(seed, None);
                let mut after = before.clone();
                draw_if_valid(generator, Streams::new(seed).of_swarm_subject(0), &mut after);
                after != before
            };
            assert!((0..1_000).any(is_adopted), "generator {index}");
        }
    }
}
