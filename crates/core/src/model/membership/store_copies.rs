//! Detects that a node runs on a stale copy of its disk, or that another process runs on a copy of it.
//!
//! Disks get copied: a backup is restored next to the running cluster, a snapshot is rolled back, or a
//! machine is cloned. Boot counts alone cannot distinguish a copy from the original, because the copy may
//! have been started more often. So there are four rules:
//!
//! - **Peers remember how much a store contained.** Each acknowledgement carries a [`StoreMark`]. A store
//!   that starts with less than a peer remembers is stale or has lost data, even if it has the highest boot
//!   count ([`StoreMark::lacks`]).
//! - **The cluster remembers its last reaping.** Marks are only kept in memory. But all members save a fence
//!   before tombstones are reaped, so a disk with a lower fence is stale, however often its peers have
//!   restarted.
//! - **Peers stay with the boot that they have accepted.** Each boot generates a random boot ID. Before a
//!   driver accepts a connection, it asks [`PeerAdmission`], which rejects it while another boot of the same
//!   node is still sending messages.
//! - **A store discards its data only if the cluster can do without it.** A node quarantines a stale disk
//!   only if it may contain reaped values, and the other members can replace it. See
//!   [`Verdict`](crate::env::startup::Verdict).

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use crate::model::id::{NodeId, StoreId};
use crate::model::time::Instant;

/// The number of durable commits in a store, at one moment of one boot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct StoreMark {
    pub store: StoreId,
    /// The number of the boot that reported this mark.
    pub boot: u64,
    /// The number of commits. It only decreases if data is lost.
    pub commits: u64,
}

impl StoreMark {
    /// Returns whether a store has lost data since `self` was recorded. `own` is its mark at the start of its
    /// current boot.
    ///
    /// Only a mark from an earlier boot can prove this. A later boot, or another with the same number, ran on
    /// a different copy of the disk.
    pub fn lacks(&self, own: &Self) -> bool {
        self.store == own.store && self.boot < own.boot && self.commits > own.commits
    }
}

/// How much the stores of other nodes contained.
#[derive(Clone, Debug, Default)]
pub(crate) struct StoreMarks(BTreeMap<NodeId, NodeMarks>);

#[derive(Clone, Debug)]
struct NodeMarks {
    last: StoreMark,
    /// Whether the node has started since `last`, without reporting its new boot yet.
    has_restarted: bool,
    /// The highest marks of the node. The marks of one store are from different boots, and each is higher
    /// than the one before.
    highest: Vec<StoreMark>,
}

impl StoreMarks {
    /// The number of marks kept for each node. Older ones are not needed, because all members know the number
    /// of a boot that has written something.
    const KEPT_MAX: usize = 4;

    /// Records a mark of `node`. A lower mark than before comes from a stale disk. An equal one comes from a
    /// boot that has written nothing, and proves less than the mark of the earlier boot. Neither replaces the
    /// earlier mark.
    pub fn note(&mut self, node: NodeId, mark: StoreMark) {
        let known = self.0.entry(node).or_insert(NodeMarks {
            last: mark,
            has_restarted: false,
            highest: Vec::new(),
        });
        known.last = mark;
        known.has_restarted = false;

        let of_store = known
            .highest
            .iter_mut()
            .rfind(|highest| highest.store == mark.store);
        match of_store {
            Some(highest) if mark.commits <= highest.commits => {}
            Some(highest) if mark.boot == highest.boot => *highest = mark,
            _ => {
                known.highest.push(mark);
                let excess = known.highest.len().saturating_sub(Self::KEPT_MAX);
                known.highest.drain(..excess);
            }
        }
    }

    /// Records which boot a known store is in, so that [`of`](Self::of) chooses among all earlier ones.
    pub fn note_boot(&mut self, node: NodeId, mark: StoreMark) {
        if let Some(known) = self.0.get_mut(&node)
            && known.highest.iter().any(|highest| highest.store == mark.store)
        {
            known.last = mark;
            known.has_restarted = false;
        }
    }

    /// Records that `node` has started, so that all its marks are from earlier boots.
    pub fn note_restart(&mut self, node: NodeId) {
        if let Some(known) = self.0.get_mut(&node) {
            known.has_restarted = true;
        }
    }

    /// Forgets what `node` contained before its current boot. It knows that it has lost data, and may
    /// continue with the rest.
    pub fn forget_earlier_boots(&mut self, node: NodeId) {
        if let Some(NodeMarks { last, highest, .. }) = self.0.get_mut(&node) {
            *highest = alloc::vec![*last];
        }
    }

    /// Returns the mark that can prove to `node` that its disk is stale: the highest from before its current
    /// boot, or else the highest of all.
    pub fn of(&self, node: NodeId) -> Option<StoreMark> {
        let NodeMarks {
            last,
            has_restarted,
            highest,
        } = self.0.get(&node)?;
        let of_store = || highest.iter().rev().filter(|mark| mark.store == last.store);
        of_store()
            .find(|mark| *has_restarted || mark.boot < last.boot)
            .or_else(|| of_store().next())
            .copied()
    }
}

/// Identifies one run of a node. The node sends it when it connects to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct BootId {
    pub store: StoreId,
    /// A random number that each boot generates.
    pub nonce: u64,
}

/// Why a peer was rejected: the driver has already accepted another boot of the same node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct BootConflict {
    pub by: BootId,
    /// Whether that boot is certainly still running: it has kept sending messages for longer than the network
    /// could delay those of a process that has exited.
    pub is_proven: bool,
}

/// Decides which boot of each peer a driver accepts, only one at a time. The decisions depend only on what
/// the driver reports, so the simulator and a real node reject the same connections.
#[derive(Clone, Debug, Default)]
pub struct PeerAdmission(BTreeMap<NodeId, AcceptedBoot>);

#[derive(Clone, Copy, Debug)]
struct AcceptedBoot {
    boot: BootId,
    last_heard_at: Instant,
    rival: Option<CompetingBoot>,
}

/// Another boot that tries to connect under the same node ID.
#[derive(Clone, Copy, Debug)]
struct CompetingBoot {
    /// The time of its first attempt. After a long pause, its next attempt counts as the first one again.
    first_attempt_at: Instant,
    /// The time of its first attempt since the accepted boot was last heard from. If that boot then stays
    /// silent for [`PeerAdmission::SILENCE_MAX`], it has exited.
    waiting_since: Instant,
}

impl CompetingBoot {
    fn new(now: Instant) -> Self {
        Self {
            first_attempt_at: now,
            waiting_since: now,
        }
    }
}

impl PeerAdmission {
    /// A boot has exited if it sends nothing for this long after another boot has tried to connect under the
    /// same node ID.
    pub(crate) const SILENCE_MAX: Duration = Duration::from_secs(3);
    /// After a pause of this length between two attempts, the next one counts as the first attempt.
    const PAUSE_MAX: Duration = Duration::from_secs(60);

    /// Decides whether the driver may accept `boot`, which claims to be a boot of `node`.
    ///
    /// After a rejection, the driver should send a [`Ping`](crate::io::message::LivenessMessage) to the
    /// accepted boot. If that one does not answer, a later attempt is admitted.
    pub fn admit(&mut self, now: Instant, node: NodeId, boot: BootId) -> Result<(), BootConflict> {
        let candidate = AcceptedBoot {
            boot,
            last_heard_at: now,
            rival: None,
        };
        let accepted = self.0.entry(node).or_insert(candidate);
        if accepted.boot == boot {
            return Ok(());
        }

        let rival = accepted.rival.get_or_insert(CompetingBoot::new(now));
        let waited = now.since(rival.waiting_since);
        if accepted.last_heard_at > rival.waiting_since {
            // The accepted boot may still be running, so the wait for its silence starts again.
            rival.waiting_since = now;
            if waited >= Self::PAUSE_MAX {
                rival.first_attempt_at = now;
            }
        } else if waited >= Self::SILENCE_MAX {
            *accepted = candidate;
            return Ok(());
        }

        let is_proven = accepted.last_heard_at.since(rival.first_attempt_at) >= Self::SILENCE_MAX;
        Err(BootConflict {
            by: accepted.boot,
            is_proven,
        })
    }

    /// Records that a message from `boot` has arrived.
    pub fn heard(&mut self, now: Instant, node: NodeId, boot: BootId) {
        if let Some(accepted) = self.0.get_mut(&node)
            && accepted.boot == boot
        {
            accepted.last_heard_at = accepted.last_heard_at.max(now);
        }
    }

    /// Call this when the last connection of `boot` has closed.
    pub fn ended(&mut self, node: NodeId, boot: BootId) {
        if self.0.get(&node).is_some_and(|accepted| accepted.boot == boot) {
            self.0.remove(&node);
        }
    }
}

/// Why a node is not ready to serve.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum NotReadyReason {
    /// The node has not heard from enough peers since it started.
    Starting,
    /// Another process runs under the same node ID. `peer` has accepted that one, and rejected this one.
    Occupied { peer: NodeId },
    /// The disk may be older than the retention of tombstones, and these members may know whether it is stale.
    Unconfirmed { awaited: Vec<NodeId> },
    /// The disk is a stale copy, or has lost data. The node quarantines it as soon as these members report that they
    /// have all their data.
    OldCopy { awaited: Vec<NodeId> },
    /// The same, and this member has yet to learn whether its own disk is current.
    AfterPeer { peer: NodeId },
    /// The disk is a stale copy that may have deleted keys, and also the last copy of others.
    LastCopy,
}

impl NotReadyReason {
    /// Returns whether [`AdminOp::ForceStart`](crate::AdminOp::ForceStart) ends this wait.
    pub fn can_be_forced(&self) -> bool {
        match self {
            Self::Starting | Self::Occupied { .. } | Self::AfterPeer { .. } => false,
            Self::OldCopy { awaited } => !awaited.is_empty(),
            Self::Unconfirmed { .. } | Self::LastCopy => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec;

    use super::*;

    const N1: NodeId = NodeId(1);
    const ORIGINAL: BootId = BootId {
        store: StoreId(7),
        nonce: 1,
    };
    const COPY: BootId = BootId {
        store: StoreId(7),
        nonce: 2,
    };

    fn at(ms: u64) -> Instant {
        Instant(ms * 1_000_000)
    }

    fn mark(boot: u64, commits: u64) -> StoreMark {
        StoreMark {
            store: StoreId(7),
            boot,
            commits,
        }
    }

    #[test]
    fn a_store_that_held_more_in_an_earlier_boot_has_lost_data() {
        assert!(mark(3, 100).lacks(&mark(4, 99)));
        assert!(!mark(3, 100).lacks(&mark(4, 100)));
        // These marks come from another copy of the disk, which ran later or is running now.
        assert!(!mark(4, 100).lacks(&mark(4, 99)));
        assert!(!mark(5, 100).lacks(&mark(4, 99)));
        let other = StoreMark {
            store: StoreId(8),
            ..mark(3, 100)
        };
        assert!(!other.lacks(&mark(4, 99)));
    }

    #[test]
    fn a_stale_copy_is_detected_whatever_the_node_has_reported_since() {
        let renewed = StoreMark {
            store: StoreId(8),
            boot: 1,
            commits: 0,
        };
        for since in [
            vec![],
            vec![mark(4, 100)],
            vec![mark(4, 100), mark(5, 100)],
            vec![mark(4, 101)],
            vec![renewed],
        ] {
            let mut marks = StoreMarks::default();
            marks.note(N1, mark(3, 100));
            for mark in &since {
                marks.note(N1, *mark);
                assert!(
                    !marks.of(N1).is_some_and(|known| known.lacks(mark)),
                    "{mark:?} is not a stale copy"
                );
            }
            let stale_copy = mark(4, 50);
            marks.note_boot(N1, stale_copy);
            assert!(
                marks.of(N1).is_some_and(|known| known.lacks(&stale_copy)),
                "after {since:?}"
            );
        }
    }

    #[test]
    fn a_copy_is_rejected_while_the_original_sends_messages() {
        let mut callers = PeerAdmission::default();
        assert_eq!(callers.admit(at(0), N1, ORIGINAL), Ok(()));
        for second in 1..60 {
            let refused = callers
                .admit(at(second * 1_000), N1, COPY)
                .expect_err("the original is still connected");
            assert_eq!(
                refused,
                BootConflict {
                    by: ORIGINAL,
                    is_proven: second > 4
                }
            );
            callers.heard(at(second * 1_000 + 10), N1, ORIGINAL);
            assert_eq!(callers.admit(at(second * 1_000 + 20), N1, ORIGINAL), Ok(()));
        }
    }

    /// After a link was interrupted, messages from a process that has exited can arrive late.
    #[test]
    fn late_messages_of_an_ended_boot_do_not_prove_that_it_runs() {
        let mut callers = PeerAdmission::default();
        assert_eq!(callers.admit(at(0), N1, ORIGINAL), Ok(()));
        for now in (100..2_000).step_by(100) {
            assert_eq!(
                callers.admit(at(now), N1, COPY),
                Err(BootConflict {
                    by: ORIGINAL,
                    is_proven: false
                })
            );
            callers.heard(at(now + 10), N1, ORIGINAL);
        }
        assert!(callers.admit(at(2_000), N1, COPY).is_err());
        assert_eq!(callers.admit(at(5_000), N1, COPY), Ok(()));
    }

    #[test]
    fn a_restarted_node_is_admitted_immediately_or_after_a_silence() {
        let mut callers = PeerAdmission::default();
        assert_eq!(callers.admit(at(0), N1, ORIGINAL), Ok(()));
        callers.ended(N1, ORIGINAL);
        assert_eq!(callers.admit(at(1), N1, COPY), Ok(()));
        // When a machine loses power, its connection stays open.
        callers.heard(at(900), N1, COPY);
        let refused = callers.admit(at(1_000), N1, ORIGINAL);
        assert_eq!(
            refused,
            Err(BootConflict {
                by: COPY,
                is_proven: false
            })
        );
        assert!(callers.admit(at(3_900), N1, ORIGINAL).is_err());
        assert_eq!(callers.admit(at(4_000), N1, ORIGINAL), Ok(()));
        callers.ended(N1, COPY);
        assert!(callers.admit(at(4_001), N1, COPY).is_err());
    }
}
