//! The [planted bugs](crate::model::flaw) in the coordination of a write.

use alloc::borrow::Cow;
use alloc::sync::Arc;

use super::coordinate::actors;
use super::{Record, Write, WriteContent};
use crate::model::datatype::{FieldOp, MapOp, Mutation, Op};
use crate::model::flaw::Flaw;
use crate::model::time::WallTime;
use crate::model::version::{Actor, Context, Dot, Policy, Siblings, pruned_by_counter};

impl Record {
    /// Applies `flaw` to this record, and returns the write to coordinate in place of `write`.
    pub(super) fn apply_planted_bugs<'a>(
        &mut self,
        write: &'a Write,
        new_actor: Actor,
        past_entries_max: usize,
        policy: Policy,
        flaw: Option<Flaw>,
    ) -> Cow<'a, Write> {
        if flaw == Some(Flaw::PruneNewestActor) {
            let past = pruned_by_counter(&write.context.0, &actors(&self.siblings), past_entries_max);
            let context = Context(past);
            return Cow::Owned(Write {
                context,
                ..write.clone()
            });
        }

        if flaw == Some(Flaw::AssignmentIgnoresContext)
            && let WriteContent::Changed(mutation) = &write.value
            && matches!(&mutation.op, Op::Map(op) if op.only_assigns())
        {
            let value = WriteContent::Changed(Arc::new(Mutation {
                op: mutation.op.clone(),
                context: None,
            }));
            // The timestamp also derives from the context, and would order the assignments correctly.
            return Cow::Owned(Write {
                value,
                written_at: WallTime(0),
                ..write.clone()
            });
        }

        if flaw == Some(Flaw::WinnerForgetsLosers)
            && policy == Policy::LastWriteWins
            && self.siblings.latest_time() < Some(write.written_at)
        {
            self.siblings = Siblings::default();
        }

        if flaw == Some(Flaw::ReceiveKeepsIncarnation) {
            self.last_dot = self.last_dot.or_else(|| self.last_received_dot(new_actor));
        }

        if flaw == Some(Flaw::VectorsWithoutDots) {
            return Cow::Owned(self.without_dots(write));
        }

        Cow::Borrowed(write)
    }

    /// Returns the last dot from the store of `new_actor` that the stored state covers. A planted bug continues
    /// counting from there.
    fn last_received_dot(&self, new_actor: Actor) -> Option<Dot> {
        let seen = self.siblings.context().0;
        let is_own = |dot: &Dot| dot.actor.node == new_actor.node && dot.actor.store == new_actor.store;
        seen.entries().iter().copied().filter(is_own).max()
    }

    /// Returns `write` as it would act if all siblings shared one version vector. Unless the client had read
    /// the entire state, it replaces none of the stored versions.
    fn without_dots(&self, write: &Write) -> Write {
        let mut write = write.clone();
        if write.context.0.covers(&self.siblings.context().0) {
            return write;
        }

        let before_stored = write.context.0.entries().iter().map(|dot| Dot {
            counter: dot
                .counter
                .min(self.lowest_counter(dot.actor).unwrap_or(u64::MAX) - 1),
            ..*dot
        });
        write.context = Context(before_stored.filter(|dot| dot.counter > 0).collect());
        write
    }

    fn lowest_counter(&self, actor: Actor) -> Option<u64> {
        self.siblings
            .versions()
            .iter()
            .filter(|version| version.dot.actor == actor)
            .map(|version| version.dot.counter)
            .min()
    }
}

impl MapOp {
    pub(crate) fn only_assigns(&self) -> bool {
        self.removes.is_empty()
            && self
                .updates
                .iter()
                .all(|(_, op)| matches!(op, FieldOp::Register(_)))
    }
}
