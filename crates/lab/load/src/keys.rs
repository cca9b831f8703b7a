//! Key distributions: which record each request targets.

use std::fmt;
use std::str::FromStr;

use rand::{Rng, RngExt};
use rand_distr::{Distribution, Zipf};

/// The default exponent, as in YCSB.
const EXPONENT: f64 = 0.99;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Popularity {
    Uniform,
    /// A few records are very popular: the frequency of the kth most popular record is proportional to 1 /
    /// k^exponent.
    Zipfian(f64),
    /// Like `Zipfian`, with the newest records the most popular.
    Latest(f64),
    Sequential,
}

impl Popularity {
    pub(crate) const ZIPFIAN: Self = Self::Zipfian(EXPONENT);
    pub(crate) const LATEST: Self = Self::Latest(EXPONENT);
}

impl FromStr for Popularity {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let (name, given) = match text.split_once(':') {
            Some((name, digits)) => match digits.parse::<f64>() {
                Ok(exponent) if (0.0..=100.0).contains(&exponent) => (name, Some(exponent)),
                _ => return Err(format!("{text:?}: the exponent must be from 0 to 100")),
            },
            None => (text, None),
        };

        let exponent = given.unwrap_or(EXPONENT);
        match name {
            "zipfian" => Ok(Self::Zipfian(exponent)),
            "latest" => Ok(Self::Latest(exponent)),
            "uniform" if given.is_none() => Ok(Self::Uniform),
            "sequential" if given.is_none() => Ok(Self::Sequential),
            _ => Err(format!(
                "{text:?} is not one of uniform, zipfian, latest, sequential, zipfian:EXPONENT, \
                 latest:EXPONENT"
            )),
        }
    }
}

impl fmt::Display for Popularity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Uniform => write!(f, "uniform"),
            Self::Zipfian(exponent) => write!(f, "zipfian:{exponent}"),
            Self::Latest(exponent) => write!(f, "latest:{exponent}"),
            Self::Sequential => write!(f, "sequential"),
        }
    }
}

/// Chooses records for one of several threads. Records are numbered from 0.
#[derive(Debug)]
pub(crate) struct Chooser {
    popularity: Popularity,
    /// This thread's next record for `Sequential`.
    next: u64,
    threads: u64,
    /// The cached distribution, and the record count it was built for.
    zipf: Option<(u64, Zipf<f64>)>,
}

impl Chooser {
    pub fn new(popularity: Popularity, thread: usize, threads: usize) -> Self {
        Self {
            popularity,
            next: thread as u64,
            threads: threads as u64,
            zipf: None,
        }
    }

    pub fn choose(&mut self, count: u64, rng: &mut impl Rng) -> u64 {
        match self.popularity {
            Popularity::Uniform => rng.random_range(0..count),
            Popularity::Zipfian(exponent) => self.rank(count, exponent, rng),
            Popularity::Latest(exponent) => count - 1 - self.rank(count, exponent, rng),
            Popularity::Sequential => {
                let chosen = self.next % count;
                self.next += self.threads;
                chosen
            }
        }
    }

    /// Samples a popularity rank. Rank 0 is the most popular.
    fn rank(&mut self, count: u64, exponent: f64, rng: &mut impl Rng) -> u64 {
        let zipf = match self.zipf {
            Some((of, zipf)) if of == count => zipf,
            _ => Zipf::new(count as f64, exponent)
                .expect("there is a record, and the exponent is not negative"),
        };
        self.zipf = Some((count, zipf));
        (zipf.sample(rng) as u64).clamp(1, count) - 1
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand::rngs::SmallRng;

    use super::*;

    /// Returns how often each of `count` records is chosen in 100,000 choices.
    fn count_choices(popularity: Popularity, count: u64) -> Vec<u32> {
        let mut chooser = Chooser::new(popularity, 0, 1);
        let mut rng = SmallRng::seed_from_u64(1);
        let mut times = vec![0; count as usize];
        for _ in 0..100_000 {
            times[chooser.choose(count, &mut rng) as usize] += 1;
        }
        times
    }

    #[test]
    fn uniform_choices_are_equally_frequent() {
        assert!(
            count_choices(Popularity::Uniform, 100)
                .iter()
                .all(|times| (850..1_150).contains(times))
        );
    }

    #[test]
    fn zipfian_popularity_follows_the_rank() {
        let times = count_choices(Popularity::ZIPFIAN, 1_000);
        let all: f64 = (1..=1_000).map(|rank| f64::from(rank).powf(-EXPONENT)).sum();
        for rank in [1, 2, 3, 10, 30] {
            let expected = 100_000.0 * f64::from(rank).powf(-EXPONENT) / all;
            let actual = f64::from(times[rank as usize - 1]);
            assert!(
                (actual / expected - 1.0).abs() < 0.15,
                "rank {rank}: {actual} instead of {expected}"
            );
        }
    }

    #[test]
    fn the_latest_records_stay_the_most_popular_after_inserts() {
        let mut times = count_choices(Popularity::ZIPFIAN, 1_000);
        times.reverse();
        assert_eq!(count_choices(Popularity::LATEST, 1_000), times);
        let mut chooser = Chooser::new(Popularity::LATEST, 0, 1);
        let mut rng = SmallRng::seed_from_u64(1);
        for count in [1, 10, 5_000] {
            let newest = (0..1_000)
                .filter(|_| chooser.choose(count, &mut rng) == count - 1)
                .count();
            assert!(newest > 80, "{newest} of {count}");
        }
    }

    #[test]
    fn threads_share_a_sequence() {
        let mut rng = SmallRng::seed_from_u64(1);
        let mut choosers = [0, 1].map(|thread| Chooser::new(Popularity::Sequential, thread, 2));
        let chosen: Vec<_> = (0..7)
            .map(|turn| choosers[turn % 2].choose(5, &mut rng))
            .collect();
        assert_eq!(chosen, [0, 1, 2, 3, 4, 0, 1]);
    }

    #[test]
    fn popularities_are_parsed_as_they_are_displayed() {
        for text in ["uniform", "sequential", "zipfian:0.99", "latest:1.2"] {
            assert_eq!(Popularity::from_str(text).expect(text).to_string(), text);
        }
        assert_eq!("zipfian".parse(), Ok(Popularity::ZIPFIAN));
        for bad in [
            "",
            "zipf",
            "uniform:1",
            "zipfian:",
            "zipfian:-1",
            "latest:nan",
            "zipfian:101",
        ] {
            assert!(Popularity::from_str(bad).is_err(), "{bad}");
        }
    }
}
