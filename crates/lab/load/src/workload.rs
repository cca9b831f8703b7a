//! The mix of operations, given as a YCSB workload name or as shares.

use std::fmt;
use std::str::FromStr;

use rand::Rng;
use rand::distr::Distribution;
use rand::distr::weighted::WeightedIndex;
use serde::Serialize;

use crate::keys::Popularity;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    Read,
    /// Overwrites an existing record, using the last context seen.
    Update,
    Insert,
    Scan,
    /// Reads a record, then overwrites it using the context of that read.
    Modify,
}

impl Kind {
    pub const ALL: [Self; 5] = [Self::Read, Self::Update, Self::Insert, Self::Scan, Self::Modify];

    pub fn name(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Update => "update",
            Self::Insert => "insert",
            Self::Scan => "scan",
            Self::Modify => "modify",
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub struct Workload {
    /// The share of each [`Kind`], in the order of [`Kind::ALL`].
    shares: [f64; Kind::ALL.len()],
    weights: WeightedIndex<f64>,
    /// The default key distribution for this workload.
    pub popularity: Popularity,
}

impl Workload {
    pub fn has(&self, kind: Kind) -> bool {
        self.shares[kind as usize] > 0.0
    }

    pub(crate) fn sample(&self, rng: &mut impl Rng) -> Kind {
        Kind::ALL[self.weights.sample(rng)]
    }
}

/// Returns the operations of a YCSB core workload: update heavy, read mostly, read only, read latest, short
/// ranges, or read-modify-write.
fn ycsb_mix(name: &str) -> Option<&'static str> {
    Some(match name {
        "a" => "read=50,update=50",
        "b" => "read=95,update=5",
        "c" => "read=100",
        "d" => "read=95,insert=5",
        "e" => "scan=95,insert=5",
        "f" => "read=50,modify=50",
        _ => return None,
    })
}

impl FromStr for Workload {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let name = text.to_ascii_lowercase();
        let popularity = if name == "d" {
            Popularity::LATEST
        } else {
            Popularity::ZIPFIAN
        };

        let mut shares = [0.0; Kind::ALL.len()];
        for part in ycsb_mix(&name).unwrap_or(&name).split(',') {
            let (kind, share) = part.split_once('=').unwrap_or((part, "1"));
            let Some(kind) = Kind::ALL.into_iter().find(|known| known.name() == kind.trim()) else {
                let kinds = Kind::ALL.map(Kind::name).join(", ");
                return Err(format!(
                    "unknown workload {part:?}: use a to f, or a mix of {kinds} such as read=90,update=10"
                ));
            };
            let share: f64 = share
                .trim()
                .parse()
                .map_err(|_| format!("{share:?} is not a share"))?;
            if shares[kind as usize] != 0.0 {
                return Err(format!("{} occurs twice", kind.name()));
            }
            shares[kind as usize] = share;
        }

        let weights = WeightedIndex::new(shares).map_err(|error| format!("shares {text:?}: {error}"))?;
        Ok(Self {
            shares,
            weights,
            popularity,
        })
    }
}

impl fmt::Display for Workload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all: f64 = self.shares.iter().sum();
        let parts = Kind::ALL
            .into_iter()
            .zip(self.shares)
            .filter(|(_, share)| *share > 0.0);
        let parts: Vec<_> = parts
            .map(|(kind, share)| format!("{:.3} % {}", share / all * 100.0, kind.name()))
            .collect();
        // Print 50.000 as 50.
        write!(f, "{}", parts.join(", ").replace(".000", ""))
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand::rngs::SmallRng;

    use super::*;

    #[test]
    fn ycsb_workloads_are_selected_by_letter() {
        let workloads =
            ["a", "B", "c", "d", "e", "f"].map(|name| Workload::from_str(name).expect("a workload"));
        let words = workloads.each_ref().map(ToString::to_string);
        assert_eq!(words[0], "50 % read, 50 % update");
        assert_eq!(words[1], "95 % read, 5 % update");
        assert_eq!(words[2], "100 % read");
        assert_eq!(words[3], "95 % read, 5 % insert");
        assert_eq!(words[4], "5 % insert, 95 % scan");
        assert_eq!(words[5], "50 % read, 50 % modify");
        assert_eq!(workloads[3].popularity, Popularity::LATEST);
        assert_eq!(workloads[0].popularity, Popularity::ZIPFIAN);
    }

    #[test]
    fn operations_are_sampled_according_to_their_shares() {
        let workload: Workload = "read=3, update=1".parse().expect("a workload");
        let mut rng = SmallRng::seed_from_u64(1);
        let reads = (0..10_000)
            .filter(|_| workload.sample(&mut rng) == Kind::Read)
            .count();
        assert!((7_300..7_700).contains(&reads), "{reads}");
        assert!(workload.has(Kind::Update) && !workload.has(Kind::Insert));
    }

    #[test]
    fn invalid_workloads_are_refused_with_a_reason() {
        for (bad, why) in [
            ("g", "unknown workload \"g\""),
            ("", "unknown workload \"\""),
            ("read=x", "\"x\" is not a share"),
            ("read=-1", "shares"),
            ("read=0", "shares"),
            ("read=nan", "shares"),
            ("read=inf", "shares"),
            ("read=1,read=2", "read occurs twice"),
        ] {
            let error = Workload::from_str(bad).expect_err(bad);
            assert!(error.contains(why), "{bad}: {error}");
        }
    }
}
