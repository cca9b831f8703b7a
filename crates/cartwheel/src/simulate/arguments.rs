//! Parses the arguments that several commands of the simulator share.

use std::ops::Range;

use cartwheel_core::flaw::Flaw;
use cartwheel_sim::internal::fuzz::Shard;
use cartwheel_sim::internal::{Scenario, swarm};
use cartwheel_sim::scenario::PlantedBug;
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};

#[derive(clap::Args)]
#[group(id = "swarm", multiple = false)]
pub struct SwarmArgs {
    /// Let the clients of the swarm use data types: a counter, a set and a map in turn.
    #[arg(long)]
    data_types: bool,
    /// Let the clients of the swarm use sets and maps that are so large that peers and journals get their differences.
    #[arg(long)]
    large_data_types: bool,
}

impl SwarmArgs {
    pub fn scenario(&self, seed: u64) -> Scenario {
        match self {
            Self { data_types: true, .. } => swarm::data_types(seed),
            Self { large_data_types: true, .. } => swarm::large_data_types(seed),
            _ => swarm::scenario(seed),
        }
    }

    /// Returns the name of the swarm, and the arguments of `cartwheel sim` that choose it.
    pub fn name_and_command(&self) -> (&'static str, &'static str) {
        match self {
            Self { data_types: true, .. } => ("the swarm of data types", "swarm --data-types"),
            Self { large_data_types: true, .. } => {
                ("the swarm of large data types", "swarm --large-data-types")
            }
            _ => ("the swarm", "swarm"),
        }
    }
}

/// `--help` lists the names that this parser accepts.
pub fn flaws() -> impl TypedValueParser<Value = PlantedBug> {
    let shown = PlantedBug::shown().map(|bug| PossibleValue::new(bug.name()));
    let hidden = Flaw::NOT_SHOWN.iter().map(|flaw| PossibleValue::new(flaw.name()).hide(true));
    PossibleValuesParser::new(shown.chain(hidden)).try_map(|name| name.parse().map_err(|_| "no such flaw"))
}

/// Returns the end of a printed command that plants `flaw`, with its leading space.
pub fn flaw_option(flaw: Option<PlantedBug>) -> String {
    flaw.map(|flaw| format!(" --flaw {flaw}")).unwrap_or_default()
}

/// `what` is a command or an option that needs Cartwheel's own core.
pub fn refuse_leader(scenario: &Scenario, what: &str) -> Result<(), String> {
    if scenario.has_leader() {
        Err(format!("{}: cluster.replication: leader; allowed with {what}: leaderless", scenario.name))
    } else {
        Ok(())
    }
}

/// The default is the number of cores.
pub fn threads(requested: Option<u16>) -> usize {
    let cores = || std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    requested.map_or_else(cores, usize::from)
}

pub fn shard(text: &str) -> Result<Shard, String> {
    let shard = text.split_once('/').and_then(|(shard, of)| {
        let shard = shard.parse().ok()?;
        let of = of.parse().ok()?;
        (1..=of).contains(&shard).then_some(Shard { shard, of })
    });
    shard.ok_or_else(|| "allowed: I/N with 1 <= I <= N, such as 3/20".into())
}

/// Parses a range in the form `FROM..TO`, or a number of seeds from 0 on. An empty range is an error.
pub fn seeds(text: &str) -> Result<Range<u64>, String> {
    let (from, to) = text.split_once("..").unwrap_or(("0", text));
    match (from.parse(), to.parse()) {
        (Ok(from), Ok(to)) if from < to => Ok(from..to),
        _ => Err("allowed: FROM..TO with FROM below TO, such as 0..1000, or how many, such as 200".into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_are_a_range_or_a_count_and_not_empty() {
        assert_eq!(seeds("200"), Ok(0..200));
        assert_eq!(seeds("3..5"), Ok(3..5));
        for bad in ["5..3", "5..5", "0", "x", "-1", "a..b", "..", "", "-1..2"] {
            assert!(seeds(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn each_seed_belongs_to_exactly_one_shard() {
        let seeds_of = |text: &str| {
            shard(text).map(|shard| {
                let seeds: Vec<u64> = shard.seeds(10..20).collect();
                assert_eq!(shard.count(&(10..20)), seeds.len() as u64);
                seeds
            })
        };
        assert_eq!(seeds_of("2/3"), Ok(vec![11, 14, 17]));
        let mut all: Vec<u64> =
            ["1/3", "2/3", "3/3"].into_iter().flat_map(|text| seeds_of(text).unwrap()).collect();
        all.sort_unstable();
        assert!(all.into_iter().eq(10..20));
        for bad in ["0/3", "4/3", "1", "1/0", "/", "a/b"] {
            assert!(shard(bad).is_err(), "{bad}");
        }
    }
}
