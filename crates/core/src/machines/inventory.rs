//! Keeps this node's [inventory](crate::model::membership::inventory) of complete copies.
//!
//! The list belongs to the disk. It is read from the saved cluster state, and overrides whatever peers remember,
//! so a restored backup brings its copies back. Only a fetch from a complete copy, or an operator, adds to it.

use alloc::collections::{BTreeMap, BTreeSet};

use super::anti_entropy::Exchanges;
use super::gossip::Gossip;
use crate::env::cx::{Cx, Env};
use crate::io::config::Boot;
use crate::io::message::{AntiEntropyMessage, MembershipMessage};
use crate::model::encodings::inventory::Author;
use crate::model::id::NodeId;
use crate::model::membership::inventory::Copies;
use crate::model::membership::{Cluster, ClusterDigest};
use crate::model::ring::{Partition, RingEpoch};

#[derive(Debug)]
pub(crate) struct InventoryKeeper {
    copies: Copies,
    /// The inputs of the last update. Most events change neither, and the update is then skipped.
    updated_for: Option<UpdateInputs>,
    /// The revision of the cluster state that listed each partition after its last fetch.
    listed_in: BTreeMap<Partition, u64>,
    /// The peers that know which store this node runs on.
    informed: BTreeSet<NodeId>,
    /// The last anti-entropy question of each peer that is not `informed`. See [`Self::admit`].
    held_questions: BTreeMap<NodeId, AntiEntropyMessage>,
}

#[derive(Debug, PartialEq, Eq)]
struct UpdateInputs {
    cluster: ClusterDigest,
    open_fetches: usize,
}

impl UpdateInputs {
    fn of(cx: &Cx, exchanges: &Exchanges) -> Self {
        Self {
            cluster: cx.env.cluster_digest,
            open_fetches: exchanges.schedule.fetches(),
        }
    }
}

impl InventoryKeeper {
    pub fn new(me: NodeId, boot: &Boot) -> Self {
        Self {
            copies: boot
                .cluster
                .as_ref()
                .map_or(Copies::FirstDisk, |saved| saved.listed_copies(me)),
            updated_for: None,
            listed_in: BTreeMap::new(),
            informed: BTreeSet::new(),
            held_questions: BTreeMap::new(),
        }
    }

    /// Publishes the inventory if it has changed, and fetches the complete copies that this node lacks.
    pub fn follow_up(&mut self, cx: &mut Cx, gossip: &mut Gossip, exchanges: &mut Exchanges) {
        let is_current = self.updated_for == Some(UpdateInputs::of(cx, exchanges));
        if is_current && exchanges.completed.is_empty() {
            return;
        }

        // A disk that may be stale must not change the cluster state.
        let me = cx.me();
        let may_publish = cx.startup.is_serving() || cx.startup.is_checking_new_disk(cx.env);
        if !may_publish || cx.env.cluster.is_gone(me) {
            return;
        }

        self.update(&cx.env.cluster, me, &exchanges.completed);
        self.publish(cx, gossip);
        for partition in exchanges.completed.drain(..) {
            self.listed_in.insert(partition, gossip.revision());
        }
        self.fetch_missing(cx, exchanges);
        self.updated_for = Some(UpdateInputs::of(cx, exchanges));
    }

    /// Returns whether a restart would forget that the copy of `partition` is complete.
    pub fn awaits_save(&self, partition: Partition, gossip: &Gossip) -> bool {
        self.listed_in
            .get(&partition)
            .is_some_and(|revision| *revision > gossip.saved_revision())
    }

    fn update(&mut self, cluster: &Cluster, me: NodeId, fetched: &[Partition]) {
        if self.copies == Copies::FirstDisk {
            // Founding members on replaced disks can take themselves for a new cluster until they meet
            // the rest. So wait until the cluster state shows which is the case: a node that has had another
            // store has no complete copies, while a real first disk has all that the ring gives it.
            if cluster.store_count(me) > 1 {
                self.copies = Copies::Of(BTreeSet::new());
            } else if cluster.id().is_some() || cluster.ring.epoch() > RingEpoch::FIRST {
                self.copies = Copies::Of(cluster.presumed_copies(me));
            }
        }

        if let Copies::Of(partitions) = &mut self.copies {
            partitions.extend(fetched);
            partitions.extend(cluster.accepted_copies(me));
            partitions.retain(|partition| cluster.ring.is_home_of(me, *partition, cluster.homes_per_key()));
        }
    }

    fn publish(&self, cx: &mut Cx, gossip: &mut Gossip) {
        let me = cx.me();
        let inventory = cx.env.cluster.new_inventory(me, self.copies.clone());
        gossip.change(cx, |cluster| {
            // Even a write that changes nothing would copy the metadata.
            if cluster.metadata_of(&Author::Member.entry_name(me)) != Some(&inventory.encode().0) {
                cluster.set_inventory(me, &inventory);
            }

            // An operator's acceptance of incomplete copies is now part of this node's own list. If the
            // operator's entry stayed, it would also hide the next loss of data.
            if cluster.metadata_of(&Author::Operator.entry_name(me)).is_some() {
                cluster.remove_inventory(Author::Operator, me);
            }
        });
    }

    /// Fetches the partitions that have become complete on another home only after this node's last fetch.
    fn fetch_missing(&self, cx: &mut Cx, exchanges: &mut Exchanges) {
        let Copies::Of(complete) = &self.copies else {
            return;
        };
        let presumed = cx.env.cluster.presumed_copies(cx.me());
        let missing = &(&presumed - complete) - &exchanges.schedule.open_partitions();
        if missing.is_empty() {
            return;
        }

        for (partition, homes) in cx.env.cluster.complete_homes() {
            if missing.contains(&partition) {
                exchanges.fetch_again(cx, partition, &homes);
            }
        }
    }

    pub fn on_damage(&mut self, env: &Env, damaged: &[Partition]) {
        let mut complete = match &self.copies {
            Copies::Of(complete) => complete.clone(),
            Copies::FirstDisk if env.boot.cluster.is_some() => env.cluster.presumed_copies(env.config.node),
            Copies::FirstDisk => BTreeSet::new(),
        };
        for partition in damaged {
            complete.remove(partition);
        }

        self.copies = Copies::Of(complete);
        self.updated_for = None;
    }

    /// Returns `question` if it may be answered now, and otherwise holds it back.
    ///
    /// A peer that has not heard of this node's new store would take it for the complete copy that it replaces.
    pub fn admit(
        &mut self,
        env: &Env,
        from: NodeId,
        question: AntiEntropyMessage,
    ) -> Option<AntiEntropyMessage> {
        let (AntiEntropyMessage::Compare { partition, .. } | AntiEntropyMessage::Keys { partition, .. }) =
            &question
        else {
            return Some(question);
        };

        let is_complete = matches!(&self.copies, Copies::Of(complete) if complete.contains(partition));
        if is_complete || env.cluster.store_count(env.config.node) <= 1 || self.informed.contains(&from) {
            return Some(question);
        }

        self.held_questions.insert(from, question);
        None
    }

    /// Notes whether `from` knows this node's store. Returns its held question once it does.
    pub fn on_gossip(
        &mut self,
        env: &Env,
        from: NodeId,
        message: &MembershipMessage,
    ) -> Option<AntiEntropyMessage> {
        let MembershipMessage::State { cluster, .. } = message else {
            return None;
        };
        let own = cluster.members.get(&env.config.node);
        if own.is_some_and(|own| own.boots.contains_key(&env.boot.store)) {
            self.informed.insert(from);
            self.held_questions.remove(&from)
        } else {
            self.informed.remove(&from);
            None
        }
    }
}
