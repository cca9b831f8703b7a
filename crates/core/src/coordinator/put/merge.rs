//! Stores a state whose versions have their dots already. Any node can coordinate that, because it issues no dot.

use alloc::sync::Arc;
use alloc::vec;

use super::{PutRequest, Puts, WaitingCaller};
use crate::boundary::ClientError;
use crate::coordinator::Caller;
use crate::coordinator::quorum::Needs;
use crate::cx::Cx;
use crate::id::{CallId, RequestId};
use crate::key::Key;
use crate::overload::Work;
use crate::replica::Write;
use crate::time::Instant;
use crate::version::{Context, Expiry, Siblings, Value};

impl Puts {
    pub fn merge(
        &mut self,
        cx: &mut Cx,
        (call, request): (CallId, RequestId),
        (key, state): (Key, Siblings),
        needs: Needs,
        expires_at: Instant,
    ) -> Result<(), ClientError> {
        if !cx.storage_has_room_for_values() || !cx.env.pending_storage.updates.admits(cx.time(), Work::New) {
            return Err(cx.too_many_values());
        }
        cx.env.lone_writes.on_put(cx.env.boot.number, needs.total);
        // This write only names the put. A put that begins with its state never applies it.
        let context = Context::EMPTY;
        let value = Value::Tombstone.into();
        let write =
            Arc::new(Write { request, context, value, written_at: cx.now.wall, expiry: Expiry::NEVER });
        let callers = vec![WaitingCaller { caller: Caller::Client(call), expires_at, needs }];
        self.replicate(
            cx,
            callers,
            PutRequest { cluster_n: Some(cx.n()), ..PutRequest::new(key, write, needs, expires_at) },
            (state, None),
            &[],
        );
        Ok(())
    }
}
