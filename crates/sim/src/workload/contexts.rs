//! The choice of the read whose context a write carries: that of its own visit, an earlier one, or one of
//! another key.

use cartwheel_core::Answer;
use cartwheel_core::version::Siblings;

use super::clients::Clients;
use crate::scenario::{ContextSpec, Probability};
use crate::streams::Stream;

impl Clients {
    /// Returns the read that `client` uses instead of `read`, with its time, if the visit has a stale or
    /// foreign context.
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
            // Contexts pass only to keys with higher numbers. If one came back to its own key inside another
            // context, it would legitimately supersede versions that its client never saw.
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

/// Consumes no random number if the probability is 0, so that a disabled setting does not change the run of a
/// seed.
pub(super) fn happens(stream: &mut Stream, probability: Probability) -> bool {
    probability.value() > 0.0 && stream.happens(probability.chance())
}
