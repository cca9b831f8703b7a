//! An operator's change of the settings, which may have to be applied in several turns.

use alloc::vec::Vec;

use crate::env::cx::Cx;
use crate::io::boundary::output::Output;
use crate::io::boundary::{AdminOp, AdminReply};
use crate::machines::gossip::admin_reply;
use crate::model::bucket::TypeError;
use crate::model::id::{CallId, NodeId};
use crate::model::membership::{Cluster, PlanError};
use crate::model::time::Instant;

#[derive(Debug)]
pub(super) struct Call {
    id: CallId,
    pub op: AdminOp,
    pub deadline: Instant,
    /// `None` unless the call is part of the current write.
    pub result: Option<Result<(), PlanError>>,
    /// Whether any turn has made the change, which gossip may then spread.
    was_applied: bool,
}

impl Call {
    pub fn new(cx: &Cx, id: CallId, op: AdminOp) -> Self {
        Self {
            id,
            op,
            // A read and a write.
            deadline: cx.time() + 2 * cx.env.config.request_timeout,
            result: None,
            was_applied: false,
        }
    }

    pub fn apply(&mut self, cluster: &mut Cluster, me: NodeId) {
        let result = self
            .check_base(cluster)
            .and_then(|()| cluster.change_settings(me, self.op.clone()));
        self.result = Some(match result {
            Ok(()) => {
                self.was_applied = true;
                Ok(())
            }
            Err(PlanError::Type(TypeError::AlreadyActive))
                if self.was_applied && self.has_created_type(cluster) =>
            {
                Ok(())
            }
            Err(_) if self.was_applied => Err(PlanError::Overwritten),
            Err(refusal) => Err(refusal),
        });
    }

    /// Checks that a change of the metadata is still what its driver would derive.
    fn check_base(&self, cluster: &Cluster) -> Result<(), PlanError> {
        let AdminOp::SetMetadata {
            changes,
            base: Some(base),
        } = &self.op
        else {
            return Ok(());
        };

        let is_valid = if self.was_applied {
            let mut entries = changes.iter();
            entries.all(|(name, value)| cluster.metadata_of(name) == value.as_ref().map(|value| &value.0[..]))
        } else {
            *base == cluster.metadata_digest()
        };
        is_valid.ok_or(PlanError::Outdated)
    }

    fn has_created_type(&self, cluster: &Cluster) -> bool {
        let AdminOp::CreateType { name, props } = &self.op else {
            return false;
        };
        props.clone().for_new_type().ok().as_ref() == cluster.props_of_type(name)
    }

    pub fn answer(self, cx: &mut Cx, unreached: Vec<NodeId>) {
        let result = self.result.expect("a decided call was applied");
        cx.out.push(Output::AdminReply(AdminReply {
            call: self.id,
            result: result.map(|()| None),
            unreached,
        }));
    }

    /// Replies with `refusal`, which says that nothing was changed, unless that is not certain.
    pub fn fail(self, cx: &mut Cx, refusal: PlanError) {
        let error = if self.was_applied {
            PlanError::Unconfirmed
        } else {
            refusal
        };
        admin_reply(cx, self.id, Err(error));
    }
}

impl Cluster {
    /// Applies an operation that [changes settings](AdminOp::changes_settings), and ignores any other.
    pub(crate) fn change_settings(&mut self, by: NodeId, op: AdminOp) -> Result<(), PlanError> {
        match op {
            AdminOp::SetProps { bucket, props } => self.set_props(by, bucket, props)?,
            AdminOp::ResetProps { bucket } => self.reset_props(by, &bucket),
            AdminOp::CreateType { name, props } => {
                self.create_type(by, name, props).map_err(PlanError::Type)?;
            }
            AdminOp::ActivateType { name } => self.activate_type(by, &name).map_err(PlanError::Type)?,
            AdminOp::SetTypeProps { name, props } => {
                self.set_type_props(by, &name, props).map_err(PlanError::Type)?;
            }
            AdminOp::SetMetadata { changes, base } => match base {
                Some(_) => self.set_metadata(by, changes),
                None => self.force_metadata(by, changes),
            }
            .map_err(PlanError::Metadata)?,
            _ => {}
        }
        Ok(())
    }
}
