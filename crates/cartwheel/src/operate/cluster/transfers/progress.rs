//! Estimates of how many bytes each node has yet to fetch, and how long that will take.

use std::collections::{BTreeMap, VecDeque};
use std::time::{Duration, Instant};

use cartwheel_node::capacity::{Fit, SpaceReport, estimate};
use indicatif::{HumanBytes, HumanDuration};
use serde::Serialize;

use crate::common::survey::{NodeSurvey, Survey};
use crate::operate::cluster::space::{UNKNOWN, bytes};

/// The window over which rates are averaged.
const WINDOW: Duration = Duration::from_secs(15);

/// Transfer progress. A field is `None` if its value is unknown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Progress {
    pub bytes_fetched: Option<u64>,
    pub bytes_left: Option<u64>,
    pub bytes_per_second: Option<u64>,
    pub seconds_left: Option<u64>,
}

impl Progress {
    pub fn new(space: &SpaceReport, bytes_per_second: Option<u64>) -> Self {
        let partial_bytes = bytes_in_open_partitions(space).unwrap_or(0);
        let is_complete = space.holding.peak <= space.holding.now && !space.recovering;
        let bytes_left = if is_complete {
            Some(0)
        } else {
            space
                .estimate
                .map(|estimate| estimate.growth_bytes - partial_bytes)
        };
        let seconds_left = match (bytes_left, bytes_per_second) {
            (Some(0), _) => Some(0),
            (Some(left), Some(rate @ 1..)) if space.fit() != Fit::TooLarge => Some(left.div_ceil(rate)),
            _ => None,
        };

        let bytes_fetched = if space.recovering {
            space.disk.map(|disk| disk.data_bytes)
        } else {
            space
                .estimate
                .map(|estimate| space.holding.fetched * estimate.partition_bytes + partial_bytes)
        };
        Self {
            bytes_fetched,
            bytes_left,
            bytes_per_second,
            seconds_left,
        }
    }

    /// Returns the combined progress of nodes that fetch concurrently.
    pub fn total(nodes: &[Self]) -> Self {
        let fetching = nodes.iter().filter(|node| node.bytes_left != Some(0));
        let seconds: Option<Vec<u64>> = nodes.iter().map(|node| node.seconds_left).collect();
        Self {
            bytes_fetched: nodes.iter().map(|node| node.bytes_fetched).sum(),
            bytes_left: nodes.iter().map(|node| node.bytes_left).sum(),
            bytes_per_second: fetching.map(|node| node.bytes_per_second).sum(),
            seconds_left: seconds.map(|seconds| seconds.into_iter().max().unwrap_or(0)),
        }
    }

    /// Returns the cells for bytes fetched, bytes left, rate and time left.
    pub fn cells(self) -> [String; 4] {
        let fetched = bytes(self.bytes_fetched);
        let left = bytes(self.bytes_left);
        if self.bytes_left == Some(0) {
            return [fetched, left, "-".to_owned(), "-".to_owned()];
        }

        let rate = match self.bytes_per_second {
            Some(rate) => format!("{}/s", HumanBytes(rate)),
            None => UNKNOWN.to_owned(),
        };
        let time = match self.seconds_left {
            Some(seconds) => HumanDuration(Duration::from_secs(seconds)).to_string(),
            None => UNKNOWN.to_owned(),
        };
        [fetched, left, rate, time]
    }

    pub fn sentence(self) -> Option<String> {
        if self.bytes_left == Some(0) {
            return None;
        }
        let [_, left, rate, time] = self.cells();
        Some(format!("to fetch: {left}, rate: {rate}, time left: {time}"))
    }
}

/// Returns how much a node already has of the partitions that it is fetching. A partition is complete only when
/// every other home has been asked, so their count stands still while one is stopped.
fn bytes_in_open_partitions(space: &SpaceReport) -> Option<u64> {
    let estimate = space.estimate.filter(|_| !space.recovering)?;
    let complete_bytes = space.holding.now * estimate.partition_bytes;
    Some(
        space
            .disk?
            .data_bytes
            .saturating_sub(complete_bytes)
            .min(estimate.growth_bytes),
    )
}

/// Returns the space that the current ring change needs on each node.
pub fn space(survey: &Survey) -> Vec<SpaceReport> {
    let mut reports: Vec<SpaceReport> = survey
        .nodes
        .iter()
        .filter_map(|node| space_of(node, survey))
        .collect();
    estimate(&mut reports);
    reports
}

fn space_of(node: &NodeSurvey, survey: &Survey) -> Option<SpaceReport> {
    let member = survey.member(&node.name)?;
    let mut space = SpaceReport::new(node.name.clone(), member.holding);
    space.recovering = member.recovering;

    let disk = match &node.silent {
        Some(why) => Err(why.clone()),
        None => Ok(node.report.as_ref().and_then(|report| report.disk)),
    };
    space.set_disk(disk);
    Some(space)
}

/// Fetch rates, measured from successive surveys.
#[derive(Default)]
pub struct Rates {
    /// Each node's counts of fetched records, oldest first.
    samples: BTreeMap<String, VecDeque<(Instant, u64)>>,
    /// The average size of a record on disk, across all nodes.
    record_bytes: Option<u64>,
}

impl Rates {
    pub fn note(&mut self, survey: &Survey, now: Instant) {
        let mut bytes = 0;
        let mut records = 0;
        for node in &survey.nodes {
            let report = node.report.as_ref();
            self.note_count(&node.name, report.map(|report| report.records_fetched), now);

            if let Some(disk) = report.and_then(|report| report.disk)
                && let Some(keys) = disk.keys
                && let Some(tombstones) = disk.tombstones
            {
                bytes += disk.data_bytes;
                records += keys + tombstones;
            }
        }
        self.record_bytes = bytes.checked_div(records);
    }

    fn note_count(&mut self, node: &str, count: Option<u64>, now: Instant) {
        let samples = self.samples.entry(node.to_owned()).or_default();
        // Besides old samples, drop those above the current count, which restarts from 0 with the node. An
        // unknown count drops them all, because `None` is less than any `Some`.
        samples.retain(|(at, earlier)| now - *at <= WINDOW && Some(*earlier) <= count);
        if let Some(count) = count {
            samples.push_back((now, count));
        }
    }

    pub fn bytes_per_second(&self, node: &str) -> Option<u64> {
        let samples = self.samples.get(node)?;
        let (began, first) = samples.front()?;
        let (ended, last) = samples.back()?;

        let millis = u64::try_from((*ended - *began).as_millis()).ok()?;
        ((last - first) * self.record_bytes? * 1_000).checked_div(millis)
    }
}

#[cfg(test)]
mod tests {
    use cartwheel_node::capacity::{Estimate, Holding};

    use super::*;

    #[test]
    fn a_rate_needs_two_recent_counts_since_the_last_restart() {
        let mut rates = Rates {
            record_bytes: Some(100),
            ..Rates::default()
        };
        let start = Instant::now();
        let mut rate = |second, count| {
            rates.note_count("n1", count, start + Duration::from_secs(second));
            rates.bytes_per_second("n1")
        };
        assert_eq!([rate(0, Some(50)), rate(2, Some(70))], [None, Some(1_000)]);
        assert_eq!(rate(17, Some(70)), Some(0));
        assert_eq!(
            [rate(18, Some(5)), rate(19, Some(6)), rate(20, None)],
            [None, Some(100), None]
        );
    }

    #[test]
    fn the_slowest_node_decides_the_time_left_and_a_stuck_one_makes_it_unknown() {
        let mut space = SpaceReport::new(
            "n1".into(),
            Holding {
                now: 3,
                fetched: 1,
                fetching: 2,
                peak: 5,
                after: 5,
            },
        );
        space.estimate = Some(Estimate {
            partition_bytes: 500,
            growth_bytes: 1_000,
            peak_bytes: 0,
            after_bytes: 0,
        });
        let [fast, slow, stuck] = [100, 10, 0].map(|rate| Progress::new(&space, Some(rate)));
        assert_eq!(fast.cells(), ["500 B", "1000 B", "100 B/s", "10 seconds"]);
        assert_eq!(Progress::total(&[fast, slow]).seconds_left, Some(100));
        assert_eq!(Progress::total(&[fast, stuck]).seconds_left, None);
    }
}
