//! Serves an application's requests on the simulated cluster, as a node's servers would.
//!
//! A request goes through the steps in `cartwheel_riak::serve`. Each step that accesses a key makes a round
//! trip between the client and the node, so a multi-step request takes slightly longer than on a real node.

mod changes;
mod freshness;
mod http;
mod node;
mod pb;
mod steps;
mod traffic;
mod validity;
mod visit_faults;

use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use cartwheel_core::id::CallId;
use cartwheel_core::listing::{Entry, Listing};
use cartwheel_core::version::{Policy, Version};
use cartwheel_core::{Answer, ClientError, ClientOp, Key};
use cartwheel_riak::pb::preference_list;
use cartwheel_riak::props::OwnerProps;
use cartwheel_riak::serve;
use cartwheel_sim::application::{AppInput, AttemptFailure, Cluster, Link, Ticket};
use cartwheel_sim::index::{ClientIndex, NodeIndex};

pub use self::changes::{Change, Changes, Position};
use self::changes::{LateWrites, Positions};
pub use self::freshness::entries_of;
use self::freshness::{Acknowledged, lacks};
#[cfg(feature = "command")]
pub use self::http::Chunks;
use self::node::{Answered, ListingResult, Question, SimulatedNode};
pub use self::pb::Frames;
pub use self::traffic::Traffic;
use self::validity::KeysOfActors;
use self::visit_faults::VisitFaults;
use crate::program::{Definition, Reply, Request, Route, Task};
use crate::run::Variation;
use crate::story::{Story, shown_values};

/// The ticket bit that marks a request's timeout.
const TIMEOUT: Ticket = 1 << 62;

/// A request that reveals a bug in the application.
pub struct InvalidRequest {
    pub ticket: Ticket,
    pub client: usize,
    pub why: String,
}

/// A pause that a client will take in the middle of its visit.
pub struct Pause {
    /// The number of responses until the pause, including the one that it delays.
    pub responses_left: u32,
    pub duration_ns: u64,
}

/// The requests and sleeps of one run's clients.
pub struct Gateway<'a> {
    pub first_invalid: Option<InvalidRequest>,
    /// Request counts by client, which the run drains.
    pub traffic: BTreeMap<usize, Traffic>,
    /// The upcoming pauses, by client.
    pub pauses: BTreeMap<usize, Pause>,
    pub faults: VisitFaults,
    pub last_request_ns: u64,
    definition: &'a Definition,
    keys_of_actors: KeysOfActors,
    n: u8,
    requests: BTreeMap<Ticket, Served>,
    /// Replies that are delivered when their tickets are woken, with that time.
    replies_in_flight: BTreeMap<Ticket, (u64, Reply)>,
    acknowledged: Acknowledged,
    /// The numbering of each client's latest visit.
    positions: BTreeMap<usize, Positions>,
    listings: usize,
    /// The requests whose responses have reached a paused client, so that they can no longer time out.
    paused: BTreeSet<Ticket>,
    variation: Variation,
    late_writes: LateWrites,
}

/// A request in flight.
struct Served {
    client: usize,
    node: u32,
    questions: Rc<SimulatedNode>,
    steps: Pin<Box<dyn Future<Output = Reply>>>,
    /// The latest step that accessed a key.
    call: Option<(CallId, Key)>,
    /// The latest listing, and when it began.
    listing: Option<(Listing, u64)>,
    is_writing: bool,
    has_reached_node: bool,
    /// The versions that had been acknowledged when the current read started.
    expected: Vec<Version>,
    /// The stale and sibling reads that the client will see, unless they only prepare a write.
    reads: Traffic,
    /// The answer that replaces the cluster's.
    other_answer: Option<Answer>,
    /// The result of a step that is not sent to the cluster.
    made_up: Option<Answered>,
    /// Whether the last step has already included the trip back to the client.
    has_returned: bool,
    /// Whether a timeout replaces the acknowledgement of the current write.
    loses_response: bool,
}

/// Whether an input ends a request, or lets its steps continue.
enum Next {
    Deliver(Reply),
    Resume(Answered),
}

/// Returns whether `input` reports that the cluster performed the operation, or rejected it because of the
/// data.
fn is_answer(input: &AppInput) -> bool {
    use ClientError::{Invalid, Refused, SiblingsTooLarge, Unfit};
    match input {
        AppInput::Executed(_, Ok(_)) | AppInput::Listed(_, Ok(_)) | AppInput::Changed(_, Ok(())) => true,
        AppInput::Executed(_, Err(AttemptFailure::Error(error))) => matches!(
            error,
            Unfit(_) | Refused(_) | Invalid(_) | SiblingsTooLarge { .. }
        ),
        _ => false,
    }
}

impl<'a> Gateway<'a> {
    pub fn new(definition: &'a Definition, n: u8, variation: Variation) -> Self {
        Self {
            first_invalid: None,
            traffic: BTreeMap::new(),
            definition,
            keys_of_actors: KeysOfActors::default(),
            n,
            requests: BTreeMap::new(),
            replies_in_flight: BTreeMap::new(),
            acknowledged: Acknowledged::default(),
            positions: BTreeMap::new(),
            listings: 0,
            paused: BTreeSet::new(),
            variation,
            pauses: BTreeMap::new(),
            faults: VisitFaults::default(),
            last_request_ns: 0,
            late_writes: LateWrites::default(),
        }
    }

    /// Returns whether no request or sleep is pending.
    pub fn is_idle(&self) -> bool {
        self.requests.is_empty() && self.replies_in_flight.is_empty() && !self.has_late_writes()
    }

    /// Returns whether an experiment has acknowledged a write that the cluster does not have yet.
    pub fn has_late_writes(&self) -> bool {
        !self.late_writes.is_empty()
    }

    pub fn begin_task(&mut self, task: &Task) {
        self.positions.insert(task.client, Positions::new(task));
    }

    /// Returns when the next sleep ends, unless a request is pending.
    pub fn next_wake_ns(&self) -> Option<u64> {
        if !self.requests.is_empty() {
            return None;
        }
        self.replies_in_flight.values().map(|(at_ns, _)| *at_ns).min()
    }

    /// Starts to serve a request. Its reply comes from a later call of [`Self::handle`].
    pub fn send(
        &mut self,
        cluster: &mut Cluster<'_, '_>,
        story: &mut Story,
        Route { ticket, client, node }: Route,
        request: Request,
        timeout_ns: Option<u64>,
    ) {
        self.last_request_ns = cluster.now_ns();

        let n = cluster
            .status(node)
            .map_or(u8::MAX, |status| status.cluster().homes_per_key());
        let questions = Rc::new(SimulatedNode::new(n, node, ticket));
        let asked = Rc::clone(&questions);
        let steps = Box::pin(async move {
            match request {
                Request::Malformed(status) => Reply::Http(Box::new(http::malformed(&asked, status))),
                Request::Connect => Reply::Done,
                Request::Frame(frame) => Reply::Frames(Box::new(pb::serve(&asked, frame).await)),
                Request::Http(request) => Reply::Http(Box::new(http::serve(&asked, *request).await)),
            }
        });

        if let Some(timeout_ns) = timeout_ns {
            cluster.wake(ticket | TIMEOUT, timeout_ns);
        }
        self.requests.insert(
            ticket,
            Served {
                client,
                node,
                questions,
                steps,
                call: None,
                listing: None,
                is_writing: false,
                has_reached_node: false,
                expected: Vec::new(),
                reads: Traffic::default(),
                other_answer: None,
                made_up: None,
                has_returned: false,
                loses_response: false,
            },
        );
        self.advance(cluster, story, ticket);
    }

    /// Returns the sender of a request in flight.
    pub fn client_of(&self, ticket: Ticket) -> Option<usize> {
        Some(self.requests.get(&ticket)?.client)
    }

    pub fn sleep(&mut self, cluster: &mut Cluster<'_, '_>, ticket: Ticket, ns: u64) {
        self.reply_after(cluster, ticket, ns, Reply::Done);
    }

    /// Cancels a request or a sleep. Returns `true` if it was still running.
    pub fn abandon(&mut self, cluster: &mut Cluster<'_, '_>, story: &mut Story, ticket: Ticket) -> bool {
        let served = self.requests.remove(&ticket);
        if let Some((call, _)) = served.as_ref().and_then(|served| served.call.as_ref()) {
            cluster.abandon(*call);
        }
        story.abandon(cluster.now_ns(), ticket);
        self.replies_in_flight.remove(&ticket).is_some() || served.is_some()
    }

    /// Returns the reply that reaches its client now, if any.
    pub fn handle(
        &mut self,
        cluster: &mut Cluster<'_, '_>,
        story: &mut Story,
        input: AppInput,
    ) -> Option<(Ticket, Reply)> {
        if self.late_writes.handle(cluster, &input) {
            return None;
        }

        let input = self.lose_response(cluster, story, input);
        let is_answer = is_answer(&input);
        let (ticket, next) = match input {
            AppInput::Woken(timer) if timer & TIMEOUT != 0 => {
                let ticket = timer & !TIMEOUT;
                (ticket, self.on_timeout(cluster, story, ticket)?)
            }
            AppInput::Woken(ticket) => (ticket, self.on_woken(ticket)?),
            AppInput::Executed(ticket, result) => {
                story.end_execution(cluster, ticket, &result);
                (ticket, self.on_executed(cluster, ticket, result)?)
            }
            AppInput::Listed(ticket, result) => {
                let is_partial = cluster.take_partial(ticket);
                let served = self.requests.get_mut(&ticket)?;
                let client = served.client;
                let (listing, began_ns) = served.listing.take()?;
                story.end_listing(cluster, ticket, &result);

                let result = match result {
                    Ok(entries) => Ok(self.on_entries(client, &listing, began_ns, entries)),
                    Err(error) => Err(error),
                };
                let listed = ListingResult {
                    entries: result,
                    is_partial,
                };
                (ticket, Next::Resume(Answered::Listed(listed)))
            }
            AppInput::Changed(ticket, result) => (ticket, Next::Resume(Answered::Changed(result))),
            AppInput::Start | AppInput::Visit(_) | AppInput::Converged => return None,
        };
        let answered = match next {
            Next::Deliver(reply) => return Some((ticket, reply)),
            Next::Resume(answered) => answered,
        };

        let served = self.requests.get_mut(&ticket)?;
        served.has_reached_node = true;
        if is_answer {
            *self.traffic.entry(served.client).or_default() += Traffic::answer(served.is_writing);
        }
        served.questions.answer(answered);
        Some((ticket, self.advance(cluster, story, ticket)?))
    }

    fn on_timeout(
        &mut self,
        cluster: &mut Cluster<'_, '_>,
        story: &mut Story,
        ticket: Ticket,
    ) -> Option<Next> {
        if self.paused.contains(&ticket) {
            return None;
        }
        let was_running = self.abandon(cluster, story, ticket);
        was_running.then_some(Next::Deliver(Reply::TimedOut))
    }

    /// Ends the delay of a made-up result, or of a reply in flight.
    fn on_woken(&mut self, ticket: Ticket) -> Option<Next> {
        if let Some(served) = self.requests.get_mut(&ticket)
            && let Some(answered) = served.made_up.take()
        {
            return Some(Next::Resume(answered));
        }
        let (_, reply) = self.replies_in_flight.remove(&ticket)?;
        Some(Next::Deliver(reply))
    }

    fn on_executed(
        &mut self,
        cluster: &mut Cluster<'_, '_>,
        ticket: Ticket,
        result: Result<Answer, AttemptFailure>,
    ) -> Option<Next> {
        let result = match result {
            Ok(answer) => Ok(self.on_answer(cluster, ticket, answer)?),
            Err(AttemptFailure::Error(error)) => Err(serve::Failure {
                error,
                is_not_applied: cluster.take_not_applied(ticket),
            }),
            Err(failure) => {
                let served = self.requests.remove(&ticket)?;
                let is_refused = failure == AttemptFailure::Unreachable && !served.has_reached_node;
                let reply = if is_refused { Reply::Refused } else { Reply::Broken };
                return Some(Next::Deliver(reply));
            }
        };
        Some(Next::Resume(Answered::Executed(result)))
    }

    /// Returns the entries that the client gets.
    fn on_entries(
        &mut self,
        client: usize,
        listing: &Listing,
        began_ns: u64,
        entries: Vec<Entry>,
    ) -> Vec<Entry> {
        let is_stale = self.acknowledged.contradicts(listing, began_ns, &entries);
        self.traffic.entry(client).or_default().stale_reads += u64::from(is_stale);

        self.listings += 1;
        match &self.variation {
            Variation::Listing(index, others) if index + 1 == self.listings => others.clone(),
            _ => entries,
        }
    }

    /// Records a successful step, and returns the answer with which its request continues.
    fn on_answer(
        &mut self,
        cluster: &Cluster<'_, '_>,
        ticket: Ticket,
        answer: Answer,
    ) -> Option<serve::Reply> {
        let served = self.requests.get_mut(&ticket)?;
        let (_, key) = served.call.as_ref()?;
        self.keys_of_actors.learn(key, &answer);

        // The node may have stopped while its response was in flight.
        let status = std::iter::once(served.node)
            .chain(0..self.n.into())
            .find_map(|node| cluster.status(node));

        let siblings = if answer.siblings.versions().len() > 1 {
            shown_values(&answer)
        } else {
            0
        };
        let traffic = self.traffic.entry(served.client).or_default();
        traffic.siblings_max = traffic.siblings_max.max(siblings as u64);

        if served.is_writing {
            self.acknowledged.insert(key, &answer, cluster.now_ns());
            self.faults.on_acknowledged(served.client);
        } else {
            let policy = status.as_ref().map_or(Policy::OneValue, |status| {
                status.effective_props_of_key(key).policy
            });
            let is_stale = served
                .expected
                .iter()
                .any(|version| lacks(&answer, version, policy));
            served.reads.stale_reads += u64::from(is_stale);
            served.reads.sibling_reads += u64::from(siblings > 1);
        }

        let homes = status.map_or(0, |status| status.homes_among(key, &answer.by));
        let answer = served.other_answer.take().unwrap_or(answer);
        Some(serve::Reply { answer, homes })
    }

    /// Runs the steps of a request until one has to wait. Returns the reply only if the last step already
    /// included the trip back to the client.
    fn advance(&mut self, cluster: &mut Cluster<'_, '_>, story: &mut Story, ticket: Ticket) -> Option<Reply> {
        loop {
            let served = self.requests.get_mut(&ticket)?;
            let client = served.client;
            let node = served.node;
            let mut context = Context::from_waker(Waker::noop());
            let question = match served.steps.as_mut().poll(&mut context) {
                Poll::Ready(reply) => return self.finish(cluster, story, ticket, reply),
                Poll::Pending => served.questions.take_question(),
            };

            if !matches!(question, Question::Props(_) | Question::PreferenceList(_)) {
                served.is_writing =
                    matches!(&question, Question::Execute(step) if !matches!(step.op, ClientOp::Get(_)));
                *self.traffic.entry(client).or_default() += Traffic::request(served.is_writing);
            }

            match question {
                Question::Execute(step) => self.execute(cluster, story, Route { ticket, client, node }, step),
                Question::Props(owner) if let Some(status) = cluster.status(node) => {
                    let props = status
                        .cluster()
                        .has_type(owner.bucket_type())
                        .then(|| OwnerProps::of(&status, &owner, "n1".into()));
                    served.questions.answer(Answered::Props {
                        props: props.map(Box::new),
                        is_serving: status.serves(),
                    });
                    continue;
                }
                Question::PreferenceList(key) if let Some(status) = cluster.status(node) => {
                    let list = preference_list(&status, &key, |_| "riak@127.0.0.1".into());
                    served.questions.answer(Answered::PreferenceList(list));
                    continue;
                }
                // The node is down, so the client gets a connection error or no reply.
                Question::Props(_) | Question::PreferenceList(_) => _ = self.try_round_trip(cluster, ticket),
                Question::List(listing) => self.list(cluster, story, Route { ticket, client, node }, listing),
                Question::Change(op) => {
                    self.try_round_trip(cluster, ticket)?;
                    cluster.change(ticket, node, op);
                }
            }
            return None;
        }
    }

    /// Ends a request whose steps have produced `reply`. Returns the reply if it reaches the client now.
    fn finish(
        &mut self,
        cluster: &mut Cluster<'_, '_>,
        story: &mut Story,
        ticket: Ticket,
        reply: Reply,
    ) -> Option<Reply> {
        let served = self.requests.get(&ticket)?;
        *self.traffic.entry(served.client).or_default() += served.reads;

        let type_exists = |name: &[u8]| {
            self.definition
                .bucket_types
                .iter()
                .any(|(declared, _)| declared.as_bytes() == name)
                || cluster.has_type(name)
        };
        if let Some(why) = served.questions.validity.take().complaint(type_exists) {
            self.first_invalid.get_or_insert(InvalidRequest {
                ticket,
                client: served.client,
                why,
            });
            *self.traffic.entry(served.client).or_default() += Traffic::answer(served.is_writing);
        }

        if served.has_reached_node
            && let Some(mut pause) = self.pauses.remove(&served.client)
        {
            if pause.responses_left <= 1 {
                story.note_pause(cluster.now_ns(), served.client, pause.duration_ns);
                self.paused.insert(ticket);
                self.reply_after(cluster, ticket, pause.duration_ns, reply);
                return None;
            }
            pause.responses_left -= 1;
            self.pauses.insert(served.client, pause);
        }

        if served.has_returned {
            self.requests.remove(&ticket);
            return Some(reply);
        }

        let client = served.client;
        let ns = self.try_round_trip(cluster, ticket)?;
        self.traffic.entry(client).or_default().contacts += 1;
        self.reply_after(cluster, ticket, ns, reply);
        None
    }

    /// Returns the round-trip time of a request in nanoseconds, or `None` if it cannot reach its node.
    ///
    /// If the connection is refused, this also ends the request and schedules its error reply. If the link is
    /// cut, the client gets no reply at all.
    fn try_round_trip(&mut self, cluster: &mut Cluster<'_, '_>, ticket: Ticket) -> Option<u64> {
        let served = self.requests.get_mut(&ticket)?;
        match cluster.link(
            ClientIndex::from_position(served.client),
            NodeIndex::new(served.node),
        ) {
            Link::Open(ns) => return Some(ns),
            Link::Refused(ns) => {
                let reply = if served.has_reached_node {
                    Reply::Broken
                } else {
                    Reply::Refused
                };
                self.reply_after(cluster, ticket, ns, reply);
            }
            Link::Cut => {}
        }
        None
    }

    fn reply_after(&mut self, cluster: &mut Cluster<'_, '_>, ticket: Ticket, ns: u64, reply: Reply) {
        self.requests.remove(&ticket);
        self.replies_in_flight
            .insert(ticket, (cluster.now_ns() + ns, reply));
        cluster.wake(ticket, ns);
    }
}
