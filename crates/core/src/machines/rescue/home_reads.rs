//! Reads a data type from the complete homes before it is rescued, to find its
//! [old content](crate::model::record::OldContent) that they have reaped.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::env::cx::Cx;
use crate::env::startup::rescue_order::RescueOrder;
use crate::env::waiters::UpdateWaiter;
use crate::io::message::ReplicaMessage;
use crate::io::message::envelope::Message;
use crate::model::id::{NodeId, OpId};
use crate::model::key::Key;
use crate::model::record::{RescuedKey, Update};
use crate::model::ring::Token;
use crate::model::version::{Actor, Siblings, Version, VersionVector};

#[derive(Debug)]
pub(super) struct HomeRead {
    pub key: Key,
    pending: Vec<NodeId>,
    known: VersionVector,
}

impl HomeRead {
    /// Returns `None` if `rescued` has no data type, or if it is unknown whether its old content should stay deleted.
    pub fn start(
        cx: &mut Cx,
        order: &RescueOrder,
        op: OpId,
        key: &Key,
        rescued: &Siblings,
        imported: &BTreeSet<(Token, Actor)>,
    ) -> Option<Self> {
        let has_data_type = rescued.versions().iter().any(Version::is_data_type);
        // The record's provenance has ruled out only imports since `first_boot`.
        let may_be_imported = order.first_boot != order.first_hinted_boot
            && order.imports.may_include(key, order.first_hinted_boot?);
        if !has_data_type || may_be_imported || order.first_hinted_boot.is_none() {
            return None;
        }

        // An import may have asked for old content to return, so its actors count as known.
        let context = rescued.context().0;
        let dots = context.entries().iter().copied();
        let known = dots
            .filter(|dot| imported.contains(&(key.token(), dot.actor)))
            .collect();

        let pending = order.complete_homes_of(key);
        for &home in &pending {
            let key = key.clone();
            cx.send(home, Message::Replica(ReplicaMessage::Read { op, key }));
        }
        (!pending.is_empty()).then(|| Self {
            key: key.clone(),
            pending,
            known,
        })
    }

    /// Returns `true` if this was the last reply, and the store now updates the record.
    pub fn on_reply(
        &mut self,
        cx: &mut Cx,
        order: &RescueOrder,
        from: NodeId,
        op: OpId,
        state: &Siblings,
    ) -> bool {
        let Some(index) = self.pending.iter().position(|home| *home == from) else {
            return false;
        };
        self.pending.swap_remove(index);
        self.known.join(&state.context().0);

        let (Some(first_boot), true) = (order.first_hinted_boot, self.pending.is_empty()) else {
            return false;
        };
        let rescued = RescuedKey {
            known: core::mem::take(&mut self.known),
            replicated_fence: order.cluster.replicated_fence(),
            disk_fence: cx.env.cluster.fence,
            first_boot,
            written_since: order
                .complete_copies
                .as_ref()
                .and_then(|copies| copies.written_since),
            new_actor: cx.next_actor(),
        };
        let update = Update::DeleteReaped(Arc::new(rescued));
        cx.apply(self.key.clone(), update, UpdateWaiter::RescueDelete(op));
        true
    }
}
