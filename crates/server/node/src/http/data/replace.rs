//! Gives keys the values of a file, following the plans of [`Replacement`].

use std::hash::Hash;
use std::time::UNIX_EPOCH;

use cartwheel_core::Answer;
use cartwheel_core::id::RequestId;
use cartwheel_core::import::Homes;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::Value;
use cartwheel_riak::content::Content;
use cartwheel_riak::serve::Step;
use xxhash_rust::xxh3::Xxh3Default;

use super::import::Incoming;
use super::{CALLS_MAX, ClientConnection, gets_of};
use crate::admin::data::replace::{ReplaceOutcome, ReplaceRequest, Replacement};
use crate::admin::error::{AdminError, AdminErrorKind};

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

        self.reserve_page().await?;
        let mut outcomes = Vec::new();
        let mut count = CALLS_MAX;
        while outcomes.len() < incoming.len() {
            let rest = &incoming[outcomes.len()..];
            let done = self
                .replace_batch(request, &rest[..count.min(rest.len())])
                .await?;
            count = CALLS_MAX.min(2 * done.len());
            outcomes.extend(done);
        }
        if let Some(why) = refusal {
            outcomes.push(ReplaceOutcome::Refused(why));
        }
        Ok(outcomes)
    }

    /// Replaces the first keys, as many as have their stored values fit in a page.
    async fn replace_batch(
        &self,
        request: &ReplaceRequest,
        batch: &[Incoming],
    ) -> Result<Vec<ReplaceOutcome>, AdminError> {
        let keys: Vec<_> = batch.iter().map(|line| line.key.clone()).collect();
        let answers = self
            .read_first(&gets_of(&keys, Homes::Majority.read_options()))
            .await?;
        let batch = &batch[..answers.len()];

        let now = WallTime(UNIX_EPOCH.elapsed().unwrap_or_default().as_micros() as u64);
        let plans = batch.iter().zip(&answers).map(|(line, held)| {
            Replacement {
                request,
                file: &line.state,
                held,
                props: &line.props,
                now,
            }
            .plan()
        });
        let (mut outcomes, mut writes): (Vec<_>, Vec<_>) = plans.unzip();
        if request.dry_run {
            return Ok(outcomes);
        }

        // The writes of one key must run in order, so each round runs the next write of every key.
        let rounds = writes.iter().map(Vec::len).max().unwrap_or(0);
        for round in 0..rounds {
            let due: Vec<usize> = (0..batch.len())
                .filter(|index| round < writes[*index].len())
                .collect();
            let steps = due.iter().map(|&index| {
                let id = request_id(request, &batch[index], &answers[index], round);
                Step::new(id, &keys[index], writes[index][round].clone(), None)
            });
            let results = self.run_each(steps.collect()).await?;

            for (index, result) in due.into_iter().zip(results) {
                match result {
                    Ok(_) => {}
                    // A retry cannot succeed, so give up on this key alone.
                    Err(error) if error.kind == AdminErrorKind::Invalid => {
                        outcomes[index] = ReplaceOutcome::Failed(error.message);
                        writes[index].clear();
                    }
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(outcomes)
    }
}

/// Derives the ID of a write from the key, the file's line, and the state that it replaces.
///
/// A write that timed out may still take effect. If the caller retries before it becomes visible, the retry
/// reads the same state and so gets the same ID. It then neither makes a sibling nor changes a counter twice.
fn request_id(request: &ReplaceRequest, line: &Incoming, held: &Answer, round: usize) -> RequestId {
    let mut hasher = Xxh3Default::new();
    // Every write has a new dot, so a key never returns to an earlier state, except that it is empty again
    // once its tombstone is reaped. The nonce keeps a new request for such a key from looking like a retry.
    let nonce = held.siblings.is_empty().then_some(request.nonce);
    (&line.key, &line.state, held.siblings.digest(), round, nonce).hash(&mut hasher);
    RequestId(hasher.digest128())
}

fn has_larger_value(line: &Incoming, limit: usize) -> bool {
    line.state.versions().iter().any(|version| match &version.value {
        Value::Data(data) => Content::from_data(data).is_ok_and(|content| content.value.len() > limit),
        _ => false,
    })
}
