//! Remembers in which boots a store has coordinated *unreplicated writes*: puts with W = 1, of which it may
//! have the only copy. If the disk turns out to be stale, the node must
//! [rescue](crate::machines::rescue::Rescue) them.
//!
//! Any member may know that the disk is stale, and the node may restart before it hears from that one. So
//! until it has heard from all, it saves its boot number before it acknowledges such a write. It keeps that
//! number until its hints are delivered.
//!
//! What sounds like a member's answer can be a late message to the previous process. So the node also waits
//! for a majority to confirm its boot, which no such message can do.
//!
//! Writes with a higher W are covered by a [doubt](super::doubt), which is saved with these notes.
//!
//! A new disk is not stale, but needs that save too: after a crash, data without a cluster state would look like the
//! remains of a damaged store.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use super::Startup;
use super::rescue_order::RescueOrder;
use crate::env::cx::Env;
use crate::io::import::ConfirmedBy;
use crate::model::id::NodeId;
use crate::model::key::Key;
use crate::model::membership::Cluster;
use crate::model::membership::boots::{Doubt, Imports, LateWrites, RescueNotes, UnreplicatedBoots};
use crate::model::record::Writer;
use crate::model::ring::Token;
use crate::model::version::{Actor, Dot, Siblings};

/// Enough for the seconds that it usually takes to detect a stale disk.
const IMPORTED_DOTS_MAX: usize = 1 << 16;
const INHERITED_DOTS_MAX: usize = 1 << 14;

/// A dot in the record of a key. An import can give several keys the same one.
type KeyDot = (Token, Dot);

#[derive(Debug, Default)]
pub(super) struct UnreplicatedWrites {
    pub boots: Option<UnreplicatedBoots>,
    pub doubt: Option<Doubt>,
    pub late_writes: Option<LateWrites>,
    imports: Imports,
    /// The dots of the versions that this boot has imported, since the list last overflowed.
    imported_dots: Vec<KeyDot>,
    /// The keys in `imported_dots`.
    imported_keys: BTreeSet<Token>,
    /// The imports that `imported_dots` does not cover: those of earlier boots, or from before an overflow.
    pub earlier_imports: Imports,
    /// The dots of versions that this boot has received from nodes that are not their homes, and so keep no
    /// copy. Only the first [`INHERITED_DOTS_MAX`] are kept.
    inherited_dots: Vec<KeyDot>,
    /// Whether the saved cluster state must contain `boots`.
    must_be_saved: bool,
    /// What the saved cluster state contains.
    saved: RescueNotes,
    /// The members that have not yet reported what they remember of this store.
    unheard: BTreeSet<NodeId>,
    /// Whether the disk lists other members, and no majority has confirmed this boot yet.
    awaits_majority: bool,
    is_stale: bool,
    /// Whether the disk has no cluster state yet.
    is_disk_new: bool,
    /// Whether acknowledgements are held back until `boots` is on disk.
    awaits_save: bool,
    /// Whether gossip has yet to start that save.
    needs_save: bool,
}

impl Startup {
    /// Call this at the start, if the disk has no cluster state.
    pub fn expect_first_save(&mut self) {
        self.unreplicated.is_disk_new = true;
    }

    /// Call this at the start, if the disk has a cluster state.
    pub fn expect_all_members(&mut self, env: &Env) {
        self.unreplicated.unheard = env
            .cluster
            .active()
            .filter(|node| *node != env.config.node)
            .collect();
        self.unreplicated.awaits_majority = !self.unreplicated.unheard.is_empty();
    }

    pub fn note_heard(&mut self, member: NodeId) {
        self.unreplicated.unheard.remove(&member);
    }

    pub fn disk_confirmed_by(&self, env: &Env) -> ConfirmedBy {
        if !self.is_serving() || !self.is_trusted_or_confirmed(env) {
            ConfirmedBy::Minority
        } else if self.unreplicated.unheard.is_empty() {
            ConfirmedBy::All
        } else {
            ConfirmedBy::Majority
        }
    }

    pub fn on_members_changed(&mut self, cluster: &Cluster) {
        self.unreplicated.unheard.retain(|node| cluster.is_active(*node));
    }

    /// Records that this node coordinates a put with the quorum `w` in `boot`.
    pub fn record_write_quorum(&mut self, boot: u64, w: u8) {
        self.unreplicated.record_write_quorum(boot, w);
    }

    /// Records that this node coordinates an import of `key` in `boot`.
    pub fn record_import(&mut self, boot: u64, key: &Key, siblings: &Siblings) {
        // A data type includes the content of the versions that it has replaced.
        let dots = siblings.versions().iter().flat_map(|version| {
            let included = if version.is_data_type() {
                version.past.actor_entries()
            } else {
                &[]
            };
            included.iter().chain([&version.dot])
        });
        self.unreplicated.record_import(boot, key, dots.copied());
    }

    /// Records a write from a node that will drop its own copy. With one home per key, this store then has
    /// the only one, and saves that as it does for an import.
    pub fn record_inherited(&mut self, env: &Env, key: &Key, siblings: &Siblings) {
        if env.cluster.homes_per_key() == 1 {
            self.record_import(env.boot.number, key, siblings);
            return;
        }

        let dots = &mut self.unreplicated.inherited_dots;
        let room = INHERITED_DOTS_MAX - dots.len();
        let versions = siblings.versions().iter().take(room);
        dots.extend(versions.map(|version| (key.token(), version.dot)));
    }

    /// Returns the dots of other stores that this one must rescue. Inherited versions have no other copy only if the
    /// other homes have left or lack data.
    pub fn foreign_dots(&self, env: &Env, order: &RescueOrder) -> BTreeSet<KeyDot> {
        let mut dots = BTreeSet::from_iter(self.unreplicated.imported_dots.iter().copied());
        if order.cluster.is_gone(env.config.node) || order.replacement.is_some() {
            dots.extend(&self.unreplicated.inherited_dots);
        }
        dots
    }

    /// Returns the actors of the versions that this boot has imported.
    pub fn imported_actors(&self) -> BTreeSet<(Token, Actor)> {
        let dots = self.unreplicated.imported_dots.iter();
        dots.map(|(token, dot)| (*token, dot.actor)).collect()
    }

    /// Returns what an update tells the record of `key` about this node.
    pub fn writer(&self, env: &Env, key: &Key) -> Writer {
        let boot = env.boot.number;
        Writer {
            boot,
            fence: env.cluster.fence,
            doubt: self.unreplicated.doubt.map(|doubt| doubt.first_boot),
            has_imported: self.unreplicated.may_have_imported(boot, key),
        }
    }

    /// Returns whether this store has recorded a put with W = 1.
    pub fn has_unreplicated_writes(&self) -> bool {
        self.unreplicated
            .boots
            .is_some_and(|boots| boots.first_with_w1.is_some())
    }

    /// Asserts that a write which only this store has would be rescued. While a member may know that the disk
    /// is stale, that must hold after a crash too.
    pub fn assert_can_rescue(&self) {
        // A damaged store finds its writes by their age.
        if self.is_store_damaged {
            return;
        }

        let saved = &self.unreplicated.saved;
        assert!(
            self.has_unreplicated_writes(),
            "a node forgets that it has the only copy of a write"
        );
        assert!(
            !(self.unreplicated.is_in_doubt() || self.unreplicated.is_disk_new)
                || saved.boots.is_some_and(|boots| boots.first_with_w1.is_some()),
            "a node acknowledges the only copy of a write before it has saved that it has one"
        );
    }

    pub fn holds_back_unreplicated_writes(&self) -> bool {
        self.unreplicated.awaits_save
    }

    /// Returns whether a put has started to wait for a save since the last call.
    pub fn take_save_request(&mut self) -> bool {
        core::mem::take(&mut self.unreplicated.needs_save)
    }

    pub fn notes_to_save(&self) -> RescueNotes {
        self.unreplicated.to_save()
    }

    pub fn on_notes_saved(&mut self, saved: RescueNotes) {
        self.unreplicated.on_saved(saved);
    }

    pub fn on_gossip_timer(&mut self, env: &Env) {
        if !self.is_known_to_majority {
            return;
        }

        self.unreplicated
            .on_known_to_majority(!env.hint_totals.totals().is_empty());
        if self.unreplicated.doubt.is_some() && self.has_compared_with_all(env) {
            self.unreplicated.doubt = None;
        }
        self.forget_covered_writes(env);
    }
}

impl UnreplicatedWrites {
    pub fn new(saved: RescueNotes) -> Self {
        Self {
            boots: saved.boots,
            doubt: saved.doubt,
            late_writes: saved.late_writes,
            imports: saved.imports.clone(),
            earlier_imports: saved.imports.clone(),
            must_be_saved: saved.boots.is_some(),
            saved,
            ..Self::default()
        }
    }

    pub fn to_save(&self) -> RescueNotes {
        RescueNotes {
            boots: if self.must_be_saved { self.boots } else { None },
            imports: self.imports.clone(),
            doubt: self.doubt,
            late_writes: self.late_writes,
        }
    }

    /// Returns whether some member may still turn out to know that the disk is stale.
    fn is_in_doubt(&self) -> bool {
        self.awaits_majority || !self.unheard.is_empty()
    }

    pub fn record_write_quorum(&mut self, boot: u64, w: u8) {
        // Writes with W > 1 matter only if this node has been removed, which an unheard member may know.
        if w > 1 && (!self.is_in_doubt() || (self.must_be_saved && self.boots.is_some())) {
            return;
        }

        let before = self.to_save();
        let is_in_doubt = self.is_in_doubt() || self.is_disk_new;
        let boots = self.boots.get_or_insert(UnreplicatedBoots {
            first: boot,
            were_heard: true,
            first_with_w1: None,
        });
        if w <= 1 {
            boots.first_with_w1.get_or_insert(boot);
        }

        if is_in_doubt {
            boots.were_heard &= !self.awaits_majority;
            self.must_be_saved = true;
        }
        self.save_if_changed(&before);
    }

    fn record_import(&mut self, boot: u64, key: &Key, dots: impl Iterator<Item = Dot>) {
        let before = self.to_save();
        self.imports.record(boot, key);
        self.imported_dots.extend(dots.map(|dot| (key.token(), dot)));
        self.imported_keys.insert(key.token());
        if self.imported_dots.len() > IMPORTED_DOTS_MAX {
            self.imported_dots = Vec::new();
            self.imported_keys.clear();
            self.earlier_imports = self.imports.clone();
        }
        self.save_if_changed(&before);
    }

    fn may_have_imported(&self, boot: u64, key: &Key) -> bool {
        // The test of the boot spares most writes the hashing.
        let has_overflowed = self.earlier_imports.bits_by_boot.contains_key(&boot);
        self.imported_keys.contains(&key.token())
            || (has_overflowed && self.earlier_imports.may_include(key, boot))
    }

    fn save_if_changed(&mut self, before: &RescueNotes) {
        if self.to_save() != *before {
            self.awaits_save = true;
            self.needs_save = true;
        }
    }

    pub fn save_doubt(&mut self) {
        if self.saved.doubt != self.doubt {
            self.awaits_save = true;
            self.needs_save = true;
        }
    }

    pub fn is_saving_doubt(&self) -> bool {
        self.awaits_save && self.doubt.is_some() && self.saved.doubt != self.doubt
    }

    pub fn on_saved(&mut self, saved: RescueNotes) {
        self.saved = saved;
        self.is_disk_new = false;
        if self.saved == self.to_save() {
            self.awaits_save = false;
        }
    }

    /// Call this regularly while a majority knows this boot.
    pub fn on_known_to_majority(&mut self, has_hints: bool) {
        self.awaits_majority = false;
        let is_disk_accepted = self.unheard.is_empty() && !self.is_stale;
        if !is_disk_accepted {
            return;
        }

        if !has_hints && !self.awaits_save {
            self.must_be_saved = false;
        }

        // This needs every member's answer, not just a majority's. Once it is set, a rescue may send only the
        // records with hints. But a write that was made in isolation may have no hint, if the node had no
        // room for one, or crashed before storing it.
        if let Some(boots) = &mut self.boots {
            boots.were_heard = true;
        }
    }

    pub fn on_disk_kept(&mut self) {
        self.is_stale = false;
    }

    pub fn on_stale_disk(&mut self) {
        self.must_be_saved = true;
        self.is_stale = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_node_that_has_not_heard_from_all_saves_before_it_acknowledges() {
        let mut writes = UnreplicatedWrites::default();
        writes.record_write_quorum(4, 1);
        assert_eq!((writes.awaits_save, writes.to_save().boots), (false, None));

        let mut writes = UnreplicatedWrites {
            unheard: [NodeId(2)].into(),
            awaits_majority: true,
            ..UnreplicatedWrites::default()
        };
        writes.record_write_quorum(4, 1);
        writes.on_saved(RescueNotes::default());
        assert!(writes.awaits_save, "that save had begun earlier");
        writes.on_saved(writes.to_save());
        writes.record_write_quorum(4, 1);
        assert!(!writes.awaits_save);
    }

    #[test]
    fn late_messages_from_all_members_do_not_end_the_doubt() {
        let mut writes = UnreplicatedWrites {
            awaits_majority: true,
            ..UnreplicatedWrites::default()
        };
        writes.record_write_quorum(4, 1);

        assert!(writes.awaits_save);
        assert!(!writes.to_save().boots.unwrap().were_heard);
    }

    #[test]
    fn a_write_with_w1_is_not_attributed_to_an_earlier_boot() {
        let mut writes = UnreplicatedWrites {
            unheard: [NodeId(2)].into(),
            awaits_majority: true,
            ..UnreplicatedWrites::default()
        };
        writes.record_write_quorum(4, 2);
        writes.record_write_quorum(5, 1);
        writes.record_write_quorum(6, 1);

        let boots = writes.to_save().boots.unwrap();
        assert_eq!((boots.first, boots.first_with_w1), (4, Some(5)));
    }

    #[test]
    fn writes_in_isolation_count_as_unheard_until_all_members_have_accepted_the_disk() {
        let mut writes = UnreplicatedWrites {
            unheard: [NodeId(2)].into(),
            awaits_majority: true,
            ..UnreplicatedWrites::default()
        };
        writes.record_write_quorum(4, 1);
        writes.on_known_to_majority(false);
        writes.record_write_quorum(4, 1);
        writes.unheard.clear();
        writes.on_stale_disk();
        writes.on_known_to_majority(true);
        assert_eq!(
            writes.boots,
            Some(UnreplicatedBoots {
                first: 4,
                were_heard: false,
                first_with_w1: Some(4)
            })
        );
    }

    #[test]
    fn the_first_boot_is_saved_until_its_writes_are_delivered_and_remembered_after_that() {
        let boots = Some(UnreplicatedBoots {
            first: 4,
            were_heard: false,
            first_with_w1: Some(4),
        });
        let mut writes = UnreplicatedWrites::new(RescueNotes {
            boots,
            ..RescueNotes::default()
        });
        let heard = Some(UnreplicatedBoots {
            first: 4,
            were_heard: true,
            first_with_w1: Some(4),
        });
        writes.record_write_quorum(5, 1);
        writes.on_known_to_majority(true);
        assert_eq!(writes.to_save().boots, heard);
        writes.on_known_to_majority(false);
        assert_eq!(writes.to_save().boots, None);
        writes.on_stale_disk();
        assert_eq!(writes.to_save().boots, heard);
    }

    #[test]
    fn an_import_is_known_by_its_bucket_once_its_dots_are_forgotten() {
        use crate::model::id::StoreId;
        use crate::model::version::Actor;

        let key = Key::new(b"carts", b"alice");
        let dot = Dot {
            actor: Actor {
                node: NodeId(1),
                store: StoreId(1),
                boot: 1,
                sequence: 1,
            },
            counter: 1,
        };
        let mut writes = UnreplicatedWrites::default();
        writes.record_import(4, &key, core::iter::repeat_n(dot, IMPORTED_DOTS_MAX));
        assert!(writes.awaits_save && !writes.earlier_imports.may_include(&key, 4));
        assert!(
            UnreplicatedWrites::new(writes.to_save())
                .earlier_imports
                .may_include(&key, 4)
        );
        writes.record_import(4, &key, core::iter::once(dot));
        assert!(writes.earlier_imports.may_include(&key, 4));
    }
}
