//! The coordinator's side of a get (sections 4.5 and 4.8 of the Dynamo paper).
//!
//! 1. [`Gets::start`] sends a read to each of the key's N *homes*, its primary replicas. If a home is
//!    suspected to be down, the next fallback in the preference list is asked as well, because it may hold a
//!    hinted copy.
//! 2. [`Gets::on_read_reply`] merges each reply into the result. Concurrent versions survive as siblings.
//! 3. Once R nodes have replied, the client gets the result. [`next_step`] decides that.
//! 4. Once all have replied, [read repair](repair) updates the homes that were behind.
//!
//! Any node can coordinate a get. The modules beside this path can be skipped on a first reading:
//!
//! | module | handles |
//! |---|---|
//! | [`sloppy`] | a quorum that the homes alone cannot meet |
//! | [`timeouts`] | replicas that do not reply |
//! | [`digests`] | large values, which only one replica sends in full |
//! | [`hedging`] | read policies that delay some of the reads |
//! | [`n_val`] | buckets with fewer than N replicas, now or earlier |
//! | [`stale_homes`] | replicas that may have missed a write |
//! | [`search`] | homes that have refused writes, which only fallbacks may have |
//! | [`overload`] | replicas that reject reads |

mod digests;
mod hedging;
mod inspection;
mod n_val;
mod next_step;
mod overload;
mod planted_bugs;
mod repair;
mod replica_read;
mod search;
mod sloppy;
mod stale_homes;
mod timeouts;

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use self::digests::Digests;
use self::hedging::Hedging;
use self::n_val::OtherHomes;
use self::next_step::Step;
use self::replica_read::ReplicaRead;
use self::search::Search;
pub(crate) use self::sloppy::SloppyReads;
use self::timeouts::Timing;
use super::conditional::ConditionalPut;
use crate::env::cx::Cx;
use crate::env::deadlines::Timer;
use crate::env::peer_requests::Requester;
use crate::env::waiters::Waiter;
use crate::io::boundary::Answer;
use crate::io::boundary::event::Event;
use crate::io::boundary::reply::{ClientError, Overload};
use crate::io::message::ReplicaError;
use crate::io::message::envelope::Message;
use crate::io::quorum::{GetNeeds, NotFoundRules, Role, Tally};
use crate::io::read_policy::ReadOutcome;
use crate::io::storage::request::StorageOp;
use crate::model::deque_map::DequeMap;
use crate::model::flaw::Flaw;
use crate::model::id::{CallId, NodeId, OpId};
use crate::model::key::Key;
use crate::model::listing::ListingError;
use crate::model::ring::RingVersion;
use crate::model::time::Instant;
use crate::model::version::{Policy, Siblings};

/// The gets that this node coordinates.
#[derive(Debug, Default)]
pub(crate) struct Gets {
    running: DequeMap<OpId, Box<Get>>,
    /// When each peer last rejected a read because it was overloaded.
    rejected_at: BTreeMap<NodeId, Instant>,
    /// When each peer last replied to a get that had already finished.
    late_at: BTreeMap<NodeId, Instant>,
}

#[derive(Debug)]
struct Get {
    key: Key,
    /// The version of the ring that determined the homes.
    ring: RingVersion,
    /// `None` once the response has been sent.
    caller: Option<GetCaller>,
    /// One entry for each node that was asked.
    reads: Vec<ReplicaRead>,
    /// The fallbacks that have not been asked yet, in the order of the preference list.
    fallbacks: Vec<NodeId>,
    /// The replies that count towards R.
    tally: Tally,
    /// All replies so far, merged under `policy`.
    merged: Siblings,
    policy: Policy,
    not_found: NotFoundRules,
    timing: Timing,
    digests: Digests,
    hedging: Hedging,
    other_homes: OtherHomes,
    search: Search,
}

/// The recipient of a get's result.
#[derive(Clone, Debug)]
pub(crate) enum GetCaller {
    Client {
        call: CallId,
        sloppy_reads: SloppyReads,
        bytes_max: Option<u32>,
    },
    /// A put that has to read the key first.
    Put(Box<ConditionalPut>),
    /// The check of an entry on which the homes of a listing disagree.
    Listing(OpId),
    /// Nobody: the get only serves read repair.
    Repair,
}

impl GetCaller {
    fn accepts_sloppy_read(&self) -> bool {
        matches!(
            self,
            Self::Client {
                sloppy_reads: SloppyReads::Allowed,
                ..
            } | Self::Listing(_)
        )
    }
}

/// The result of a get, for the state machine that was waiting for it.
pub(crate) enum GetResult {
    /// Also has all the replies that the get received, merged, even if it failed.
    Put(Box<ConditionalPut>, Result<Answer, ClientError>, Siblings),
    /// Also holds the size of the largest reply, which can be that of a stale value.
    Listing(OpId, Result<Answer, ListingError>, u64),
}

impl Gets {
    /// Starts a get by sending reads to the homes of `key`.
    pub fn start(
        &mut self,
        cx: &mut Cx,
        caller: GetCaller,
        key: Key,
        get_needs: GetNeeds,
        expires_at: Instant,
    ) {
        let op = cx.next_request(Requester::Gets);
        cx.env.retry_budget.on_request();

        let GetNeeds { needs, not_found } = get_needs;
        let list = cx.preference_list(&key, needs.n);
        let other_homes = OtherHomes::of(cx, &key, needs.n);
        let hedging = if matches!(caller, GetCaller::Client { .. }) && other_homes.is_empty() {
            Hedging::plan(cx, op, list.homes(), needs)
        } else {
            Hedging::default()
        };
        let digests = Digests::new(
            cx,
            &key,
            list.homes().iter().copied().filter(|home| !hedging.delays(*home)),
        );

        let mut get = Get {
            ring: cx.env.cluster.ring.version(),
            caller: Some(caller),
            reads: Vec::with_capacity(usize::from(needs.n)),
            fallbacks: if needs.sloppy {
                list.fallbacks().to_vec()
            } else {
                Vec::new()
            },
            tally: Tally::new(needs),
            merged: Siblings::default(),
            policy: cx.policy(&key),
            not_found,
            timing: Timing::new(cx, expires_at),
            digests,
            hedging,
            other_homes,
            search: Search::default(),
            key,
        };

        get.send_first_reads(cx, op, list.homes());
        // If this node is the only home and has rejected the read, no reply will advance the get.
        if get.have_all_replied() {
            get.timing.timer_at = cx.time();
        }

        cx.arm(get.timing.timer_at, Timer::Get(op));
        self.running.insert(op, Box::new(get));
    }

    /// Handles the reply of one replica, which may be this node.
    pub fn on_read_reply(
        &mut self,
        cx: &mut Cx,
        from: NodeId,
        op: OpId,
        result: Result<Siblings, ReplicaError>,
    ) -> Option<GetResult> {
        let get = self.running.get_mut(&op)?;
        get.record_latency(cx, op, from, &result);
        if result == Err(ReplicaError::Overloaded) && get.has_asked_as_home(from) {
            self.rejected_at.insert(from, cx.time());
        }

        if result.is_err() && cx.has(Flaw::ErrorsAreVotes) {
            get.tally.add_vote(from, Role::Home);
        }
        get.note_repeated_reply(from, &result);
        get.add_reply(cx, from, result);
        self.advance(cx, op)
    }

    /// Responds once the quorum is met, and finishes the get once all replies have arrived.
    fn advance(&mut self, cx: &mut Cx, op: OpId) -> Option<GetResult> {
        let get = self.running.get_mut(&op)?;
        get.follow_policy(cx);
        get.resolve_digests(cx, op);
        if get.caller.is_none() {
            if get.have_all_replied() {
                self.finish(cx, op);
            }
            return None;
        }

        let result = match get.excess() {
            Some(error) => {
                get.merged = Siblings::default();
                Err(error)
            }
            None => get.take_steps(cx, op)?,
        };
        if let Ok(answer) = &result {
            get.report_siblings(cx, answer);
        }
        let is_before_update = get.is_read_before_update();
        let is_over = result.is_err() || is_before_update || get.have_all_replied();
        let checked = get.respond(cx, result);
        get.hedging.disarm(cx, op);

        if is_before_update {
            // The update will send its state to all homes, so they need no repair.
            get.merged = Siblings::default();
        }
        if is_over {
            self.finish(cx, op);
        }
        checked
    }

    fn finish(&mut self, cx: &mut Cx, op: OpId) {
        let Some(mut get) = self.running.remove(&op) else {
            return;
        };

        cx.env.peer_requests.end(op);
        for read in &get.reads {
            cx.env
                .read_planner
                .end_read(cx.now.monotonic, op, read.node, ReadOutcome::Unanswered);
        }

        cx.disarm(get.timing.timer_at, Timer::Get(op));
        get.digests.disarm(cx, op);
        get.hedging.disarm(cx, op);

        get.repair_homes(cx, op);
    }
}

impl Get {
    /// Returns an error if the replies so far take more memory than the client has reserved.
    fn excess(&self) -> Option<ClientError> {
        let Some(GetCaller::Client {
            bytes_max: Some(bytes_max),
            ..
        }) = self.caller
        else {
            return None;
        };
        let limit = u32::try_from(self.merged.memory_bytes()).unwrap_or(u32::MAX);
        (limit > bytes_max).then_some(ClientError::Overloaded {
            limit,
            cause: Overload::Memory,
        })
    }

    /// Returns the result for the caller, or `None` if the get has to wait.
    fn take_steps(&mut self, cx: &mut Cx, op: OpId) -> Option<Result<Answer, ClientError>> {
        loop {
            self.send_further_reads(cx, op);
            match self.next_step(cx) {
                Step::Wait => return None,
                Step::CountEmptyNodes => self.count_empty_nodes(cx),
                Step::AskFallback { needs_budget } => {
                    if !needs_budget || cx.try_spend_retry_budget() {
                        self.fallbacks.retain(|node| !cx.is_unreachable(*node));
                        self.read_from_fallback(cx, op);
                    }
                    return None;
                }
                Step::AskAllFallbacks => self.read_from_all_fallbacks(cx, op),
                Step::AskHomesAgain => self.read_homes_again(cx, op),
                Step::Respond => return Some(Ok(self.response())),
                Step::Fail(error) => return Some(Err(error)),
            }
        }
    }

    fn send_first_reads(&mut self, cx: &mut Cx, op: OpId, homes: &[NodeId]) {
        for &home in homes {
            if !self.hedging.delays(home) {
                self.read_from_home(cx, op, home);
            }
        }
        self.send_delayed_reads(cx, op);
        self.read_from_former_homes(cx, op);

        // Under a sloppy quorum, a fallback may have a delete that the homes have missed.
        if self.is_read_before_update() && !self.majority_suffices(cx) {
            self.read_from_fallback(cx, op);
        }
    }

    fn send_further_reads(&mut self, cx: &mut Cx, op: OpId) {
        if !self.has_quorum()
            || self.lacks_intact_homes(cx)
            || self.awaits_versions(cx)
            || self.must_search(cx)
        {
            self.send_delayed_reads(cx, op);
        }
        if self.has_quorum() && self.must_search_other_homes(cx) {
            self.read_from_first_homes(cx, op, cx.env.cluster.homes_per_get());
        }
    }

    /// Reads from `home` even if it is suspected, because a reply would prove that it is alive.
    fn read_from_home(&mut self, cx: &mut Cx, op: OpId, home: NodeId) {
        self.send_read(cx, op, home, Role::Home);
        if home != cx.me() && cx.env.is_unavailable(home) {
            self.read_from_fallback(cx, op);
        }
    }

    /// Reads from the next fallback, preferably one that is not suspected.
    fn read_from_fallback(&mut self, cx: &mut Cx, op: OpId) {
        if self.fallbacks.is_empty() {
            return;
        }

        let available = self
            .fallbacks
            .iter()
            .position(|&node| !cx.env.is_unavailable(node));
        let fallback = self.fallbacks.remove(available.unwrap_or(0));
        self.send_read(cx, op, fallback, Role::Fallback);
    }

    fn send_read(&mut self, cx: &mut Cx, op: OpId, node: NodeId, role: Role) {
        let is_local = node == cx.me();
        let needs_state = is_local || self.digests.source == Some(node);
        let mut read = ReplicaRead::new(node, role, cx.time(), needs_state);
        if is_local && !cx.admits_read(&self.key) {
            read.reply = Some(Err(ReplicaError::Overloaded));
            self.reads.push(read);
            return;
        }
        self.reads.push(read);
        cx.env.read_planner.on_request(cx.now.monotonic, op, node);
        self.request_copy(cx, op, node, needs_state);
    }

    fn request_copy(&self, cx: &mut Cx, op: OpId, node: NodeId, needs_state: bool) {
        let key = self.key.clone();
        if node == cx.me() {
            cx.storage(
                StorageOp::Read { key },
                Waiter::Get {
                    op,
                    began: cx.copy_status(&self.key),
                },
            );
        } else {
            let request = digests::read_request(cx, op, key, needs_state);
            cx.send(node, Message::Replica(request));
        }
    }

    /// Merges a reply into the result, and counts it towards R.
    ///
    /// "Not found" from a fallback does not count, because a fallback normally does not have the key.
    fn add_reply(&mut self, cx: &Cx, from: NodeId, result: Result<Siblings, ReplicaError>) {
        let Some(read) = self.reads.iter_mut().find(|read| read.node == from) else {
            return;
        };
        if read.reply.is_some() {
            return;
        }

        if let Ok(state) = &result {
            self.merged = self.merged.merge(state, self.policy);
            let counts_empty = read.role == Role::Home && self.not_found.notfound_ok;
            let may_vote = read.role == Role::Home || self.tally.needs().sloppy;
            if counts_empty || (may_vote && !state.is_empty()) {
                self.tally.add_vote(from, read.role);
            }
        }
        read.reply = Some(result);

        if self.reads.iter().filter_map(ReplicaRead::state).count() >= self.tally.needs().total.into() {
            self.timing.met_at.get_or_insert(cx.time());
        }
    }

    /// Merges the replies again if the bucket's policy has changed, because the old policy may have hidden
    /// siblings.
    fn follow_policy(&mut self, cx: &Cx) {
        let policy = cx.policy(&self.key);
        if policy != self.policy {
            let states = self.reads.iter().filter_map(ReplicaRead::state);
            self.merged = states.fold(Siblings::default(), |merged, state| merged.merge(state, policy));
            self.policy = policy;
        }
    }

    fn report_siblings(&self, cx: &mut Cx, response: &Answer) {
        let count = u32::try_from(response.siblings.versions().len()).unwrap_or(u32::MAX);
        if count > 1 && !matches!(self.caller, Some(GetCaller::Repair | GetCaller::Listing(_))) {
            cx.event(Event::SiblingsRead {
                key: self.key.clone(),
                count,
            });
        }
    }

    fn response(&self) -> Answer {
        Answer::new(&self.merged, self.policy, None, self.tally.by().to_vec())
    }

    fn respond(&mut self, cx: &mut Cx, result: Result<Answer, ClientError>) -> Option<GetResult> {
        if result.is_ok() && !cx.has(Flaw::ErrorsAreVotes) {
            self.assert_options_are_met(cx);
        }

        // The remaining replies only serve read repair.
        self.timing.expires_at = self
            .timing
            .expires_at
            .min(cx.time() + cx.env.config.request_timeout);

        match self.caller.take()? {
            GetCaller::Client { call, .. } => {
                cx.reply(call, result);
                None
            }
            GetCaller::Repair => None,
            GetCaller::Listing(op) => {
                let partition = cx.env.cluster.ring.partition(self.key.token());
                let states = self.reads.iter().filter_map(ReplicaRead::state);
                Some(GetResult::Listing(
                    op,
                    result.map_err(|_| ListingError::Uncovered { partition }),
                    states.map(Siblings::value_bytes).max().unwrap_or(0),
                ))
            }
            GetCaller::Put(put) => Some(GetResult::Put(put, result, self.merged.clone())),
        }
    }
}
