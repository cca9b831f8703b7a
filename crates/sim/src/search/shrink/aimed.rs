//! Shrinking of faults that are triggered by an event.

use super::Search;
use crate::scenario::Span;
use crate::scenario::faults::{Fault, FaultKind, Trigger};

/// Removes the parts of each `after` fault one by one, then tests whether the remaining parts need the
/// trigger at all.
pub fn simplify_aimed_faults(search: &mut Search<'_>) {
    for index in (0..search.best.fault.len()).rev() {
        for part in (0..search.best.fault[index].parts().len()).rev() {
            let mut candidate = search.best.clone();
            if let FaultKind::After { then, .. } = &mut candidate.fault[index].kind {
                then.remove(part);
                search.try_two_seeds(&candidate);
            }
        }

        let mut candidate = search.best.clone();
        // Without waiting for the cluster to heal, two losses would exceed the fault budget.
        if let Fault {
            at,
            kind: FaultKind::After { event, then, .. },
            ..
        } = candidate.fault.remove(index)
            && event != Trigger::Healed
        {
            let at_fixed_time = |fault: Fault| {
                let when = Span::from_ns(at.ns().saturating_add(fault.at.ns()));
                fault.struck_at(when)
            };
            candidate
                .fault
                .splice(index..index, then.into_iter().map(at_fixed_time));
            search.try_two_seeds(&candidate);
        }
    }
}
