//! Which seeds a campaign runs, and for how long. Environment variables override what a test or a command requests, so that
//! CI can change all tests at once.

use std::hash::{BuildHasher, RandomState};
use std::ops::Range;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use crate::shard::{Shard, parse_seeds, parse_shard};

const SEEDS: &str = "CARTWHEEL_SEEDS";
const SECONDS: &str = "CARTWHEEL_SECONDS";
const SHARD: &str = "CARTWHEEL_SHARD";
/// The time at which all tests of a job stop searching, in seconds since 1970.
const DEADLINE: &str = "CARTWHEEL_DEADLINE";
/// An earlier deadline, in 2001, is taken for a duration.
const DEADLINE_MIN: f64 = 1e9;
/// A later one is taken for milliseconds.
const DEADLINE_MAX: f64 = 1e11;

/// The highest seed that a scenario file can hold.
const SEED_MAX: u64 = i64::MAX as u64;
/// Small enough for every JSON reader.
const FRESH_SEED_MAX: u64 = 1_000_000_000_000;

#[derive(Clone, Debug)]
pub struct Request {
    pub seeds: Range<u64>,
    /// Whether a time budget may extend `seeds`, because the user has not chosen them.
    pub has_default_seeds: bool,
    /// Whether to shift `seeds` to a random start.
    pub is_fresh: bool,
    /// The time budget for the search.
    pub seconds: Option<f64>,
    pub shard: Shard,
}

#[derive(Clone, Debug)]
pub struct Plan {
    /// The seeds of all shards combined.
    pub seeds: Range<u64>,
    /// Whether they have a random start.
    pub is_fresh: bool,
    pub shard: Shard,
    /// No new seed is started after this time.
    pub deadline: Option<Instant>,
    /// Whether this repeats a single run, which need not have every visit.
    pub is_replay: bool,
}

impl Plan {
    pub fn only(seed: u64) -> Self {
        Self {
            seeds: seed..seed.saturating_add(1),
            is_fresh: false,
            shard: Shard::WHOLE,
            deadline: None,
            is_replay: true,
        }
    }

    pub fn new(request: &Request) -> Result<Self, String> {
        Self::with_variables(request, |name| std::env::var(name).ok())
    }

    fn with_variables(request: &Request, variable: impl Fn(&str) -> Option<String>) -> Result<Self, String> {
        let variable = |name| {
            variable(name)
                .map(|text| text.trim().to_owned())
                .filter(|text| !text.is_empty())
        };

        let seconds = match variable(SECONDS) {
            Some(text) => Some(parse_seconds(&text)?),
            None => request.seconds,
        };
        let shard = match variable(SHARD) {
            Some(text) => parse_shard(&text)
                .ok_or_else(|| format!("{SHARD}={text:?}; expected I/N with 1 <= I <= N, such as 3/20"))?,
            None => request.shard,
        };

        let (seeds, is_fresh) = choose_seeds(request, seconds, variable(SEEDS).as_deref())?;

        let own = seconds.and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
        let deadline = variable(DEADLINE).map(|text| parse_deadline(&text)).transpose()?;
        let of_job = deadline.map(|deadline| deadline.duration_since(SystemTime::now()).unwrap_or_default());
        let budget = own.into_iter().chain(of_job).min();
        Ok(Self {
            seeds,
            is_fresh,
            shard,
            deadline: budget.and_then(|budget| Instant::now().checked_add(budget)),
            is_replay: false,
        })
    }

    /// Returns this shard's seeds. Shards are interleaved, so each gets its share of the seeds that fit into
    /// a time budget.
    pub fn own_seeds(&self) -> impl Iterator<Item = u64> + Send + use<> {
        self.shard.seeds(self.seeds.clone())
    }

    /// Returns the number of seeds in this shard, or `None` if only the time budget limits them.
    pub fn count(&self) -> Option<u64> {
        (self.seeds.end != SEED_MAX).then(|| self.shard.count(&self.seeds))
    }

    pub fn is_over(&self) -> bool {
        self.deadline.is_some_and(|deadline| Instant::now() >= deadline)
    }
}

/// Returns whether the environment asks for fresh seeds.
pub fn wants_fresh_seeds() -> bool {
    std::env::var(SEEDS).is_ok_and(|text| text.trim() == "fresh")
}

/// Returns how long ago the job's deadline was, or zero.
pub fn time_since_deadline() -> Duration {
    let deadline = std::env::var(DEADLINE)
        .ok()
        .and_then(|text| parse_deadline(text.trim()).ok());
    deadline
        .and_then(|deadline| deadline.elapsed().ok())
        .unwrap_or_default()
}

fn parse_deadline(text: &str) -> Result<SystemTime, String> {
    match text.parse::<f64>() {
        Ok(seconds @ DEADLINE_MIN..DEADLINE_MAX) => Ok(UNIX_EPOCH + Duration::from_secs_f64(seconds)),
        _ => Err(format!(
            "{DEADLINE}={text:?}; expected seconds since 1970, such as $(($(date +%s) + 600))"
        )),
    }
}

fn parse_seconds(text: &str) -> Result<f64, String> {
    match text.parse::<f64>() {
        Ok(seconds) if seconds > 0.0 => Ok(seconds),
        _ => Err(format!(
            "{SECONDS}={text:?}; expected a positive number, such as 60"
        )),
    }
}

/// Returns the seeds, and whether they are fresh. `variable` is the value of `CARTWHEEL_SEEDS`. If neither it nor the
/// request gives a range, a time budget lifts the limit on the number of seeds.
fn choose_seeds(
    request: &Request,
    seconds: Option<f64>,
    variable: Option<&str>,
) -> Result<(Range<u64>, bool), String> {
    let mut seeds = request.seeds.clone();
    if request.has_default_seeds && seconds.is_some() {
        seeds.end = SEED_MAX;
    }
    let mut is_fresh = request.is_fresh;
    match variable {
        Some("fresh") => is_fresh = true,
        Some(text) => {
            let expected = "expected `fresh`, a range such as 100..200, or a count";
            seeds = parse_seeds(text)
                .filter(|seeds| seeds.end <= SEED_MAX)
                .ok_or_else(|| format!("{SEEDS}={text:?}; {expected}"))?;
            is_fresh = false;
        }
        None => {}
    }

    if seeds.is_empty() {
        return Err("nothing was checked: there are no seeds".into());
    }
    if is_fresh {
        let start = RandomState::new().hash_one(0) % FRESH_SEED_MAX;
        seeds = start..start.saturating_add(seeds.end - seeds.start).min(SEED_MAX);
    }
    Ok((seeds, is_fresh))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plan(variables: &[(&str, &str)]) -> Result<Plan, String> {
        let request = Request {
            seeds: 0..10,
            has_default_seeds: true,
            is_fresh: false,
            seconds: None,
            shard: Shard::WHOLE,
        };
        Plan::with_variables(&request, |name| {
            variables
                .iter()
                .find(|(known, _)| *known == name)
                .map(|(_, value)| (*value).into())
        })
    }

    #[test]
    fn the_shards_cover_each_seed_exactly_once() {
        let shards = ["1/3", "2/3", "3/3"].map(|shard| plan(&[(SHARD, shard), (SEEDS, "5..12")]).unwrap());
        let mut seeds: Vec<u64> = shards.iter().flat_map(Plan::own_seeds).collect();
        seeds.sort_unstable();
        assert_eq!(seeds, Vec::from_iter(5..12));
        assert_eq!(shards.map(|shard| shard.count()), [Some(3), Some(2), Some(2)]);
    }

    #[test]
    fn a_budget_lifts_only_the_default_number_of_seeds() {
        assert_eq!(plan(&[(SECONDS, "1.5")]).unwrap().count(), None);
        assert_eq!(plan(&[(SECONDS, "1.5"), (SEEDS, "7")]).unwrap().count(), Some(7));
    }

    #[test]
    fn the_earlier_of_the_budget_and_the_deadline_ends_the_search() {
        assert!(
            plan(&[(SECONDS, "600"), (DEADLINE, "1000000000")])
                .unwrap()
                .is_over()
        );

        let far = plan(&[(DEADLINE, "99000000000")]).unwrap();
        assert!(!far.is_over());
        assert_eq!(far.count(), Some(10));
    }

    #[test]
    fn fresh_seeds_differ_each_time() {
        let [one, other] = [(); 2].map(|()| plan(&[(SEEDS, "fresh")]).unwrap());
        assert_ne!(one.seeds, other.seeds);
        assert_eq!(one.count(), Some(10));
    }

    #[test]
    fn an_invalid_variable_is_reported() {
        for (name, value) in [
            (SHARD, "0/2"),
            (SHARD, "3/2"),
            (SECONDS, "1m"),
            (SECONDS, "nan"),
            (SEEDS, "5..5"),
            (DEADLINE, "600"),
            (DEADLINE, "1800000000000"),
        ] {
            assert!(plan(&[(name, value)]).unwrap_err().starts_with(name));
        }
    }
}
