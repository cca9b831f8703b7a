//! The rules that every storage request must obey, whichever state machine makes it.

use super::Cx;
use crate::env::waiters::{UpdateWaiter, Waiter};
use crate::io::storage::request::StorageOp;
use crate::model::flaw::Flaw;
use crate::model::key::Key;
use crate::model::record::{LastHintAction, Update};

impl Cx<'_> {
    pub(super) fn assert_allowed(&self, op: &StorageOp, waiter: &Waiter) {
        match waiter {
            Waiter::Update(UpdateWaiter::DurableDots { from, .. }) if *from == self.me() => {}
            Waiter::Read { from, .. }
            | Waiter::Dots { from, .. }
            | Waiter::Update(UpdateWaiter::DurableDots { from, .. })
            | Waiter::AnswerHashes { from, .. }
            | Waiter::AnswerKeys { from, .. } => {
                assert!(
                    self.startup.is_serving(),
                    "a node shows data from a disk that may be stale"
                );
                assert!(
                    self.startup.is_compared_with(self.env, *from),
                    "a node shows data to a peer that may know that its disk is stale"
                );
            }
            Waiter::Update(UpdateWaiter::Write { .. }) | Waiter::Update(UpdateWaiter::Confirm { .. }) => {
                assert!(
                    self.startup.is_serving(),
                    "a node vouches for a disk that it may quarantine"
                );
                assert!(
                    !self.env.cluster.is_gone(self.me()),
                    "a former member accepts a write"
                );
            }
            Waiter::ClusterSaved => {
                assert!(
                    !self.startup.is_checking_new_disk(self.env),
                    "a node saves an assumed state"
                );
            }
            _ => {}
        }

        if let StorageOp::Apply { key, update } = op {
            self.assert_keeps_copies(key, update, waiter);
        }
    }

    fn assert_keeps_copies(&self, key: &Key, update: &Update, waiter: &Waiter) {
        match (update, waiter) {
            (Update::Merge { hint_home: None, .. }, Waiter::Update(UpdateWaiter::Write { .. })) => {
                assert!(
                    self.env.may_lack_hints || self.is_home(key),
                    "a fallback stores a write with neither a hint nor a handoff"
                );
            }
            (
                Update::DeleteHint {
                    settled: LastHintAction::DropRecord,
                    ..
                },
                _,
            ) if !self.has(Flaw::HintsBoundToNode) => {
                assert!(!self.is_home(key), "a home deletes its record with a hint");
                assert!(
                    !self.env.may_lack_hints,
                    "a fallback deletes a record that other homes may lack"
                );
            }
            (Update::Drop { .. }, Waiter::Update(UpdateWaiter::HandoffDrop)) => {
                assert!(!self.is_home(key), "a home hands off its own record");
            }
            _ => {}
        }
    }
}
