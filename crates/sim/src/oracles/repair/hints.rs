//! The `HintLive` invariant: a hint is delivered in time if its home is up and reachable in both directions.
//!
//! The oracle inspects all disks periodically. A hint is deliverable while both its holder and its home are
//! up, their disks work, and no fault affects the links between them. The oracle reports a hint that stays
//! deliverable for longer than the limit. The timer restarts when the key's state changes.
//!
//! A node that refuses a hint although it has room for it breaks the invariant too.

use std::collections::BTreeMap;

use cartwheel_check::{Skip, ViolationKind};
use cartwheel_core::id::NodeId;
use cartwheel_core::message::{Message, ReplicaMessage};
use cartwheel_core::version::{Digest, Siblings};
use cartwheel_core::{Event, Key, Output};

use crate::oracles::Findings;
use crate::oracles::evidence::limits::has_room_for_hint;
use crate::oracles::facts::{Scene, Subscriber};
use crate::oracles::findings::{found, number};
use crate::scenario::file::ScenarioFile;
use crate::scenario::invariant::Invariant;
use crate::util::index::NodeIndex;
use crate::util::words::seconds;
use crate::world::cluster_snapshot::ClusterSnapshot;

/// The default of `hint_batch_max`.
const PAGE_KEYS_MAX: u64 = 64;
/// A pass may wait one second longer for its replies for each this many bytes of values, in case the link is slow.
const PAGE_BYTES_PER_SECOND: u64 = 256 << 10;

/// How long a deliverable hint may wait.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct DeliveryLimit {
    attempt_ns: u64,
    attempts: u64,
    page_keys: u64,
    page_ns: u64,
    /// One second on the slowest clock.
    second_ns: u64,
    /// The time per record while background work is throttled to its minimum rate, or zero without
    /// throttling.
    record_ns: u64,
    /// Whether a page can be lost or slow without a fault.
    has_poor_links: bool,
}

/// While background work is throttled to its minimum rate, hint delivery shares that rate with anti-entropy
/// and handoff, and a failed delivery uses it again. Each record may therefore take this many times as long.
const BACKGROUND_SHARE: u64 = 4;
/// The number of records that anti-entropy and handoff may process before a delivery pass gets its turn.
const BACKGROUND_QUEUE: u64 = 200;

impl DeliveryLimit {
    /// Derives the limit from the settings of `scenario`.
    ///
    /// One attempt takes at most the sum of: a pass that gets no reply; the pause after it; and, because the
    /// home is then suspected, the pause until it is pinged and the pause until the next pass. An
    /// acknowledged page takes at most as long as a pass waits for replies.
    ///
    /// Without message loss, three attempts can fail: the pass that was already running, one that hits the
    /// tail of the latency distribution, and one that races with a write. With loss (one message in fifty, in
    /// each direction), nine failures in a row are less likely than one in 10^12. The limit also allows for
    /// clock drift.
    pub fn of(scenario: &ScenarioFile) -> Self {
        let cluster = &scenario.cluster;
        let pause = cluster
            .hint_interval
            .max(cluster.probe_interval.unwrap_or_default())
            .ns();
        let wait = cluster.request_timeout.ns();
        let drifted = |ns: u64| ns + ns / 1_000_000 * u64::from(scenario.clock.drift_max_ppm) * 3 / 2;

        let attempts = if scenario.network.loss.value() == 0.0 {
            4
        } else {
            9
        };
        let throttled = cluster.background_latency_target.0.is_some();
        let record_ns = if throttled {
            1_000_000_000 / u64::from(cluster.background_rate_min)
        } else {
            0
        };

        let attempt_ns = drifted(wait + 3 * pause);
        Self {
            attempt_ns,
            attempts,
            page_keys: cluster.hint_batch_max.map_or(PAGE_KEYS_MAX, u64::from),
            page_ns: drifted(wait),
            second_ns: drifted(1_000_000_000),
            record_ns: drifted(record_ns),
            has_poor_links: scenario.network.loss.value() > 0.0 || scenario.network.bandwidth_kib > 0,
        }
    }

    /// Returns the time limit for all hints of a home. The node stores `keys` hints for it, and `all` hints
    /// in total. It may be waiting for the replies to a page whose values had `page_bytes`.
    pub fn ns(self, keys: usize, page_bytes: u64, all: usize) -> u64 {
        self.attempts * self.attempt_ns
            + page_bytes * self.second_ns / PAGE_BYTES_PER_SECOND
            + (keys as u64).div_ceil(self.page_keys.max(1)) * self.page_ns
            + (all as u64 * BACKGROUND_SHARE + BACKGROUND_QUEUE) * self.record_ns
    }
}

#[derive(Debug, Default)]
pub struct HintOracle {
    /// A random run checks no delay: it ends when nothing progresses, and `Converge` reports the hints that stay.
    checks_delays: bool,
    limit: DeliveryLimit,
    pending: BTreeMap<HintId, PendingHint>,
    /// By holder and home. A pass can still be waiting for a page whose keys have shrunk since.
    pages: BTreeMap<(NodeId, NodeId), SentPages>,
}

/// The hinted states that a node has sent to one home since it last had no hint for it. Those of one instant form a page.
#[derive(Debug, Default)]
struct SentPages {
    first_at_ns: Option<u64>,
    last_at_ns: u64,
    last_bytes: u64,
    largest_bytes: u64,
}

impl SentPages {
    fn add(&mut self, at_ns: u64, bytes: u64) {
        self.first_at_ns.get_or_insert(at_ns);
        if at_ns != self.last_at_ns {
            self.last_at_ns = at_ns;
            self.last_bytes = 0;
        }
        self.last_bytes += bytes;
        self.largest_bytes = self.largest_bytes.max(self.last_bytes);
    }

    /// Returns the size of the largest page, if a page may have gone unanswered. Over good links, that takes a fault
    /// since the first one was sent.
    fn delayed_bytes(&self, has_poor_links: bool, deliverable_since: Option<u64>) -> u64 {
        let had_fault = deliverable_since.is_none() || deliverable_since >= self.first_at_ns;
        if has_poor_links || had_fault {
            self.largest_bytes
        } else {
            0
        }
    }
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct HintId {
    pub holder: NodeId,
    pub home: NodeId,
    pub key: Key,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct PendingHint {
    state: Digest,
    since_ns: u64,
    /// The largest limit since `since_ns`. A hint waits for older ones, which may be gone by now.
    limit_ns: u64,
    is_reported: bool,
}

#[derive(Clone, Debug)]
struct FoundHint {
    holder: NodeId,
    home: NodeId,
    key: Key,
    state: Digest,
    /// Since when the hint has been deliverable, or `None` if it is not deliverable now.
    deliverable_since: Option<u64>,
    limit_ns: u64,
}

impl Subscriber for HintOracle {
    fn emitted(
        &mut self,
        Scene {
            snapshot, findings, ..
        }: Scene<'_>,
        node: NodeId,
        output: &Output,
    ) {
        match output {
            Output::Send {
                to,
                message: Message::Replica(ReplicaMessage::Write { key, siblings, .. }),
            } if self.checks_delays => {
                self.on_write_sent(snapshot, node, *to, key, siblings);
            }
            Output::Event(Event::HintRefused { home, key }) => {
                findings.count(Invariant::HintLive, 1);
                if has_room_for_hint(snapshot, node, *home) {
                    let facts = found(ViolationKind::Other, node, snapshot.at_ns).key(key);
                    findings.add(Invariant::HintLive, facts, || {
                        let at = seconds(snapshot.at_ns);
                        format!("{node} refused a hint with {key} for {home} at {at}, although it had room")
                    });
                }
            }
            _ => {}
        }
    }

    fn inspected(
        &mut self,
        Scene {
            snapshot, findings, ..
        }: Scene<'_>,
        _: NodeId,
    ) {
        if self.checks_delays {
            self.inspect(snapshot, findings);
        }
    }
}

impl HintOracle {
    pub fn new(limit: DeliveryLimit) -> Self {
        Self {
            limit,
            ..Self::default()
        }
    }

    pub fn of(scenario: &ScenarioFile) -> Self {
        Self {
            checks_delays: !scenario.standstill,
            ..Self::new(DeliveryLimit::of(scenario))
        }
    }

    pub fn on_write_sent(
        &mut self,
        snapshot: &ClusterSnapshot<'_>,
        from: NodeId,
        to: NodeId,
        key: &Key,
        state: &Siblings,
    ) {
        let hinted = snapshot.disk(from).hint_index.get(&to);
        if hinted.is_some_and(|keys| keys.contains(key)) {
            let pages = self.pages.entry((from, to)).or_default();
            pages.add(snapshot.at_ns, state.value_bytes());
        }
    }

    pub fn inspect(&mut self, snapshot: &ClusterSnapshot<'_>, findings: &mut Findings) {
        self.pages.retain(|(holder, home), _| {
            let keys = snapshot.disk(*holder).hint_index.get(home);
            keys.is_some_and(|keys| !keys.is_empty())
        });

        let mut found = Vec::new();
        for (holder, process) in NodeIndex::all(snapshot.processes.len()).zip(snapshot.processes) {
            for (&home, keys) in &process.disk.hint_index {
                let deliverable_since = deliverable_since(snapshot, holder, NodeIndex::from_id(home));
                let pages = self.pages.get(&(holder.id(), home));
                let page_bytes = pages.map_or(0, |pages| {
                    pages.delayed_bytes(self.limit.has_poor_links, deliverable_since)
                });
                let limit_ns = self.limit.ns(keys.len(), page_bytes, process.disk.hints());
                for key in keys {
                    found.push(FoundHint {
                        holder: holder.id(),
                        home,
                        key: key.clone(),
                        state: process.disk.read(key).digest(),
                        deliverable_since,
                        limit_ns,
                    });
                }
            }
        }

        self.check(snapshot.at_ns, found, findings);
    }

    fn check(&mut self, now_ns: u64, hints: Vec<FoundHint>, findings: &mut Findings) {
        let before = std::mem::take(&mut self.pending);
        for hint in hints {
            let id = HintId {
                holder: hint.holder,
                home: hint.home,
                key: hint.key,
            };
            let mut pending = match before.get(&id) {
                Some(pending) if pending.state == hint.state => *pending,
                _ => PendingHint {
                    state: hint.state,
                    since_ns: now_ns,
                    limit_ns: hint.limit_ns,
                    is_reported: false,
                },
            };
            pending.limit_ns = pending.limit_ns.max(hint.limit_ns);

            if let Some(deliverable_ns) = hint.deliverable_since {
                pending.check(&id, deliverable_ns, now_ns, findings);
            } else {
                findings.skip(Skip::Unreachable);
                pending.since_ns = now_ns;
            }
            self.pending.insert(id, pending);
        }
    }
}

impl PendingHint {
    /// Reports the hint, once, if it is overdue. Nothing has prevented its delivery since `deliverable_ns`.
    fn check(&mut self, id: &HintId, deliverable_ns: u64, now_ns: u64, findings: &mut Findings) {
        findings.count(Invariant::HintLive, 1);
        let since_ns = deliverable_ns.max(self.since_ns);
        if self.is_reported || now_ns <= since_ns + self.limit_ns {
            return;
        }

        self.is_reported = true;
        let HintId { holder, home, key } = id;
        let facts = found(ViolationKind::HintLeft, *holder, now_ns)
            .peer(number(*home))
            .key(key);
        findings.add(Invariant::HintLive, facts, || {
            let [now, since, limit] = [now_ns, since_ns, self.limit_ns].map(seconds);
            format!(
                "{holder} still has a hint with {key} for {home} at {now}, and could have delivered \
                 it since {since}: longer than {limit}"
            )
        });
    }
}

/// Returns since when `holder` has been able to deliver hints to `home`: both nodes are serving, their disks
/// work, and both links are fault-free. Returns `None` if it cannot deliver them now.
fn deliverable_since(snapshot: &ClusterSnapshot<'_>, holder: NodeIndex, home: NodeIndex) -> Option<u64> {
    let mut since_ns = 0;
    for node in [holder, home] {
        let process = snapshot.processes.get(node.position())?;
        if !process.takes_part(snapshot.at_ns) {
            return None;
        }
        since_ns = since_ns.max(process.well_since(snapshot.at_ns)?);
    }

    let outbound_ns = snapshot.network.clear_since(holder, home)?;
    let inbound_ns = snapshot.network.clear_since(home, holder)?;
    Some(since_ns.max(outbound_ns).max(inbound_ns))
}

#[cfg(test)]
mod tests {
    use cartwheel_core::version::Policy;

    use super::*;
    use crate::oracles::test_history::key;

    const LIMIT: DeliveryLimit = DeliveryLimit {
        attempt_ns: 1_000_000_000,
        attempts: 4,
        page_keys: PAGE_KEYS_MAX,
        page_ns: 500_000_000,
        second_ns: 1_000_000_000,
        record_ns: 0,
        has_poor_links: false,
    };

    fn found(state: u128, deliverable_since: Option<u64>) -> Vec<FoundHint> {
        let holder = NodeId(4);
        let home = NodeId(2);
        let key = key();
        vec![FoundHint {
            holder,
            home,
            key,
            state: Digest(state),
            deliverable_since,
            limit_ns: LIMIT.ns(1, 0, 1),
        }]
    }

    /// Runs one inspection per second. `at` returns the hints found at each.
    fn check_for_ten_seconds(at: impl Fn(u64) -> Vec<FoundHint>) -> Vec<String> {
        let mut oracle = HintOracle::new(LIMIT);
        let mut findings = Findings::new(Policy::KeepSiblings);
        (0..10).for_each(|second| oracle.check(second * 1_000_000_000, at(second), &mut findings));
        findings.examples(Invariant::HintLive).to_vec()
    }

    #[test]
    fn an_undelivered_hint_is_reported_once() {
        assert_eq!(
            check_for_ten_seconds(|_| found(1, Some(500_000_000))),
            [
                "n4 still has a hint with b/k for n2 at 6.000 s, and could have delivered it since \
                 0.500 s: longer than 4.500 s"
            ]
        );
    }

    #[test]
    fn unreachable_homes_changed_states_and_delivered_hints_are_not_reported() {
        assert_eq!(check_for_ten_seconds(|_| found(1, None)), [] as [&str; 0]);
        assert_eq!(
            check_for_ten_seconds(|second| found(u128::from(second / 3), Some(0))),
            [] as [&str; 0]
        );
        let delivered = |second| {
            if second == 4 {
                Vec::new()
            } else {
                found(1, Some(0))
            }
        };
        assert_eq!(check_for_ten_seconds(delivered), [] as [&str; 0]);
        let cut_again = |second: u64| found(1, Some(second / 4 * 4_000_000_000));
        assert_eq!(check_for_ten_seconds(cut_again), [] as [&str; 0]);
    }

    #[test]
    fn more_hints_get_more_time() {
        assert_eq!(
            (LIMIT.ns(64, 0, 64), LIMIT.ns(65, 0, 65)),
            (4_500_000_000, 5_000_000_000)
        );
    }

    #[test]
    fn a_large_page_gets_more_time_only_if_it_may_have_gone_unanswered() {
        assert_eq!(LIMIT.ns(1, 1 << 20, 1), 8_500_000_000);

        let mut pages = SentPages::default();
        pages.add(10, 100);
        assert_eq!(pages.delayed_bytes(false, Some(9)), 0);
        assert_eq!(pages.delayed_bytes(false, Some(11)), 100);
        assert_eq!(pages.delayed_bytes(true, Some(9)), 100);
    }

    #[test]
    fn sending_a_page_again_gains_no_time() {
        let mut pages = SentPages::default();
        for at_ns in 1..10 {
            pages.add(at_ns, 100);
            pages.add(at_ns, 20);
        }
        assert_eq!(pages.largest_bytes, 120);
    }
}
