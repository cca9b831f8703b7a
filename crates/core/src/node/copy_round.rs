//! This node's part in a [copy round](crate::model::membership::copy_round).

use super::Machines;
use crate::env::cx::Cx;
use crate::machines::reap::replicates_before_reaping;
use crate::model::membership::Cluster;
use crate::model::membership::copy_round::CopyStage;

impl Machines {
    /// Opens a round if one is due, or reports the stage that the members are waiting for, if this node has
    /// reached it.
    pub(super) fn advance_copy_round(&mut self, cx: &mut Cx) {
        let me = cx.me();
        if !cx.startup.is_serving() || !cx.env.cluster.is_active(me) || cx.env.cluster.ring.phase().is_some()
        {
            return;
        }
        let Some(round) = cx.env.cluster.copy_round() else {
            if cx.env.cluster.has_fence_to_replicate() && replicates_before_reaping(cx.env) {
                self.gossip.change(cx, Cluster::open_copy_round);
            }
            return;
        };

        let Some(stage) = cx.env.cluster.open_copy_stage(round) else {
            self.gossip.change(cx, Cluster::close_copy_round);
            return;
        };
        if cx.env.cluster.copy_stage(me, round) >= Some(stage) {
            return;
        }

        let is_reached = match stage {
            CopyStage::Adopted => {
                self.gossip.has_saved_copy_round(round) && !self.has_put_with_fewer_homes(cx)
            }
            CopyStage::Drained => self.hints.is_idle() && self.has_handed_over(cx),
            CopyStage::Compared => {
                cx.env.config.repair.anti_entropy && self.exchanges.schedule.new_copies.has_compared(round)
            }
        };
        if is_reached {
            self.gossip
                .change(cx, |cluster| cluster.set_copy_stage(me, round, stage));
        }
    }

    fn has_put_with_fewer_homes(&self, cx: &Cx) -> bool {
        self.unanswered_puts()
            .any(|put| put.needs.n < cx.props_of_get(&put.key).n)
    }
}
