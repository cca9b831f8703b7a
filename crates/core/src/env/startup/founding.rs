//! Decides when a node on an empty disk may bootstrap a cluster.
//!
//! The disk may be the replacement of a lost one, so the node must first hear from everyone who could still
//! have the cluster. It can ask the other founding members, and waits for all of them. It does not know the
//! members that have joined since, but they keep contacting it. So it also listens for a while.

use core::time::Duration;

use super::Startup;
use crate::env::cx::Env;
use crate::io::config::Config;
use crate::io::message::envelope::Message;
use crate::model::id::NodeId;
use crate::model::membership::Cluster;
use crate::model::time::Instant;

impl Startup {
    pub(super) fn may_bootstrap(&self, env: &Env, now: Instant) -> bool {
        // A node that has learned of a lost disk may have its state from a peer whose own is too old.
        let is_state_trusted = !env.cluster.is_lost(env.config.node) || self.is_safe();
        is_state_trusted && may_bootstrap(&env.config, &env.cluster, now.since(self.quiet_since))
    }

    /// Returns whether members that this node does not know have had time to contact it.
    pub(super) fn has_listened(&self, env: &Env, now: Instant) -> bool {
        now.since(self.quiet_since) >= env.config.founding_wait
    }

    /// Postpones the start if `message` shows that an unknown node treats this one as a member. Joining nodes
    /// send nothing but gossip. Returns `true` if `from` must be asked for its cluster state.
    pub fn detect_former_peer(&mut self, env: &Env, now: Instant, from: NodeId, message: &Message) -> bool {
        let is_former_peer = !self.is_serving()
            && (is_empty_founder(env) || self.is_waiting(env))
            && !matches!(message, Message::Membership(_))
            && !self.latest_cluster(env).members.contains_key(&from);
        if is_former_peer {
            self.quiet_since = now;
        }
        is_former_peer
    }
}

/// Returns whether this node has started without a cluster state, and its configuration lists it.
fn is_empty_founder(env: &Env) -> bool {
    env.boot.cluster.is_none() && env.config.founders.contains(&env.config.node)
}

/// `quiet` is how long no former peer has been in contact.
fn may_bootstrap(config: &Config, cluster: &Cluster, quiet: Duration) -> bool {
    let founders = &config.founders;
    if !founders.contains(&config.node) {
        return false;
    }

    let announced = founders
        .iter()
        .filter_map(|node| cluster.members.get(node))
        .filter(|member| !member.boots.is_empty())
        .count();
    if config.is_new_cluster {
        2 * announced > founders.len()
    } else {
        announced == founders.len() && quiet >= config.founding_wait
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;
    use crate::model::id::StoreId;
    use crate::model::membership::LastBoot;
    use crate::model::ring::Ring;

    const WAIT_S: u8 = 5;

    /// Returns whether the first node in `heard` may bootstrap a cluster of the members `0..founders`.
    fn bootstraps(founders: u64, heard: &[u64], quiet_s: u8, is_new_cluster: bool) -> bool {
        let Some(me) = heard.first() else { return false };
        let founders: Vec<NodeId> = (0..founders).map(NodeId).collect();
        let ring = Ring::new(&founders, 8, 1).unwrap();
        let mut cluster = Cluster::founded(&founders, ring.clone(), 1, &[].into());
        for node in heard {
            cluster.members.update(NodeId(*node), |member| {
                member.boots.insert(StoreId(1), LastBoot::new(1, 1));
            });
        }
        let mut config = Config::new(NodeId(*me), ring);
        config.founding_wait = Duration::from_secs(WAIT_S.into());
        config.is_new_cluster = is_new_cluster;
        may_bootstrap(&config, &cluster, Duration::from_secs(quiet_s.into()))
    }

    cartwheel_laws::laws! {
        fn two_groups_without_contact_never_both_bootstrap(founders: u64, sides: u8, is_new: bool) -> bool {
            let (left, right): (Vec<u64>, Vec<u64>) = (0..8).partition(|node| (sides >> node) & 1 == 0);
            [left, right].iter().any(|group| !bootstraps(founders % 8 + 1, group, WAIT_S, is_new))
        }

        fn a_founder_waits_for_all_others_and_for_former_peers(founders: u64, silent: u8, quiet_s: u8) -> bool {
            let founders = founders % 4 + 1;
            let heard: Vec<u64> = (0..founders).filter(|node| (silent >> node) & 1 == 0).collect();
            let quiet_s = quiet_s % (2 * WAIT_S);
            bootstraps(founders, &heard, quiet_s, false) == (heard.len() as u64 == founders && quiet_s >= WAIT_S)
        }
    }

    #[test]
    fn a_majority_bootstraps_a_new_cluster_at_once() {
        assert!(bootstraps(3, &[0, 2], 0, true));
    }
}
