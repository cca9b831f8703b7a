//! Decides when a node on an empty disk may found a cluster.
//!
//! The disk may replace a lost one. Several founders ask each other. A lone founder has nobody to ask, but if its cluster has grown,
//! the other members keep calling it. So it listens first.

use core::time::Duration;

use super::Gossip;
use crate::NodeConfig;
use crate::cx::{Cx, Env};
use crate::id::NodeId;
use crate::internal::Message;
use crate::membership::Cluster;

impl Gossip {
    pub(super) fn may_found(&self, cx: &Cx) -> bool {
        may_found(&cx.env.config, &cx.env.cluster, cx.time().since(self.quiet_since))
    }

    /// New nodes send only gossip until they are known. An unknown node that sends anything else takes this one for a member. A lone
    /// founder then asks it for its state, and founds nothing while such calls go on.
    pub fn note_caller(&mut self, cx: &Cx, from: NodeId, message: &Message) {
        if !self.is_ready()
            && is_lone_founder(cx.env)
            && !matches!(message, Message::Membership(_))
            && !cx.env.cluster.members.contains_key(&from)
        {
            self.quiet_since = cx.time();
            self.peers_to_greet.insert(from);
        }
    }
}

/// Checks whether this node has started without a state of the cluster, and lists only itself.
pub(super) fn is_lone_founder(env: &Env) -> bool {
    env.boot.cluster.is_none() && env.config.founders == [env.config.node]
}

/// More than half of the founders must have announced themselves. `quiet` is the time in which no former peer has called.
fn may_found(config: &NodeConfig, cluster: &Cluster, quiet: Duration) -> bool {
    let founders = &config.founders;
    let is_known = |node: &&NodeId| cluster.members.get(node).is_some_and(|member| !member.boots.is_empty());
    founders.contains(&config.node)
        && 2 * founders.iter().filter(is_known).count() > founders.len()
        && (founders.len() > 1 || quiet >= config.founding_wait)
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;
    use crate::Config;
    use crate::id::StoreId;
    use crate::membership::LastBoot;
    use crate::ring::Ring;

    /// The first of `heard` decides, among the founders `0..founders`.
    fn founds(founders: u64, heard: &[u64], wait_s: u8, quiet_s: u8) -> bool {
        let Some(me) = heard.first() else { return false };
        let founders: Vec<NodeId> = (0..founders).map(NodeId).collect();
        let ring = Ring::new(&founders, 8, 1).unwrap();
        let mut cluster = Cluster::founded(&founders, ring.clone(), 1, &[].into());
        for node in heard {
            cluster.members.update(NodeId(*node), |it| _ = it.boots.insert(StoreId(1), LastBoot::new(1, 1)));
        }
        let mut config = NodeConfig::from(Config::new(NodeId(*me), ring));
        config.founding_wait = Duration::from_secs(wait_s.into());
        may_found(&config, &cluster, Duration::from_secs(quiet_s.into()))
    }

    cartwheel_laws::laws! {
        fn two_groups_without_contact_never_both_found(founders: u64, sides: u8) -> bool {
            let (left, right): (Vec<u64>, Vec<u64>) = (0..8).partition(|node| (sides >> node) & 1 == 0);
            [left, right].iter().any(|group| !founds(founders % 8 + 1, group, 0, 0))
        }

        fn only_a_lone_founder_waits(wait_s: u8, quiet_s: u8) -> bool {
            founds(1, &[0], wait_s, quiet_s) == (quiet_s >= wait_s) && founds(3, &[0, 1], wait_s, quiet_s)
        }
    }
}
