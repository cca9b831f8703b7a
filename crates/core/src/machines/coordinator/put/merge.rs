//! Imports and touches: puts of a state whose versions already have their dots. Any node can coordinate them.

use alloc::sync::Arc;
use alloc::vec;

use super::running::{NewState, WaitingCaller};
use super::{PutRequest, Puts};
use crate::env::cx::{Caller, Cx};
use crate::env::overload::Work;
use crate::io::boundary::reply::{ClientError, Overload};
use crate::io::quorum::Needs;
use crate::model::id::RequestId;
use crate::model::key::Key;
use crate::model::record::Write;
use crate::model::time::Instant;
use crate::model::version::{Context, Expiry, Siblings, Value};

impl PutRequest {
    /// Returns the request for an import or a touch. Its write only identifies the put, and is never applied.
    pub fn of_import(cx: &Cx, request: RequestId, key: Key, needs: Needs, expires_at: Instant) -> Self {
        let write = Write {
            request,
            context: Context::EMPTY,
            value: Value::Tombstone.into(),
            written_at: cx.now.wall,
            expiry: Expiry::NEVER,
            was_forwarded: false,
            expiry_cutoff: None,
            read_counts: None,
            is_exact: false,
            condition: None,
            keeps_expiry: false,
        };
        Self::new(key, Arc::new(write), needs, expires_at)
    }
}

impl Puts {
    pub fn import(
        &mut self,
        cx: &mut Cx,
        caller: Caller,
        request: PutRequest,
        siblings: Siblings,
    ) -> Result<(), ClientError> {
        if !cx.storage_has_room_for_values() || !cx.env.pending_storage.updates.admits(cx.time(), Work::New) {
            return Err(cx.overloaded_error(Overload::Storage));
        }

        self.merge(cx, caller, request, siblings);
        Ok(())
    }

    pub fn merge(&mut self, cx: &mut Cx, caller: Caller, request: PutRequest, siblings: Siblings) {
        let callers = vec![WaitingCaller::new(caller, &request)];
        self.replicate(cx, callers, request, NewState { siblings, dot: None }, &[]);
    }
}
