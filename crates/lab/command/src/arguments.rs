//! Arguments shared by several simulator commands.

use std::ops::Range;
use std::path::Path;

use anyhow::{Result, bail};
use cartwheel_campaign::{Shard, parse_seeds, parse_shard};
use cartwheel_core::flaw::Flaw;
use cartwheel_sim::scenario::Fork;
use cartwheel_sim::{ScenarioFile, swarm};
use clap::builder::{PossibleValue, PossibleValuesParser, TypedValueParser};

use crate::settings::Settings;

#[derive(clap::Args, Clone, Copy)]
#[group(id = "swarm", multiple = false)]
pub struct SwarmArgs {
    /// Make the swarm's clients use data types: a counter, a set and a map in turn.
    #[arg(long)]
    data_types: bool,
    /// Make the swarm's clients use sets and maps large enough to be replicated and journaled as deltas.
    #[arg(long)]
    large_data_types: bool,
}

impl SwarmArgs {
    fn scenario(self, seed: u64) -> ScenarioFile {
        if self.data_types {
            swarm::data_types(seed)
        } else if self.large_data_types {
            swarm::large_data_types(seed)
        } else {
            swarm::scenario(seed)
        }
    }

    fn name(self) -> &'static str {
        if self.data_types {
            "the swarm of data types"
        } else if self.large_data_types {
            "the swarm of large data types"
        } else {
            "the swarm"
        }
    }

    /// Returns the `cartwheel sim` arguments that select the swarm.
    fn subcommand(self) -> &'static str {
        if self.data_types {
            "swarm --data-types"
        } else if self.large_data_types {
            "swarm --large-data-types"
        } else {
            "swarm"
        }
    }
}

/// Where the scenario of each seed comes from.
pub enum Source<'a> {
    File {
        path: &'a Path,
        scenario: Box<ScenarioFile>,
        settings: &'a Settings,
    },
    Swarm {
        swarm: SwarmArgs,
        fork: Fork,
        settings: &'a Settings,
    },
}

impl<'a> Source<'a> {
    /// Loads the file at `path`, or else selects the swarm.
    pub fn load(path: Option<&'a Path>, swarm: SwarmArgs, settings: &'a Settings) -> Result<Self> {
        Ok(match path {
            Some(path) => Self::File {
                path,
                scenario: Box::new(settings.load(path)?),
                settings,
            },
            None => Self::Swarm {
                swarm,
                fork: settings.fork()?,
                settings,
            },
        })
    }

    /// Returns the scenario, if all seeds have the same.
    pub fn file(&self) -> Option<&ScenarioFile> {
        match self {
            Self::File { scenario, .. } => Some(scenario),
            Self::Swarm { .. } => None,
        }
    }

    pub fn scenario(&self, seed: u64) -> ScenarioFile {
        match self {
            Self::File { scenario, .. } => (**scenario).clone(),
            Self::Swarm { swarm, fork, .. } => fork.apply(swarm.scenario(seed)),
        }
    }

    pub fn name(&self) -> String {
        match self {
            Self::File { path, settings, .. } => format!("{}{}", path.display(), settings.options()),
            Self::Swarm { swarm, settings, .. } => format!("{}{}", swarm.name(), settings.options()),
        }
    }

    /// Returns the `cartwheel sim` arguments that select the scenario.
    pub fn subcommand(&self) -> String {
        match self {
            Self::File { path, settings, .. } => format!("run {}", settings.with_path(path)),
            Self::Swarm { swarm, settings, .. } => format!("{}{}", swarm.subcommand(), settings.options()),
        }
    }
}

/// Returns the parser for `--flaw`. It accepts all planted bugs, but `--help` omits those that only tests
/// use.
pub fn flaws() -> impl TypedValueParser<Value = Flaw> {
    let shown = Flaw::SHOWN.iter().map(|bug| PossibleValue::new(bug.name()));
    let hidden = Flaw::NOT_SHOWN
        .iter()
        .map(|flaw| PossibleValue::new(flaw.name()).hide(true));
    PossibleValuesParser::new(shown.chain(hidden)).try_map(|name| name.parse().map_err(|_| "no such flaw"))
}

/// Returns the `--flaw` option for a printed command, with a leading space, or an empty string.
pub fn flaw_option(flaw: Option<Flaw>) -> String {
    flaw.map(|flaw| format!(" --flaw {flaw}")).unwrap_or_default()
}

/// Rejects a leader-based scenario. `what` is the command or option that requires Cartwheel's own core.
pub fn refuse_leader(scenario: &ScenarioFile, what: &str) -> Result<()> {
    if scenario.has_leader() {
        bail!(
            "{}: cluster.replication: leader; {what} requires leaderless",
            scenario.name
        );
    }
    Ok(())
}

/// Returns the requested number of threads, defaulting to the number of cores.
pub fn threads(requested: Option<u16>) -> usize {
    match requested {
        Some(threads) => usize::from(threads),
        None => std::thread::available_parallelism().map_or(1, std::num::NonZero::get),
    }
}

pub fn shard(text: &str) -> Result<Shard, String> {
    parse_shard(text).ok_or_else(|| "expected I/N with 1 <= I <= N, such as 3/20".into())
}

/// The seeds of a campaign.
#[derive(Clone)]
pub enum Seeds {
    Range(Range<u64>),
    /// Consecutive seeds from a random one.
    Fresh,
}

/// Parses `fresh`, or what [`seeds`] accepts.
pub fn campaign_seeds(text: &str) -> Result<Seeds, String> {
    match text {
        "fresh" => Ok(Seeds::Fresh),
        _ => seeds(text)
            .map(Seeds::Range)
            .map_err(|error| error + ", or `fresh`"),
    }
}

/// Parses `FROM..TO`, or a count of seeds starting at 0. An empty range is an error.
pub fn seeds(text: &str) -> Result<Range<u64>, String> {
    parse_seeds(text).ok_or_else(|| {
        "expected FROM..TO with FROM below TO, such as 0..1000, or a count, such as 200".into()
    })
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
        let mut all: Vec<u64> = ["1/3", "2/3", "3/3"]
            .into_iter()
            .flat_map(|text| seeds_of(text).unwrap())
            .collect();
        all.sort_unstable();
        assert!(all.into_iter().eq(10..20));
        for bad in ["0/3", "4/3", "1", "1/0", "/", "a/b"] {
            assert!(shard(bad).is_err(), "{bad}");
        }
    }
}
