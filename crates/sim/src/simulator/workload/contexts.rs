//! Chooses the read whose context a write carries: the one of its visit, an earlier one, or one of another key.

use cartwheel_core::Answer;
use cartwheel_core::version::Siblings;

use super::clients::Clients;
use crate::scenario::{ContextSpec, Probability};
use crate::simulator::streams::Stream;

impl Clients {
    /// Returns the read that `client` uses instead of `read`, and the time of that read, if the visit has such a context.
    pub(super) fn choose_other_read(
        &mut self,
        client: usize,
        key: usize,
        read: (&Answer, u64),
    ) -> Option<(Answer, u64)> {
        let state = &mut self.clients[client];
        let mix = &self.spec.requests;
        let visit = &mut state.unusual;
        if !self.scripted && visit.context == ContextSpec::Read {
            if happens(&mut state.stream, mix.stale_context) {
                visit.context = ContextSpec::Stale;
            } else if happens(&mut state.stream, mix.foreign_context) {
                visit.context = ContextSpec::Foreign;
            }
        }
        let other = match visit.context {
            ContextSpec::Read | ContextSpec::None => None,
            ContextSpec::Stale => state.earlier_reads.remove(&key),
            // Contexts only pass to keys with higher numbers. If one came back to its own key inside another context, it
            // would rightly replace versions that its client never saw.
            ContextSpec::Foreign => {
                state.earlier_reads.extract_if(..key, |_, _| true).next().map(|(_, (other, at_ns))| {
                    (Answer { siblings: Siblings::default(), seen: Some(other.context()), ..other }, at_ns)
                })
            }
        };
        if self.scripted || mix.stale_context.value() + mix.foreign_context.value() > 0.0 {
            state.earlier_reads.entry(key).or_insert_with(|| (read.0.clone(), read.1));
        }
        other
    }
}

/// Draws no number for a probability of 0, so that a setting which is off leaves the run of a seed as it is.
pub(super) fn happens(stream: &mut Stream, probability: Probability) -> bool {
    probability.value() > 0.0 && stream.happens(probability.chance())
}
