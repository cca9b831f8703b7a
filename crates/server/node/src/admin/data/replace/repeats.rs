//! Plans all lines that one request has for a key, such as those of a log of changes.
//!
//! Each line gets the outcome that it would have if the earlier ones had been written, but only the final state is
//! written. That saves a get and a sync for each line. It also keeps the retry of a request safe, which recognizes a
//! pending write only if it starts from the same state.

use cartwheel_core::bucket::EffectiveProps;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Policy, Siblings, Version};
use cartwheel_core::{Answer, ClientOp};

use super::{ReplaceOutcome, ReplaceRequest, Replacement, has_data_type, shown};

pub(crate) struct LinesOfKey<'a> {
    pub request: &'a ReplaceRequest,
    /// The state that each line has.
    pub files: Vec<&'a Siblings>,
    /// The response to a get of the key.
    pub held: &'a Answer,
    pub props: &'a EffectiveProps,
    pub now: WallTime,
    /// One for each line, once they are planned.
    pub outcomes: Vec<ReplaceOutcome>,
}

impl LinesOfKey<'_> {
    /// Sets the outcomes, and returns the writes that bring them about if they succeed one after another. Lines that
    /// have failed are left out.
    pub fn plan(&mut self) -> Vec<ClientOp> {
        self.outcomes.resize(self.files.len(), ReplaceOutcome::Unchanged);
        loop {
            match self.try_plan() {
                Ok(writes) => return writes,
                Err(why) => self.fail_last_change(why),
            }
        }
    }

    /// Records that the cluster has refused the writes. The next plan then ends with an earlier line's state.
    pub fn fail_last_change(&mut self, why: String) {
        let is_change =
            |outcome: &&mut _| matches!(outcome, ReplaceOutcome::Created | ReplaceOutcome::Replaced);
        let last = self.outcomes.iter_mut().rfind(is_change);
        *last.expect("only a change has writes") = ReplaceOutcome::Failed(why);
    }

    fn try_plan(&mut self) -> Result<Vec<ClientOp>, String> {
        let Self {
            request,
            held,
            props,
            now,
            ..
        } = *self;

        // The state that the last change wants, and what a get would return after it.
        let mut changed: Option<(Siblings, Answer)> = None;
        for (file, outcome) in self.files.iter().zip(&mut self.outcomes) {
            if matches!(outcome, ReplaceOutcome::Failed(_)) {
                continue;
            }
            let held = changed.as_ref().map_or(held, |(_, answer)| answer);
            let line = Replacement {
                request,
                file,
                held,
                props,
                now,
            };
            let writes;
            (*outcome, writes) = line.plan();

            if request.dry_run || writes.is_empty() {
                continue;
            }
            if self.files.len() == 1 {
                return Ok(writes);
            }
            let state = line.wanted_state(&file.expired(now), &shown(held.clone()));
            let answer = line.answer_after(&state, &writes);
            changed = Some((state, answer));
        }

        let Some((state, _)) = &changed else {
            return Ok(Vec::new());
        };
        let line = Replacement {
            request,
            file: state,
            held,
            props,
            now,
        };
        let (before, wanted) = (shown(held.clone()), values_of(state));
        // No operation leads from a data type's value back to itself.
        if has_data_type(&wanted) && line.is_same(&before, &wanted) {
            return Ok(Vec::new());
        }
        line.writes(state, &before, &wanted)
    }
}

impl Replacement<'_> {
    /// Returns what a get would find after the `writes` that bring about `state`, as far as a plan depends on it.
    fn answer_after(&self, state: &Siblings, writes: &[ClientOp]) -> Answer {
        let policy = self.props.policy;
        let stored = if let [ClientOp::Merge { siblings, .. }] = writes {
            self.held.siblings.merge(siblings, policy)
        } else {
            let written = values_of(state).into_iter().map(|version| Version {
                written_at: self.now,
                ..version
            });
            Siblings::from_versions(written.collect())
        };
        Answer::new(&stored, policy, None, Vec::new())
    }
}

fn values_of(state: &Siblings) -> Vec<Version> {
    shown(Answer::new(state, Policy::KeepSiblings, None, Vec::new()))
}
