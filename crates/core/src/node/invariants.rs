//! The invariants of a node: those of each state machine, and that finished operations leave nothing in the
//! shared tables.
//!
//! Production nodes skip these checks, but keep the assertions about their own decisions, such as that a put has
//! one coordinator. No external input may trigger those. Most bugs in such rules would lose a write only after a
//! second fault, so an assertion reveals them much sooner.

use super::{Machines, Node};
use crate::env::deadlines::Timer;
use crate::env::invariants::Inspection;
use crate::env::peer_requests::Requester;
use crate::model::id::OpId;

impl Node {
    /// Checks the invariants that must hold between two inputs. Simulators and tests call this after each
    /// [`Node::handle`], so it allocates nothing, and only samples a few entries of each table.
    ///
    /// # Panics
    ///
    /// Panics if the state is inconsistent. The checks assume that peers follow the protocol, so do not call
    /// this in production.
    pub fn check_invariants(&self) {
        // A node that quarantines its disk stops in the middle of an input.
        if self.startup.has_stopped() {
            return;
        }

        self.env.check_invariants();
        if self.startup.is_serving() {
            assert!(
                self.machines.postponed.is_empty(),
                "a serving node postpones timers"
            );
        }
        self.machines.check_invariants(&Inspection {
            env: &self.env,
            postponed: &self.machines.postponed,
        });
    }
}

impl Machines {
    fn check_invariants(&self, node: &Inspection) {
        self.gets.check_invariants(node);
        self.puts.check_invariants(node);
        self.forwards.check_invariants(node);
        self.offers.check_invariants(node);
        self.hints.check_invariants(node);
        self.exchanges.check_invariants(node);
        self.handoff.check_invariants(node);
        self.reaper.check_invariants(node);
        self.sweeper.check_invariants(node);
        self.rebuilder.check_invariants(node);
        self.rescue.check_invariants(node);
        self.gossip.check_invariants(node);
        self.failure_detector.check_invariants(node);
        self.listings.check_invariants(node);

        assert!(
            self.waiting_clients.len() <= node.env.config.requests_max as usize,
            "the waiting clients exceed requests_max"
        );
        if self.requests_running() == 0 {
            assert!(
                node.env.waiting_forwarders.is_empty(),
                "a forwarded put has ended without a reply"
            );
        }

        if let Some(&(_, timer)) = node.env.deadlines.first() {
            assert!(
                self.may_await_timer(timer),
                "the timer {timer:?} outlives its operation"
            );
        }
        if let Some((op, requester)) = node.env.peer_requests.oldest() {
            assert!(
                self.may_await_reply(op, requester),
                "a request of {requester:?} outlives its operation"
            );
        }
    }

    fn may_await_timer(&self, timer: Timer) -> bool {
        match timer {
            Timer::Get(op) | Timer::GetState(op) | Timer::Hedge(op) => self.gets.contains(op),
            Timer::Put(op) => self.puts.contains(op),
            Timer::CopyCheck(op) => self.copy_checks.contains(op),
            Timer::HistoryCheck(op) => self.history_checks.contains(op),
            Timer::RetryCheck(op) => self.retry_checks.contains(op),
            Timer::Forward(op) => self.forwards.contains(op),
            Timer::Offer(ticket) => self.offers.contains(ticket),
            Timer::Listing(call) => self.listings.contains(call),
            Timer::ListingPage(_) => self.listings.running() > 0,
            // Background work tolerates timers that it no longer needs.
            _ => true,
        }
    }

    fn may_await_reply(&self, op: OpId, requester: Requester) -> bool {
        match requester {
            Requester::Gets => self.gets.contains(op),
            Requester::Puts => self.puts.contains(op),
            Requester::Forwards => self.forwards.contains(op),
            Requester::Hints(home) => self.hints.awaits_reply(home, op),
            Requester::Exchange(exchange) => self.exchanges.awaits_reply(exchange, op),
            Requester::Rebuilder => self.rebuilder.awaits_reply(op),
            Requester::Rescue => self.rescue.awaits_reply(op),
            Requester::Handoff => self.handoff.awaits_reply(op),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::env::cx::Env;
    use crate::env::deadlines::Deadlines;
    use crate::io::boundary::output::Outbox;
    use crate::machines::test_node::TestNode;
    use crate::model::id::NodeId;
    use crate::model::time::{Instant, Now, WallTime};

    fn check_after(change: impl FnOnce(&mut Env)) {
        let TestNode { env, now, .. } = TestNode::new();
        let now = Now {
            monotonic: now,
            wall: WallTime(0),
        };
        let mut node = Node::start(env.config, env.boot, now, &mut Outbox::new());
        change(&mut node.env);
        node.check_invariants();
    }

    #[test]
    fn a_node_that_has_just_started_is_consistent() {
        check_after(|_| {});
    }

    #[test]
    #[should_panic(expected = "no timer")]
    fn a_lost_timer_is_caught() {
        check_after(|env| env.deadlines = Deadlines::default());
    }

    #[test]
    #[should_panic(expected = "outlives its operation")]
    fn a_leaked_timer_is_caught() {
        check_after(|env| env.deadlines.arm(Instant(0), Timer::Put(OpId(1))));
    }

    #[test]
    #[should_panic(expected = "a request of Gets outlives")]
    fn a_leaked_request_is_caught() {
        check_after(|env| env.peer_requests.add(OpId(1), Requester::Gets));
    }

    #[test]
    #[should_panic(expected = "hints but no delivery")]
    fn a_hint_without_delivery_is_caught() {
        check_after(|env| env.hint_totals.add(NodeId(2), 1));
    }

    #[test]
    #[should_panic(expected = "ended without a reply")]
    fn a_forgotten_forwarder_is_caught() {
        check_after(|env| _ = env.waiting_forwarders.insert((NodeId(2), OpId(1))));
    }
}
