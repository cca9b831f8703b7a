//! The part of the `Deadline` invariant that clients see: a request with a timeout gets its response in time.

use std::collections::BTreeMap;
use std::time::Duration;

use cartwheel_check::ViolationKind;
use cartwheel_core::id::{CallId, NodeId};
use cartwheel_core::time::Instant;
use cartwheel_core::{ClientRequest, Input};

use crate::oracles::Findings;
use crate::oracles::facts::{Reply, Scene, Subscriber};
use crate::oracles::findings::found;
use crate::scenario::invariant::Invariant;
use crate::util::words::seconds;

/// The error of a timer on a drifting clock.
const ROUNDING: Duration = Duration::from_micros(1);

#[derive(Debug, Default)]
pub struct TimeoutOracle {
    /// The deadline of each unanswered request, on its node's monotonic clock.
    deadlines: BTreeMap<(NodeId, CallId), Instant>,
}

impl Subscriber for TimeoutOracle {
    fn crashed(&mut self, _: Scene<'_>, node: NodeId) {
        self.deadlines.retain(|(other, _), _| *other != node);
    }

    fn received(&mut self, Scene { snapshot, .. }: Scene<'_>, node: NodeId, input: &Input) {
        if let Input::Client(ClientRequest {
            call,
            timeout: Some(timeout),
            ..
        }) = input
        {
            self.on_request(node, *call, snapshot.monotonic_time(node) + *timeout);
        }
    }

    fn replied(
        &mut self,
        Scene {
            snapshot, findings, ..
        }: Scene<'_>,
        node: NodeId,
        reply: &Reply<'_>,
    ) {
        let at_ns = snapshot.at_ns;
        let up_since_ns = snapshot.process(node).up_since(at_ns).unwrap_or(at_ns);
        let running = Duration::from_nanos(at_ns - up_since_ns);
        self.on_response(
            at_ns,
            (node, reply.call),
            snapshot.monotonic_time(node),
            running,
            findings,
        );
    }
}

impl TimeoutOracle {
    pub fn on_request(&mut self, node: NodeId, call: CallId, deadline: Instant) {
        self.deadlines.insert((node, call), deadline);
    }

    /// Checks a response that `node` sends at `now`, when it has run without a pause for `running`.
    pub fn on_response(
        &mut self,
        at_ns: u64,
        (node, call): (NodeId, CallId),
        now: Instant,
        running: Duration,
        findings: &mut Findings,
    ) {
        let Some(deadline) = self.deadlines.remove(&(node, call)) else {
            return;
        };

        findings.count(Invariant::Deadline, 1);
        let late = now.since(deadline).min(running);
        if late > ROUNDING {
            findings.add(
                Invariant::Deadline,
                found(ViolationKind::Other, node, at_ns),
                || {
                    let [at, late] = [at_ns, late.as_nanos() as u64].map(seconds);
                    format!("{node} responded at {at}, {late} after the request's timeout")
                },
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_may_be_late_only_at_the_end_of_a_pause() {
        let violations = |late_ms, running_ms| {
            let mut oracle = TimeoutOracle::default();
            let mut findings = Findings::default();
            let now = Instant(1) + Duration::from_millis(late_ms);
            oracle.on_request(NodeId(1), CallId(1), Instant(1));
            oracle.on_response(
                0,
                (NodeId(1), CallId(1)),
                now,
                Duration::from_millis(running_ms),
                &mut findings,
            );
            findings.violations(Invariant::Deadline).count
        };

        assert_eq!([violations(0, 9), violations(9, 0), violations(9, 9)], [0, 0, 1]);
    }
}
