//! The [planted bugs](crate::model::flaw) in gossip.

use crate::model::membership::Cluster;

impl Cluster {
    /// Keeps a bucket's properties in `own` if those in this state have the same count.
    pub(super) fn keep_own_props_on_tie(&mut self, own: &Self) {
        for (bucket, ours) in &own.props {
            if let Some(register) = self.props.get_mut(bucket)
                && register.count == ours.count
            {
                register.clone_from(ours);
            }
        }
    }
}
