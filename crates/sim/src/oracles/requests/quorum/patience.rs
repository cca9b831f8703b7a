//! Checks that a get does not settle for fallbacks while its homes can still reply.
//!
//! Quorums overlap only if they consist of homes. So a get responds without R of them, or a majority if that is
//! fewer, only once the missing ones are down or half of its time is gone. With the default quorums, a get is
//! therefore never stale while all homes answer in time.
//!
//! If the key's bucket has had fewer homes, the get also waits for half of those, but only for one
//! `replica_timeout`.

use cartwheel_core::id::NodeId;

use super::gets::PendingGet;
use crate::oracles::evidence::excuses::Excuses;
use crate::util::index::NodeIndex;
use crate::world::cluster_snapshot::ClusterSnapshot;

/// Describes the problem if `node` responds to `get` now, although it has to wait for a home.
pub(super) fn find_early_response(
    snapshot: &ClusterSnapshot<'_>,
    excuses: &Excuses,
    node: NodeId,
    get: &PendingGet,
) -> Option<String> {
    let ring = snapshot.ring(node)?;
    let homes = snapshot.read_homes(node, &get.key);
    let has_same_homes = ring.version() == get.ring && homes.len() == usize::from(get.needs.n);
    if !has_same_homes {
        return None;
    }

    // The errors of the node's own disk are not recorded. Four fifths of a time allow for a fast clock.
    let waited_ns = snapshot.at_ns - get.at_ns;
    if waited_ns < get.timeout_ns / 2 / 5 * 4 {
        let needed = get.needs.total.min(homes.len() / 2 + 1);
        let may_reply = |home| home != node && !may_seem_down(snapshot, excuses, node, home);
        if let Some(home) = get.awaited_home(homes, needed, may_reply) {
            return Some(format!("it did not wait for its home {home}, which was not down"));
        }
    }

    let former_homes = homes.get(..usize::from(get.fewest_homes?))?;
    let status = snapshot.status(node)?;
    let replica_timeout_ns = snapshot.process(node).config.replica_timeout.as_nanos() as u64;
    if waited_ns >= replica_timeout_ns.min(get.timeout_ns / 2) / 5 * 4 {
        return None;
    }
    let may_reply =
        |home| home != node && !status.suspected().contains(&home) && !status.cluster().is_gone(home);
    let home = get.awaited_home(former_homes, former_homes.len().div_ceil(2), may_reply)?;
    let n_val = former_homes.len();
    Some(format!(
        "it did not wait for {home}, although `n_val` has been {n_val}"
    ))
}

impl PendingGet {
    /// Returns a silent home that `may_reply`, unless `needed` of the `homes` have answered.
    pub(super) fn awaited_home(
        &self,
        homes: &[NodeId],
        needed: usize,
        may_reply: impl Fn(NodeId) -> bool,
    ) -> Option<NodeId> {
        let has_answered = |home: &NodeId| {
            self.answers.iter().any(|(node, _)| node == home)
                || self.digests.iter().any(|(node, _)| node == home)
        };
        if homes.iter().filter(|home| has_answered(home)).count() >= needed {
            return None;
        }

        let has_refused = |home: &NodeId| self.recovering.contains(home) || self.failed.contains(home);
        let mut silent = homes
            .iter()
            .filter(|home| !has_answered(home) && !has_refused(home));
        silent.find(|home| may_reply(**home)).copied()
    }
}

/// Returns whether `home` has left, has no connection from `node`, or has had time to ignore its pings.
pub(super) fn may_seem_down(
    snapshot: &ClusterSnapshot<'_>,
    excuses: &Excuses,
    node: NodeId,
    home: NodeId,
) -> bool {
    let Some(status) = snapshot.status(node) else {
        return true;
    };
    let ends = (NodeIndex::from_id(node), NodeIndex::from_id(home));
    let is_connected = snapshot
        .links
        .is_none_or(|links| links.get(ends).is_some_and(|link| link.connection.is_some()));
    if status.cluster().is_gone(home) || !is_connected {
        return true;
    }

    let ping_ns = snapshot.process(node).config.probe_interval.as_nanos() as u64 / 5 * 4;
    let is_recent = |since_ns| snapshot.at_ns - since_ns < ping_ns;
    status.suspected().contains(&home) && !excuses.suspected_since_ns(ends.0, ends.1).is_some_and(is_recent)
}
