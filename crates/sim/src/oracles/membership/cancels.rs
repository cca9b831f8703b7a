//! Part of `RingConverge`: the ring of a cancel has a higher epoch than the next step of the change that it
//! cancels. Otherwise fingerprints would decide whether the cancel beats that step, if another member takes it.

use cartwheel_check::ViolationKind;
use cartwheel_core::id::NodeId;
use cartwheel_core::ring::Ring;

use crate::oracles::Findings;
use crate::oracles::findings::found;
use crate::scenario::invariant::Invariant;
use crate::util::words::seconds;

/// Checks the ring `after` with which `node` has cancelled the change of the ring `before`.
pub fn check(at_ns: u64, node: NodeId, before: &Ring, after: &Ring, findings: &mut Findings) {
    let next_step = before.advanced().version();
    let cancel = after.version();
    if cancel.epoch <= next_step.epoch {
        let facts = found(ViolationKind::Other, node, at_ns);
        findings.add(Invariant::RingConverge, facts, || {
            let at = seconds(at_ns);
            format!("{node} cancelled a change at {at} with {cancel}, which need not win against {next_step}")
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cancel_must_outrank_the_next_step() {
        let ring = |nodes: [u64; 3]| Ring::new(&nodes.map(NodeId), 8, 3).unwrap();
        let copying = ring([1, 2, 3]).moving_to(ring([1, 2, 4]).owners().to_vec());
        let violations = |after: &Ring| {
            let mut findings = Findings::default();
            check(0, NodeId(1), &copying, after, &mut findings);
            findings.violations(Invariant::RingConverge).count
        };

        assert_eq!(violations(&copying.advanced()), 1);
        assert_eq!(violations(&copying.advanced().advanced()), 0);
    }
}
