//! A client's put, and the storage update that it turns into.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::env::cx::{Caller, Cx};
use crate::env::reports::Reports;
use crate::io::boundary::reply::ClientError;
use crate::io::boundary::{Answer, QuorumKind, WriteOptions};
use crate::io::quorum::Needs;
use crate::machines::coordinator::answer_caller;
use crate::model::bucket::Datatype;
use crate::model::datatype::Kind;
use crate::model::datatype::counter::{KEPT_REQUESTS_MAX, REQUESTS_MAX};
use crate::model::flaw::Flaw;
use crate::model::id::NodeId;
use crate::model::key::Key;
use crate::model::limits::KeptIds;
use crate::model::record::{Update, Write, WriteContent};
use crate::model::time::Instant;
use crate::model::version::{Dot, Policy, Pruning};

/// A put whose options have been validated.
#[derive(Clone, Debug)]
pub(crate) struct PutRequest {
    pub key: Key,
    pub write: Arc<Write>,
    pub needs: Needs,
    /// `None` except on the node that received the client's request.
    pub quorum_source: Option<QuorumSource>,
    pub expires_at: Instant,
    /// The end of the time that a forwarder has offered. A slow transfer extends `expires_at` but not this,
    /// because only the forwarder knows whether its client still waits.
    pub offered_until: Option<Instant>,
    /// Whether the put may have been applied: by an earlier attempt, or by its coordinator.
    pub may_be_applied: bool,
    /// Whether this node has read the key from the other homes for this data type operation, or has started
    /// to.
    pub has_read: bool,
    /// Whether that read has been repeated because this node was cut off.
    pub has_repeated_read: bool,
    /// Whether this node has already removed the key's expired values to make room for this put.
    pub has_expired_values: bool,
    /// What this node has learned by [asking the members](crate::machines::coordinator::history_checks).
    pub pruning: Pruning,
    /// Whether this node coordinates the put only if no other node accepts it. It then waits for its store,
    /// however slow.
    pub is_last_resort: bool,
    /// The nodes that did not answer their offers before this node took the put back.
    pub silent_candidates: Vec<NodeId>,
    /// Whether the key's first reachable home should coordinate the put.
    pub is_ordered: bool,
    /// Whether this node has [asked the other homes](crate::machines::coordinator::retry_checks) about this retry.
    pub has_asked_for_dot: bool,
}

/// What the quorum of a put was computed from.
#[derive(Clone, Debug)]
pub(crate) struct QuorumSource {
    pub cluster_n: u8,
    options: WriteOptions,
}

impl PutRequest {
    pub fn new(key: Key, write: Arc<Write>, needs: Needs, expires_at: Instant) -> Self {
        Self {
            is_ordered: write.condition.is_some(),
            has_asked_for_dot: false,
            key,
            write,
            needs,
            quorum_source: None,
            expires_at,
            offered_until: None,
            may_be_applied: false,
            has_read: false,
            has_repeated_read: false,
            has_expired_values: false,
            pruning: Pruning::AskFirst,
            is_last_resort: false,
            silent_candidates: Vec::new(),
        }
    }

    pub fn is_conditional(&self) -> bool {
        self.write.condition.is_some()
    }

    /// Returns whether only a home with all its data may coordinate the put. A home that loses its disk after its vote
    /// then gets the write back from the coordinator, before it votes again.
    pub fn needs_complete_home(&self) -> bool {
        self.is_conditional() && self.needs.has_majority()
    }

    /// Returns whether another node could take over. A put that needs a home, and has only this one, would have to wait
    /// for this store anywhere.
    pub fn has_other_coordinator(&self, cx: &Cx) -> bool {
        let list = cx.preference_list(&self.key, self.needs.n);
        let candidates = if self.needs.homes_min() > 0 {
            list.homes()
        } else {
            list.nodes()
        };
        candidates
            .iter()
            .any(|node| *node != cx.me() && !cx.env.is_unavailable(*node))
    }

    /// Returns the error for a conditional put that too few homes can vouch for.
    pub fn too_few_homes(&self) -> ClientError {
        ClientError::QuorumUnmet {
            quorum: QuorumKind::Pw,
            needed: self.needs.homes,
            got: 0,
        }
    }

    /// Returns the error for a put whose outcome is unknown.
    pub fn timeout(&self) -> ClientError {
        ClientError::Timeout {
            needed: self.needs.total,
            got: 0,
        }
    }

    /// Records that `needs` follows from a client's `options`.
    pub fn with_options(self, cx: &Cx, options: WriteOptions) -> Self {
        Self {
            is_ordered: self.is_ordered || options.is_ordered,
            quorum_source: Some(QuorumSource {
                cluster_n: cx.n(),
                options,
            }),
            ..self
        }
    }

    pub fn has_lower_n(&self, cx: &Cx) -> bool {
        let source = self.quorum_source.as_ref();
        source.is_some_and(|source| source.cluster_n < cx.env.cluster.homes_per_get())
    }

    /// Computes the quorum again if N has been raised since. Returns `true` if it has been.
    ///
    /// The cluster waits for running puts before it raises N, but not for those of a node that later starts
    /// on a stale disk, such as a restored snapshot.
    pub fn adopt_higher_n(&mut self, cx: &Cx) -> bool {
        let is_outdated = self.has_lower_n(cx);
        let Some(source) = self.quorum_source.as_mut().filter(|_| is_outdated) else {
            return false;
        };

        source.cluster_n = cx.n();
        // The options can only have become invalid if the bucket has fewer homes than before.
        self.needs = Needs::of_write(&source.options, &cx.effective_props(&self.key)).unwrap_or(self.needs);
        true
    }

    /// Adopts today's N if an increase has been cancelled since, and W still fits. Other nodes decline a put
    /// with a higher N than theirs.
    pub fn adopt_lower_n(&mut self, cx: &Cx) {
        let needs = Needs {
            n: self.needs.n.min(cx.n()),
            ..self.needs
        };
        if needs.validate_for(cx.n()).is_ok() {
            self.needs = needs;
        }
    }

    /// Returns the `answer` of another coordinator, or a timeout if it has too few copies for a higher N.
    pub fn acknowledgement(mut self, cx: &Cx, answer: Answer) -> Result<Answer, ClientError> {
        let got = u8::try_from(answer.by.len()).unwrap_or(u8::MAX);
        if self.adopt_higher_n(cx) && got < self.needs.total {
            return Err(ClientError::Timeout {
                needed: self.needs.total,
                got,
            });
        }
        Ok(answer)
    }

    /// Fails a put that this node has not applied.
    ///
    /// Callers read a timeout or an unmet quorum as "the write may have happened", and other errors as "it
    /// has not". So `error` is replaced or marked as a refusal if it would contradict `may_be_applied`.
    pub fn refuse(&self, cx: &mut Cx, caller: Caller, error: ClientError) {
        let leaves_outcome_open = matches!(
            error,
            ClientError::Timeout { .. } | ClientError::QuorumUnmet { .. }
        );

        let error = if self.may_be_applied && !leaves_outcome_open {
            ClientError::QuorumUnmet {
                quorum: QuorumKind::W,
                needed: self.needs.total,
                got: 0,
            }
        } else if !self.may_be_applied && leaves_outcome_open {
            if let Caller::Client(call) = caller {
                cx.refuse(call, error);
                return;
            }
            // This tells a forwarder of any release that it may try another node, which may have a quorum.
            ClientError::NotAMember
        } else {
            error
        };
        answer_caller(cx, caller, Err(error));
    }

    /// Returns the error for a put that needs more nodes, or more homes, than this node [can
    /// reach](Cx::is_unreachable).
    pub fn unreachable_quorum(&self, cx: &Cx) -> Option<ClientError> {
        if !cx.env.liveness.is_probing {
            return None;
        }

        let is_reachable = |node: &NodeId| !cx.is_unreachable(*node);
        let homes = cx
            .placement(&self.key, self.needs.n)
            .homes()
            .into_iter()
            .filter(is_reachable)
            .count();
        let nodes = if self.needs.sloppy {
            cx.env.cluster.remaining_nodes().filter(is_reachable).count()
        } else {
            homes
        };

        if homes < usize::from(self.needs.homes) {
            Some(ClientError::QuorumUnmet {
                quorum: QuorumKind::Pw,
                needed: self.needs.homes,
                got: homes as u8,
            })
        } else if nodes < usize::from(self.needs.total) {
            Some(ClientError::QuorumUnmet {
                quorum: QuorumKind::W,
                needed: self.needs.total,
                got: nodes as u8,
            })
        } else {
            None
        }
    }

    /// Returns the update that issues the dot, subject to the size limits of a key. `earlier_dot` is the dot
    /// of an earlier attempt, and `hint_home` the home for which this node stores a hint.
    pub(super) fn update(
        &self,
        cx: &mut Cx,
        earlier_dot: Option<Dot>,
        hint_home: Option<NodeId>,
        policy: Policy,
    ) -> Update {
        let mut write = Arc::clone(&self.write);
        if matches!(write.value, WriteContent::Changed(_)) && cx.env.config.compares_clocks {
            Arc::make_mut(&mut write).expiry_cutoff = Some(cx.cluster_time().for_deletes());
        }
        if needs_exact_deletes(cx, &self.key, &write) {
            Arc::make_mut(&mut write).is_exact = true;
        }
        let bytes_max = match self.write.value {
            WriteContent::Value(_) => cx.env.config.siblings_bytes_max,
            WriteContent::Changed(_) if cx.has(Flaw::DataTypeWithoutLimit) => None,
            WriteContent::Changed(_) => cx.env.config.data_type_bytes_max,
        };
        let pruning = if cx.env.config.truncates_histories {
            Pruning::Always
        } else {
            self.pruning.clone()
        };

        Update::Coordinate {
            write,
            earlier_dot,
            // A dot is an *actor* and its counter. The store takes this new actor if it cannot continue the
            // record's own, such as one from before the boot (run of the store) `continuous_since`.
            new_actor: cx.next_actor(),
            continuous_since: cx.continuous_since(),
            past_entries_max: past_entries_max(cx, &self.key, &self.write.value),
            pruning,
            hint_home,
            policy,
            flaw: cx.env.config.flaw,
            bytes_max,
            kept_ids: request_ids_to_keep(cx, &self.write, hint_home),
            writer: Some(cx.writer()),
        }
    }
}

/// Returns whether `write` must keep the totals of the counters that it removes, and be refused if it cannot.
fn needs_exact_deletes(cx: &Cx, key: &Key, write: &Write) -> bool {
    if let WriteContent::Changed(mutation) = &write.value {
        return mutation.op.removes_fields() || mutation.op.kind() == Kind::GSet;
    }

    let covers_change = write
        .context
        .0
        .actor_entries()
        .iter()
        .any(|dot| dot.actor.is_change_lane());
    let is_of_gsets = || {
        let of_type = cx.env.cluster.props_of_type(key.bucket_type());
        of_type.is_some_and(|props| props.datatype == Some(Datatype::Gset))
    };
    write.read_counts.is_some() || (covers_change && !is_of_gsets())
}

/// Returns the request IDs that a data type must keep, because another member may have applied the same
/// requests.
fn request_ids_to_keep(cx: &Cx, write: &Write, hint_home: Option<NodeId>) -> Option<KeptIds> {
    let WriteContent::Changed(mutation) = &write.value else {
        return None;
    };

    let limit = request_ids_in_outage(cx, hint_home);
    match mutation.op.kind() {
        Kind::Counter => limit.map(KeptIds::UpTo),
        // A HyperLogLog must keep its recent adds unless the read before this update has found every delete.
        Kind::Hll if !Reports::majority_suffices(cx) => Some(KeptIds::Logged(Some(KEPT_REQUESTS_MAX))),
        Kind::Set | Kind::Map | Kind::GSet | Kind::Hll => Some(KeptIds::Logged(limit)),
    }
}

/// Returns how many request IDs this node keeps in a value, or `None` if it is in contact with all members.
fn request_ids_in_outage(cx: &Cx, hint_home: Option<NodeId>) -> Option<usize> {
    // The homes store no hints for a fallback, so their reports prove nothing.
    if hint_home.is_some() {
        return Some(KEPT_REQUESTS_MAX);
    }

    // A peer that refuses connections has no running process, and so counts no more requests. Three runs of
    // `REQUESTS_MAX` IDs are then enough: those just before it stopped, those just after, and the latest.
    let needed_for = |peer| {
        if cx.env.liveness.refuses_connections(peer) {
            3 * REQUESTS_MAX
        } else {
            KEPT_REQUESTS_MAX
        }
    };
    cx.env.reports.out_of_touch(cx.me()).map(needed_for).max()
}

/// Returns the length to which the causal history of a write is pruned.
///
/// Data types are exempt. If a second delete forgot versions that the first one replaced, a stale replica
/// could bring them back. A tombstone does not show what kind of value it replaced, so the bucket type
/// decides, even for plain writes and deletes.
///
/// Operations keep their full history too. Otherwise a stale replica could bring back the elements of a
/// deleted HyperLogLog or gset that has no dots. The clock inside the value has the same entries, and is
/// never pruned either.
fn past_entries_max(cx: &Cx, key: &Key, value: &WriteContent) -> u32 {
    let of_type = cx.env.cluster.props_of_type(key.bucket_type());
    let is_of_data_type = of_type.is_some_and(|props| props.datatype.is_some());
    match value {
        WriteContent::Value(_) if !is_of_data_type => cx.env.config.past_entries_max,
        WriteContent::Value(_) | WriteContent::Changed(_) => u32::MAX,
    }
}
