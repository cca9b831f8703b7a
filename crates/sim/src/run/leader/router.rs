//! The router, which forwards client requests to the leaders and waits for their answers.
//!
//! A router does not fail a request because its leader is down. It waits for the next leader until the
//! request times out.

use std::collections::BTreeMap;
use std::rc::Rc;

use cartwheel_core::id::CallId;
use omnipaxos::ballot_leader_election::Ballot;

use super::Run;
use super::clients::Response;
use super::messages::Message;
use super::nodes::NodeInput;
use super::store::{Outcome, Request};
use crate::scenario::counter::Counter;
use crate::util::index::NodeIndex;

/// The ballot number of each group's first leader.
const FIRST_BALLOT: u32 = 1;

#[derive(Debug, Default)]
pub struct Router {
    /// The pending requests, each with its deadline.
    pub requests: BTreeMap<CallId, (Rc<Request>, u64)>,
    /// The highest known ballot of each group that has had an election. These survive a restart, as they
    /// would in a metadata service.
    ballots: BTreeMap<usize, Ballot>,
}

impl Run<'_> {
    pub(super) fn route(&mut self, node: NodeIndex, call: CallId, request: Rc<Request>, timeout_ns: u64) {
        let leader = self.known_leader(node, request.group);
        if leader != node {
            self.meter.count(Counter::Forwards);
        }
        self.forward((node, leader), call, &request);

        let expires_ns = self.now_ns.saturating_add(timeout_ns);
        self.node(node)
            .router
            .requests
            .insert(call, (request, expires_ns));
        self.await_answer(node, call, expires_ns);
    }

    /// Resends an unanswered request to all homes: a message may have been lost, the leader may have changed,
    /// or only a follower may be able to reach it.
    pub(super) fn on_unanswered(&mut self, node: NodeIndex, call: CallId) {
        let Some((request, expires_ns)) = self.node(node).router.requests.get(&call).cloned() else {
            return;
        };
        if self.now_ns >= expires_ns {
            self.node(node).router.requests.remove(&call);
            self.respond(call, Response::Timeout);
            return;
        }

        for home in self.groups[request.group].homes.clone() {
            self.forward((node, home), call, &request);
        }
        self.await_answer(node, call, expires_ns);
    }

    pub(super) fn on_answer(&mut self, node: NodeIndex, call: CallId, outcome: Outcome) {
        if self.node(node).router.requests.remove(&call).is_some() {
            self.respond(call, Response::Done(outcome));
        }
    }

    /// Records a group's new leader, and immediately sends it the group's pending requests.
    pub(super) fn learn_leader(&mut self, node: NodeIndex, group: usize, ballot: Ballot) {
        let Router { requests, ballots } = &mut self.node(node).router;
        if ballot.n == FIRST_BALLOT || ballots.get(&group).is_some_and(|known| *known >= ballot) {
            return;
        }
        ballots.insert(group, ballot);

        let waiting = requests.iter().filter(|(_, (request, _))| request.group == group);
        let waiting: Vec<_> = waiting
            .map(|(call, (request, _))| (*call, Rc::clone(request)))
            .collect();
        let leader = self.known_leader(node, group);
        for (call, request) in waiting {
            self.forward((node, leader), call, &request);
        }
    }

    fn known_leader(&self, node: NodeIndex, group: usize) -> NodeIndex {
        match self.nodes[node.position()].router.ballots.get(&group) {
            Some(ballot) => self.groups[group].home(ballot.pid),
            None => self.groups[group].first_leader,
        }
    }

    fn forward(&mut self, link: (NodeIndex, NodeIndex), call: CallId, request: &Rc<Request>) {
        self.send(
            link,
            request.group,
            Message::Forward {
                call,
                request: Rc::clone(request),
            },
        );
    }

    /// Waits for an answer, allowing for two round trips: to the leader, and from there to a follower.
    fn await_answer(&mut self, node: NodeIndex, call: CallId, expires_ns: u64) {
        let timeout_ns = self.scenario.cluster.replica_timeout.ns().saturating_mul(2);
        self.schedule_input(
            timeout_ns.min(expires_ns - self.now_ns),
            node,
            NodeInput::Unanswered { call },
        );
    }
}
