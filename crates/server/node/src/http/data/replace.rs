//! Gives keys the values of a file, following the plans of [`Replacement`].

use std::collections::BTreeSet;
use std::hash::Hash;
use std::time::UNIX_EPOCH;

use cartwheel_core::id::RequestId;
use cartwheel_core::import::{Homes, Target};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::Value;
use cartwheel_core::{Answer, ClientOp, WriteOptions};
use cartwheel_riak::content::Content;
use cartwheel_riak::serve::Step;
use xxhash_rust::xxh3::Xxh3Default;

use super::import::Incoming;
use super::{CALLS_MAX, ClientConnection};
use crate::admin::data::replace::{ReplaceOutcome, ReplaceRequest, Replacement, Write};
use crate::admin::error::{AdminError, AdminErrorKind};

struct Progress {
    outcome: ReplaceOutcome,
    /// Whether the key needs another write.
    is_unfinished: bool,
}

impl Progress {
    fn failed(why: String) -> Self {
        Self {
            outcome: ReplaceOutcome::Failed(why),
            is_unfinished: false,
        }
    }
}

impl ClientConnection {
    pub(super) async fn replace(&self, request: &ReplaceRequest) -> Result<Vec<ReplaceOutcome>, AdminError> {
        let (mut incoming, mut refusal) = self.decode_lines(&request.lines).await?;
        let limit = self.api.bodies.body_bytes_max;
        if request.plain
            && let Some(index) = incoming.iter().position(|line| has_larger_value(line, limit))
        {
            incoming.truncate(index);
            refusal = Some(format!("the value is too large: body_bytes_max is {limit}"));
        }
        if BTreeSet::from_iter(incoming.iter().map(|line| &line.key)).len() < incoming.len() {
            return Err(AdminError::invalid("two lines have the same key"));
        }

        self.reserve_page().await?;
        let steps = self.replace_all(request, &Vec::from_iter(&incoming)).await?;
        let revived = Vec::from_iter((0..steps.len()).filter(|index| steps[*index].is_unfinished));
        let lines = Vec::from_iter(revived.iter().map(|index| &incoming[*index]));

        let mut outcomes = Vec::from_iter(steps.into_iter().map(|step| step.outcome));
        for (index, step) in revived.into_iter().zip(self.replace_all(request, &lines).await?) {
            if step.outcome != ReplaceOutcome::Unchanged {
                outcomes[index] = step.outcome;
            }
        }
        outcomes.extend(refusal.map(ReplaceOutcome::Refused));
        Ok(outcomes)
    }

    async fn replace_all(
        &self,
        request: &ReplaceRequest,
        lines: &[&Incoming],
    ) -> Result<Vec<Progress>, AdminError> {
        let mut steps = Vec::new();
        let mut count = CALLS_MAX;
        while steps.len() < lines.len() {
            let rest = &lines[steps.len()..];
            let done = self
                .replace_batch(request, &rest[..count.min(rest.len())])
                .await?;
            count = CALLS_MAX.min(2 * done.len());
            steps.extend(done);
        }
        Ok(steps)
    }

    /// Takes one step for the first keys, as many as have their stored values fit in a page.
    async fn replace_batch(
        &self,
        request: &ReplaceRequest,
        batch: &[&Incoming],
    ) -> Result<Vec<Progress>, AdminError> {
        let keys: Vec<_> = batch.iter().map(|line| line.key.clone()).collect();
        let targets = self.wait_for_targets(&keys).await?;
        let homes = Vec::from_iter(targets.iter().map(Target::reachable_homes));
        let answers = self.read_homes(&keys, &homes).await?;

        let now = WallTime(UNIX_EPOCH.elapsed().unwrap_or_default().as_micros() as u64);
        let mut outcomes = Vec::new();
        let mut writes = Vec::new();
        for ((line, (held, homes)), target) in batch.iter().zip(&answers).zip(&targets) {
            let replacement = Replacement {
                request,
                file: &line.state,
                fingerprint: line.fingerprint,
                held,
                props: &line.props,
                now,
            };
            let (outcome, write) = replacement.plan();
            let mut progress = Progress {
                outcome,
                is_unfinished: matches!(write, Some(Write::Revive(_))) && !request.dry_run,
            };

            let id = request_id(line, held);
            // An absent home may have an attempt of an earlier import. Nobody has counted those, but the time will do.
            let attempt = if *homes == Homes::All {
                0
            } else {
                u32::try_from(now.0 / 1_000_000).unwrap_or(u32::MAX)
            };
            match write.map(|write| operation(write, id, attempt, target)) {
                Some(ClientOp::Merge { siblings, .. })
                    if request.plain
                        && let Some((setting, max)) = target.exceeded_limit(&siblings) =>
                {
                    progress = Progress::failed(format!("the value is too large: {setting} is {max}"));
                }
                Some(op) if !request.dry_run => {
                    writes.push((outcomes.len(), Step::new(id, &line.key, op, None)));
                }
                _ => {}
            }
            outcomes.push(progress);
        }

        let (indices, steps): (Vec<usize>, Vec<Step>) = writes.into_iter().unzip();
        for (index, result) in indices.into_iter().zip(self.run_each(steps).await?) {
            match result {
                Ok(_) => {}
                // A retry cannot succeed, so give up on this line alone.
                Err(error) if error.kind == AdminErrorKind::Invalid => {
                    outcomes[index] = Progress::failed(error.message);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(outcomes)
    }
}

/// Returns the same ID for every import that gives the state `held` the values of `line`. Every write has a new
/// dot, so a key never returns to an earlier state, unless that is empty. An empty key gets a merge, which
/// ignores the ID.
fn request_id(line: &Incoming, held: &Answer) -> RequestId {
    let mut hasher = Xxh3Default::new();
    (&line.key, line.fingerprint, held.siblings.digest()).hash(&mut hasher);
    RequestId(hasher.digest128())
}

fn operation(write: Write, id: RequestId, attempt: u32, target: &Target) -> ClientOp {
    let mut op = match write {
        Write::Create(state) => ClientOp::Merge {
            siblings: target.recreate(&state),
            options: WriteOptions::default(),
        },
        Write::Revive(siblings) => ClientOp::Merge {
            siblings,
            options: WriteOptions::default(),
        },
        Write::Replace(op) => *op,
    };

    let context = match &mut op {
        ClientOp::Put { context, .. } => context,
        ClientOp::Update { context, .. } if attempt > 0 => context.get_or_insert_default(),
        _ => return op,
    };
    *context = std::mem::take(context).with_attempt(id, attempt);
    op
}

fn has_larger_value(line: &Incoming, limit: usize) -> bool {
    line.state.versions().iter().any(|version| match &version.value {
        Value::Data(data) => Content::from_data(data).is_ok_and(|content| content.value.len() > limit),
        _ => false,
    })
}
