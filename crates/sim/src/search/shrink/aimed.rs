//! Shrinks the faults that wait for an event.

use super::Search;
use crate::internal::{Fault, Trigger};
use crate::scenario::Span;

/// Removes the faults of each `after` fault one by one. Then the function tries whether the rest need the event at all.
pub fn simplify_aimed_faults(search: &mut Search<'_>) {
    for index in (0..search.best.fault.len()).rev() {
        for part in (0..search.best.fault[index].parts().len()).rev() {
            let mut candidate = search.best.clone();
            if let Fault::After { then, .. } = &mut candidate.fault[index] {
                then.remove(part);
                search.try_two_seeds(&candidate);
            }
        }
        let mut candidate = search.best.clone();
        // Without the wait for healing, two losses would be beyond the fault budget.
        if let Fault::After { at, event, then, .. } = candidate.fault.remove(index)
            && event != Trigger::Healed
        {
            let at_fixed_time = |fault: Fault| {
                let when = Span::from_ns(at.ns().saturating_add(fault.at().ns()));
                fault.struck_at(when)
            };
            candidate.fault.splice(index..index, then.into_iter().map(at_fixed_time));
            search.try_two_seeds(&candidate);
        }
    }
}
