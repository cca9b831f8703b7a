//! Sums up the hints of an outage in two lines of the log: one when they begin, and one when they end.

use std::collections::BTreeMap;
use std::time::Duration;

use cartwheel_core::id::NodeId;
use cartwheel_core::time::Instant;

/// An episode ends after this long without hints. A slow home would otherwise start one every second.
const QUIET: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(crate) struct HintLog(BTreeMap<NodeId, Episode>);

struct Episode {
    last_pending: Instant,
    delivered: u64,
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Change {
    Began { keys: u64 },
    Ended { delivered: u64 },
}

impl HintLog {
    pub(super) fn on_delivered(&mut self, home: NodeId) {
        if let Some(episode) = self.0.get_mut(&home) {
            episode.delivered += 1;
        }
    }

    /// Takes a sample of the number of keys that are `pending` for each home.
    pub(super) fn update(&mut self, pending: Vec<(NodeId, u64)>, now: Instant) -> Vec<(NodeId, Change)> {
        let mut changes = Vec::new();
        for (home, keys) in pending {
            let episode = self.0.entry(home).or_insert_with(|| {
                changes.push((home, Change::Began { keys }));
                Episode {
                    last_pending: now,
                    delivered: 0,
                }
            });
            episode.last_pending = now;
        }

        let ended = self
            .0
            .extract_if(.., |_, episode| now.since(episode.last_pending) >= QUIET);
        for (home, Episode { delivered, .. }) in ended {
            changes.push((home, Change::Ended { delivered }));
        }
        changes
    }
}

impl Change {
    pub fn log(&self, home: &str) {
        match self {
            Self::Began { keys } => tracing::info!(home, keys, "storing hints: this member misses writes"),
            Self::Ended { delivered } => tracing::info!(home, delivered, "no hints are left for this member"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hints_that_come_and_go_are_one_episode() {
        let home = NodeId(3);
        let mut log = HintLog::default();
        let mut changes = Vec::new();
        for second in 0..40 {
            let is_pending = second < 30 && second % 2 == 0;
            let pending = if is_pending { vec![(home, 1)] } else { Vec::new() };
            changes.extend(log.update(pending, Instant::default() + Duration::from_secs(second)));
            if is_pending {
                log.on_delivered(home);
            }
        }

        let expected = [Change::Began { keys: 1 }, Change::Ended { delivered: 15 }];
        assert_eq!(changes, expected.map(|change| (home, change)));
    }
}
