//! Writes that depend on what a get finds: those with a [condition](crate::model::record::Condition), and touches.

use alloc::sync::Arc;

use super::Machines;
use crate::env::cx::{Caller, Cx};
use crate::env::waiters::CopyStatus;
use crate::io::boundary::reply::ClientError;
use crate::io::boundary::{Answer, InvalidRequest, UnmetCondition};
use crate::machines::coordinator::{ConditionalPut, PutRequest, ReadPurpose, answer_caller};
use crate::model::flaw::Flaw;
use crate::model::membership::Feature;
use crate::model::record::Objection;
use crate::model::version::{Expiry, Siblings};

impl Machines {
    /// Reads a majority first, because this node's copy may lack an acknowledged write. The homes would then contest
    /// the put, which must store nothing if it is bound to lose.
    pub(super) fn coordinate_conditional(&mut self, cx: &mut Cx, caller: Caller, mut put: PutRequest) {
        if self.puts.has_acknowledged(&put) {
            Arc::make_mut(&mut put.write).condition = None;
            return self.puts.start(cx, caller, put);
        }
        if put.needs_complete_home() && cx.copy_status(&put.key) == CopyStatus::Recovering {
            return match caller {
                Caller::Client(_) => self.forwards.start_elsewhere(cx, caller, put),
                Caller::Peer { .. } => put.refuse(cx, caller, ClientError::NotAMember),
            };
        }

        let waiting = ConditionalPut::new(caller, ReadPurpose::Condition, put.clone());
        if let Err(error) = self.read_for_put(cx, waiting, put.expires_at) {
            self.fail_unread_change(cx, caller, &put, error);
        }
    }

    /// Starts a conditional put if the `replies` meet its condition. The store checks it again.
    pub(super) fn put_if(&mut self, cx: &mut Cx, caller: Caller, mut put: PutRequest, replies: &Siblings) {
        let earlier_dot = self.puts.known_dot(cx, put.write.identity(), &put.key);
        let write = Arc::make_mut(&mut put.write);
        // The write must be later than everything that the get has found.
        write.written_at = write.written_at.max(replies.context().write_time(cx.now.wall));
        write.expiry_cutoff = Some(cx.cluster_time().for_reads);

        let objection = write.objection(replies, earlier_dot, cx.policy(&put.key));
        match objection {
            Some(Objection::Undecided) if cx.has(Flaw::RetryIgnoresRivals) => write.condition = None,
            Some(Objection::Undecided) => return answer_caller(cx, caller, Err(put.too_few_homes())),
            Some(Objection::Unmet(unmet)) => {
                put.may_be_applied |= earlier_dot.is_some();
                return put.refuse(cx, caller, ClientError::Unfit(unmet));
            }
            None if cx.has(Flaw::ConditionOnlyRead) => write.condition = None,
            None => {}
        }
        self.merge_replies(cx, &put.key, replies);
        self.change_after_read(cx, caller, put, replies);
    }

    pub(super) fn start_touch(
        &mut self,
        cx: &mut Cx,
        caller: Caller,
        put: PutRequest,
        ttl: u32,
    ) -> Result<(), ClientError> {
        if ttl == 0 {
            return Err(ClientError::Invalid(InvalidRequest::NoTtl));
        }
        // Of two expiries of a version, release 0.2.0 keeps the earlier.
        if !cx.env.cluster.has_feature(Feature::CheckedWrites) {
            return Err(ClientError::Invalid(InvalidRequest::OldMembers));
        }

        let expires_at = put.expires_at;
        let waiting = ConditionalPut::new(caller, ReadPurpose::Touch(cx.expiry_after(ttl)), put);
        self.read_for_put(cx, waiting, expires_at)
    }

    /// Stores the `replies` of a touch again, with a later expiry. `read` is what a client would see of them.
    pub(super) fn renew(
        &mut self,
        cx: &mut Cx,
        caller: Caller,
        put: PutRequest,
        read: Answer,
        replies: &Siblings,
        expiry: Expiry,
    ) {
        let now = cx.cluster_time().for_reads;
        if !read.expired(|| now).siblings.is_found() {
            return put.refuse(cx, caller, ClientError::Unfit(UnmetCondition::NotFound));
        }

        self.puts.merge(cx, caller, put, replies.renewed(now, expiry));
    }
}
