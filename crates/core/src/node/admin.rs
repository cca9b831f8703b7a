//! Operators' requests.

use super::Machines;
use crate::env::cx::Cx;
use crate::io::boundary::{AdminOp, AdminRequest};
use crate::machines::gossip::admin_reply;
use crate::model::flaw::Flaw;
use crate::model::id::NodeId;
use crate::model::membership::{Cluster, Plan, PlanError};

impl Machines {
    pub(super) fn on_admin(&mut self, cx: &mut Cx, AdminRequest { call, op }: AdminRequest) {
        if op == AdminOp::ForceStart {
            self.force_start(cx);
            admin_reply(cx, call, Ok(None));
            return;
        }
        if !self.gossip.serves(cx.env, cx.startup) {
            admin_reply(cx, call, Err(PlanError::NotAMember));
            return;
        }

        // Only changes without a majority can tie.
        let skips_majority = cx.has(Flaw::SettingsWithoutMajority) || cx.has(Flaw::MetadataTiePrefersLocal);
        if op.changes_settings() && !skips_majority {
            self.settings.start(cx, &mut self.gossip, call, op);
            return;
        }

        let must_be_saved = op != AdminOp::Plan;
        let me = cx.me();
        let flaw = cx.env.config.flaw;
        let result = self
            .gossip
            .change(cx, |cluster| administer(cluster, me, op, flaw));

        match result {
            Ok(plan) if must_be_saved => self.gossip.answer_when_saved(cx, call, plan),
            result => admin_reply(cx, call, result),
        }
    }
}

/// Applies an operator's request. Returns a plan only for those that stage, show or commit membership
/// changes.
fn administer(
    cluster: &mut Cluster,
    me: NodeId,
    op: AdminOp,
    flaw: Option<Flaw>,
) -> Result<Option<Plan>, PlanError> {
    match op {
        AdminOp::Stage { node, change } => {
            cluster.stage(me, node, change)?;
            return Ok(cluster.plan().ok());
        }
        AdminOp::StageN { n } => {
            cluster.stage_n(me, n)?;
            return Ok(cluster.plan().ok());
        }
        AdminOp::Cancel { dead } => cluster.cancel(&dead)?,
        AdminOp::Clear => cluster.clear(me),
        AdminOp::Plan => return cluster.plan().map(Some),
        AdminOp::Commit { shown } => return cluster.commit(me, shown.as_ref(), flaw).map(Some),
        op => cluster.change_settings(me, op)?,
    }
    Ok(None)
}
