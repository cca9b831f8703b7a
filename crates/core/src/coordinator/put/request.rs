//! Defines a put as its client has asked for it, and the update that it becomes.

use alloc::boxed::Box;
use alloc::sync::Arc;

use crate::boundary::{Answer, ClientError, QuorumKind};
use crate::compat::context_time::ExpiryCutoff;
use crate::coordinator::quorum::Needs;
use crate::cx::Cx;
use crate::flaw::Flaw;
use crate::id::NodeId;
use crate::internal::Update;
use crate::key::Key;
use crate::replica::{Write, WriteContent};
use crate::time::Instant;
use crate::version::{Dot, Policy};

/// A put whose options were checked.
#[derive(Clone, Debug)]
pub(crate) struct PutRequest {
    pub key: Key,
    pub write: Arc<Write>,
    pub needs: Needs,
    /// The cluster's N from which `needs` follows. Only the node that has the client's request knows it.
    pub cluster_n: Option<u8>,
    pub expires_at: Instant,
    /// This is true if another node may have executed the put, for example one of an earlier release that has not answered an offer.
    pub may_be_applied: bool,
    /// Whether the node has read the key from the other homes for this change, or has begun to.
    pub has_read: bool,
    /// Whether the node has let the values of the key expire to make room for this put.
    pub has_expired_values: bool,
    /// This is true if this node coordinates the put only when no other node does. It then waits for its store.
    pub is_last_resort: bool,
}

impl PutRequest {
    pub fn new(key: Key, write: Arc<Write>, needs: Needs, expires_at: Instant) -> Self {
        Self {
            key,
            write,
            needs,
            cluster_n: None,
            expires_at,
            may_be_applied: false,
            has_read: false,
            has_expired_values: false,
            is_last_resort: false,
        }
    }

    /// Returns the error for a put whose outcome is unknown.
    pub fn timeout(&self) -> ClientError {
        ClientError::Timeout { needed: self.needs.total, got: 0 }
    }

    /// Returns `answer`, unless gets have come to rely on a higher N than the put's quorum was computed for, and it has too few copies.
    ///
    /// The cluster waits for such puts before it raises N, but not for those of a node that later starts from an old copy.
    pub fn acknowledgement(&self, cx: &Cx, answer: Answer) -> Result<Answer, ClientError> {
        let n = cx.props_of_get(&self.key).n;
        let raise = self.cluster_n.map_or(0, |old| n.saturating_sub(old));
        let needed = self.needs.total.saturating_add(raise);
        let got = u8::try_from(answer.by.len()).unwrap_or(u8::MAX);
        if raise > 0 && got < needed { Err(ClientError::Timeout { needed, got }) } else { Ok(answer) }
    }

    /// Returns `error`, unless it would wrongly tell the client that nothing was done. The client would not check the key then.
    pub fn unless_in_doubt(&self, error: ClientError) -> ClientError {
        let is_open = matches!(error, ClientError::Timeout { .. } | ClientError::QuorumUnmet { .. });
        if self.may_be_applied && !is_open { self.timeout() } else { error }
    }

    /// Returns the error for a put that needs more nodes, or more homes, than this node [can reach](Cx::is_unreachable).
    pub(super) fn unreachable_quorum(&self, cx: &Cx) -> Option<ClientError> {
        if !cx.env.liveness.is_probing {
            return None;
        }
        let is_reachable = |node: &NodeId| !cx.is_unreachable(*node);
        let homes = cx.placement(&self.key, self.needs.n).homes().into_iter().filter(is_reachable).count();
        let nodes = if self.needs.sloppy {
            cx.env.cluster.remaining_nodes().filter(is_reachable).count()
        } else {
            homes
        };
        [(QuorumKind::Pw, self.needs.homes, homes), (QuorumKind::W, self.needs.total, nodes)]
            .into_iter()
            .find(|(_, needed, reachable)| *reachable < usize::from(*needed))
            .map(|(quorum, needed, reachable)| ClientError::QuorumUnmet {
                quorum,
                needed,
                got: reachable as u8,
            })
    }

    /// Returns the update that issues the dot, within the limits for the size of a key. `made` is the dot of an earlier
    /// attempt, and `hint_home` the home for which this node stores a hint.
    pub(super) fn update(
        &self,
        cx: &mut Cx,
        made: Option<Dot>,
        hint_home: Option<NodeId>,
        policy: Policy,
    ) -> Update {
        let write = match self.write.value {
            WriteContent::Changed(_) if cx.env.config.compares_clocks => {
                Arc::new(self.write.with_expiry_cutoff(ExpiryCutoff(cx.cluster_time().for_deletes())))
            }
            _ => Arc::clone(&self.write),
        };
        let coordinate = Update::Coordinate {
            write,
            made,
            mint: cx.mint_actor(),
            continuous_since: cx.continuous_since(),
            past_entries_max: past_entries_max(cx, &self.key, &self.write.value),
            owed: hint_home,
            policy,
            flaw: cx.env.config.flaw,
        };
        let bytes_max = match self.write.value {
            WriteContent::Value(_) => cx.env.config.siblings_bytes_max,
            WriteContent::Changed(_) if cx.has(Flaw::DataTypeWithoutLimit) => None,
            WriteContent::Changed(_) => cx.env.config.data_type_bytes_max,
        };
        let limited = match bytes_max {
            Some(max) => {
                Update::CoordinateWithin { siblings_bytes_max: max, coordinate: Box::new(coordinate) }
            }
            None => coordinate,
        };
        let is_change = matches!(self.write.value, WriteContent::Changed(_));
        if is_change && cx.env.leases.is_out_of_touch() {
            Update::KeepingNames(Box::new(limited))
        } else {
            limited
        }
    }
}

/// Returns the maximum number of entries in the past of a write. If the bucket type has a data type, a plain write or a
/// delete keeps its whole past, even if there is no value left to replace. Otherwise, a second delete could forget
/// versions that the first one has replaced, and an old copy could bring them back. A tombstone does not show what kind
/// of value it has replaced, so the bucket type decides.
///
/// A change of a data type also keeps its whole past. Otherwise, an old copy could bring back the elements of a deleted
/// HyperLogLog or gset, because these have no dots. The clock in the value has the same entries, and is never pruned
/// either.
fn past_entries_max(cx: &Cx, key: &Key, value: &WriteContent) -> u32 {
    let of_type = cx.env.cluster.props_of_type(key.bucket_type());
    let is_of_data_type = of_type.is_some_and(|props| props.datatype.is_some());
    match value {
        WriteContent::Value(_) if !is_of_data_type => cx.env.config.past_entries_max,
        WriteContent::Value(_) | WriteContent::Changed(_) => u32::MAX,
    }
}
