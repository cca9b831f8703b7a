//! Serves the requests of an application as a node's servers would, on the simulated cluster.
//!
//! The steps of a request are those of `cartwheel_riak::serve`. Each step for a key travels from the client to the node and back, so a
//! request of several steps takes a little longer than on a real node.

mod http;
mod node;
mod pb;

use std::collections::BTreeMap;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

use cartwheel_core::Key;
use cartwheel_core::id::CallId;
use cartwheel_riak::props::OwnerProps;
use cartwheel_riak::serve::{self, Step};
use cartwheel_sim::application::{AppInput, AttemptFailure, Cluster, Link, Ticket};

use self::node::{Answered, Question, SimulatedNode};
use crate::program::{Reply, Request};
use crate::story::Story;

/// A ticket with this bit belongs to the timeout of a request.
const TIMEOUT: Ticket = 1 << 62;

pub struct Gateway {
    n: u8,
    requests: BTreeMap<Ticket, Served>,
    /// These replies come when their tickets are woken.
    on_their_way: BTreeMap<Ticket, Reply>,
}

struct Served {
    client: usize,
    node: u32,
    questions: Rc<SimulatedNode>,
    steps: Pin<Box<dyn Future<Output = Reply>>>,
    /// The last step for a key.
    call: Option<(CallId, Key)>,
    has_reached_node: bool,
}

impl Gateway {
    pub fn new(n: u8) -> Self {
        Self { n, requests: BTreeMap::new(), on_their_way: BTreeMap::new() }
    }

    pub fn send(
        &mut self,
        (cluster, story): (&mut Cluster<'_, '_>, &mut Story),
        (ticket, client, node): (Ticket, usize, u32),
        request: Request,
        timeout_ns: Option<u64>,
    ) {
        let questions = Rc::new(SimulatedNode::new(self.n, node, ticket));
        let asked = Rc::clone(&questions);
        let steps = Box::pin(async move {
            match request {
                Request::Connect => Reply::Done,
                Request::Frame(frame) => Reply::Frames(pb::serve(&asked, frame).await),
                Request::Http(request) => Reply::Http(Box::new(http::serve(&asked, *request).await)),
            }
        });
        if let Some(timeout_ns) = timeout_ns {
            cluster.wake(ticket | TIMEOUT, timeout_ns);
        }
        self.requests
            .insert(ticket, Served { client, node, questions, steps, call: None, has_reached_node: false });
        self.advance(cluster, story, ticket);
    }

    pub fn sleep(&mut self, cluster: &mut Cluster<'_, '_>, ticket: Ticket, ns: u64) {
        self.reply_after(cluster, ticket, ns, Reply::Done);
    }

    /// Returns whether the request was still running.
    pub fn abandon(&mut self, cluster: &mut Cluster<'_, '_>, story: &mut Story, ticket: Ticket) -> bool {
        let served = self.requests.remove(&ticket);
        if let Some((call, _)) = served.as_ref().and_then(|served| served.call.as_ref()) {
            cluster.abandon(*call);
        }
        story.end_request(ticket, || "no response in time".into());
        self.on_their_way.remove(&ticket).is_some() || served.is_some()
    }

    /// Returns the reply that reaches its client now, if there is one.
    pub fn handle(
        &mut self,
        cluster: &mut Cluster<'_, '_>,
        story: &mut Story,
        input: AppInput,
    ) -> Option<(Ticket, Reply)> {
        let (ticket, answered) = match input {
            AppInput::Woken(ticket) if ticket & TIMEOUT != 0 => {
                let ticket = ticket & !TIMEOUT;
                return self.abandon(cluster, story, ticket).then_some((ticket, Reply::TimedOut));
            }
            AppInput::Woken(ticket) => return Some((ticket, self.on_their_way.remove(&ticket)?)),
            AppInput::Executed(ticket, result) => {
                story.end_execution(ticket, &result);
                match result {
                    Ok(answer) => {
                        let served = self.requests.get(&ticket)?;
                        let (_, key) = served.call.as_ref()?;
                        // The node may have stopped while its response was on the way.
                        let status = std::iter::once(served.node)
                            .chain(0..self.n.into())
                            .find_map(|node| cluster.status(node));
                        let homes = status.map_or(0, |status| status.homes_among(key, &answer.by));
                        (ticket, Answered::Executed(Ok(serve::Reply { answer, homes })))
                    }
                    Err(AttemptFailure::Error(error)) => (ticket, Answered::Executed(Err(error))),
                    Err(failure) => {
                        let served = self.requests.remove(&ticket)?;
                        let is_refused = failure == AttemptFailure::Unreachable && !served.has_reached_node;
                        return Some((ticket, if is_refused { Reply::Refused } else { Reply::Broken }));
                    }
                }
            }
            AppInput::Listed(ticket, result) => {
                story.end_listing(ticket, &result);
                (ticket, Answered::Listed(result))
            }
            AppInput::Changed(ticket, result) => (ticket, Answered::Changed(result)),
            AppInput::Start | AppInput::Visit(_) | AppInput::Converged => return None,
        };
        let served = self.requests.get_mut(&ticket)?;
        served.has_reached_node = true;
        served.questions.answer(answered);
        Some((ticket, self.advance(cluster, story, ticket)?))
    }

    /// Runs the steps of a request until one has to wait. It returns the reply only if the last step has brought it to the client.
    fn advance(&mut self, cluster: &mut Cluster<'_, '_>, story: &mut Story, ticket: Ticket) -> Option<Reply> {
        loop {
            let served = self.requests.get_mut(&ticket)?;
            let (client, node) = (served.client, served.node);
            let question = match served.steps.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
                Poll::Ready(reply) if served.call.is_some() => {
                    return self.requests.remove(&ticket).map(|_| reply);
                }
                Poll::Ready(reply) => {
                    if let Some(ns) = self.round_trip_ns(cluster, ticket) {
                        self.reply_after(cluster, ticket, ns, reply);
                    }
                    return None;
                }
                Poll::Pending => served.questions.take_question(),
            };
            match question {
                Question::Execute(Step { request, key, op, timeout, is_get_for_write }) => {
                    story.begin_execution(cluster.now_ns(), (ticket, client, node), (request, &key, &op));
                    let execute = if is_get_for_write { Cluster::get_for_write } else { Cluster::execute };
                    let call = execute(cluster, ticket, (client, node), (request, key.clone(), op), timeout);
                    served.call = Some((call, key));
                }
                Question::Props(owner) if let Some(status) = cluster.status(node) => {
                    let props = status
                        .cluster()
                        .has_type(owner.bucket_type())
                        .then(|| OwnerProps::of(&status, &owner, "n1".into()));
                    served.questions.answer(Answered::Props(props.map(Box::new), status.serves()));
                    continue;
                }
                Question::Props(_) => _ = self.round_trip_ns(cluster, ticket),
                Question::List(listing) => {
                    self.round_trip_ns(cluster, ticket)?;
                    story.begin_listing(cluster.now_ns(), (ticket, client, node), &listing.query);
                    cluster.list(ticket, node, listing);
                }
                Question::Change(op) => {
                    self.round_trip_ns(cluster, ticket)?;
                    cluster.change(ticket, node, op);
                }
            }
            return None;
        }
    }

    /// Returns `None` if the request cannot reach its node. Then its client is refused, or waits in vain.
    fn round_trip_ns(&mut self, cluster: &mut Cluster<'_, '_>, ticket: Ticket) -> Option<u64> {
        let served = self.requests.get_mut(&ticket)?;
        match cluster.link(served.client, served.node) {
            Link::Open(ns) => return Some(ns),
            Link::Refused(ns) => {
                let reply = if served.has_reached_node { Reply::Broken } else { Reply::Refused };
                self.reply_after(cluster, ticket, ns, reply);
            }
            Link::Cut => {}
        }
        None
    }

    fn reply_after(&mut self, cluster: &mut Cluster<'_, '_>, ticket: Ticket, ns: u64, reply: Reply) {
        self.requests.remove(&ticket);
        self.on_their_way.insert(ticket, reply);
        cluster.wake(ticket, ns);
    }
}
