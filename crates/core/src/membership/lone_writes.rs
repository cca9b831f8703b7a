//! Remembers in which boots a store has coordinated *lone writes*: puts with W = 1, of which it may have the only copy. If
//! its disk turns out to be an old copy, the node has to [rescue](crate::replica::Rescue) them. This module has no side
//! effects.
//!
//! Any member may know that the disk is old, and the node may restart before it hears from that one. So while it has not heard
//! from all, it saves the number of the boot before it acknowledges a lone write. It keeps it until its hints are delivered.

use alloc::collections::BTreeSet;

use crate::id::NodeId;

/// The boots with lone writes: `first` and all later ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LoneBoots {
    pub first: u64,
    /// This is true if most members knew the boot at each lone write, or all members have accepted the disk since. Other nodes
    /// have then got most of the writes.
    pub were_heard: bool,
    /// This is true if all these writes had a higher W. They are lone only if the node is a former member, as its peers may be too.
    pub are_shared: bool,
}

#[derive(Debug, Default)]
pub(crate) struct LoneWrites {
    pub boots: Option<LoneBoots>,
    /// This is true if the saved state must contain `boots`.
    must_be_saved: bool,
    /// The members that have not said since the start what they remember of this store.
    pub unheard: BTreeSet<NodeId>,
    is_known_to_majority: bool,
    is_old_copy: bool,
    /// This is true while lone writes must not be acknowledged, because `boots` is not on the disk yet.
    pub awaits_save: bool,
    /// This is true if a put has just begun to wait, and the state machines have not reacted yet.
    pub needs_save: bool,
}

impl LoneWrites {
    pub fn new(saved: Option<LoneBoots>) -> Self {
        Self { boots: saved, must_be_saved: saved.is_some(), ..Self::default() }
    }

    pub fn to_save(&self) -> Option<LoneBoots> {
        self.boots.filter(|_| self.must_be_saved)
    }

    pub fn on_put(&mut self, boot: u64, w: u8) {
        if w > 1 && (self.unheard.is_empty() || self.to_save().is_some()) {
            return;
        }
        let before = self.to_save();
        let boots = self.boots.get_or_insert(LoneBoots { first: boot, were_heard: true, are_shared: true });
        boots.are_shared &= w > 1;
        if !self.unheard.is_empty() {
            boots.were_heard &= self.is_known_to_majority;
            self.must_be_saved = true;
        }
        if self.to_save() != before {
            self.awaits_save = true;
            self.needs_save = true;
        }
    }

    pub fn on_saved(&mut self, saved: Option<LoneBoots>) {
        self.awaits_save &= saved != self.to_save();
    }

    /// Call this regularly while most members know this boot.
    pub fn on_known_to_majority(&mut self, has_hints: bool) {
        self.is_known_to_majority = true;
        self.must_be_saved &= self.is_old_copy || has_hints || self.awaits_save || !self.unheard.is_empty();
        // A write that was made in isolation may have no hint: the node may have refused it, or crashed before it.
        if self.unheard.is_empty() && !self.is_old_copy {
            self.boots.iter_mut().for_each(|boots| boots.were_heard = true);
        }
    }

    pub fn on_copy_kept(&mut self) {
        self.is_old_copy = false;
    }

    pub fn on_old_copy(&mut self) {
        self.must_be_saved = true;
        self.is_old_copy = true;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_node_that_has_not_heard_from_all_saves_before_it_acknowledges() {
        let mut writes = LoneWrites::default();
        writes.on_put(4, 1);
        assert_eq!((writes.awaits_save, writes.to_save()), (false, None));

        let mut writes = LoneWrites { unheard: [NodeId(2)].into(), ..LoneWrites::default() };
        writes.on_put(4, 1);
        writes.on_saved(None);
        assert!(writes.awaits_save, "that save had begun earlier");
        writes.on_saved(writes.to_save());
        writes.on_put(4, 1);
        assert!(!writes.awaits_save);
    }

    #[test]
    fn writes_in_isolation_count_as_unheard_until_all_members_have_accepted_the_disk() {
        let mut writes = LoneWrites { unheard: [NodeId(2)].into(), ..LoneWrites::default() };
        writes.on_put(4, 1);
        writes.on_known_to_majority(false);
        writes.on_put(4, 1);
        writes.unheard.clear();
        writes.on_old_copy();
        writes.on_known_to_majority(true);
        assert_eq!(writes.boots, Some(LoneBoots { first: 4, were_heard: false, are_shared: false }));
    }

    #[test]
    fn the_first_boot_is_saved_until_its_writes_are_delivered_and_remembered_after_that() {
        let mut writes = LoneWrites::new(Some(LoneBoots { first: 4, were_heard: false, are_shared: false }));
        let heard = Some(LoneBoots { first: 4, were_heard: true, are_shared: false });
        writes.on_put(5, 1);
        writes.on_known_to_majority(true);
        assert_eq!(writes.to_save(), heard);
        writes.on_known_to_majority(false);
        assert_eq!(writes.to_save(), None);
        writes.on_old_copy();
        assert_eq!(writes.to_save(), heard);
    }
}
