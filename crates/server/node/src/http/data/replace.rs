//! Gives keys the values of a file, following the plans of [`LinesOfKey`].

use std::collections::{BTreeMap, VecDeque};
use std::hash::Hash;
use std::time::UNIX_EPOCH;

use cartwheel_core::id::RequestId;
use cartwheel_core::import::Homes;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::Value;
use cartwheel_core::{ClientOp, Key};
use cartwheel_riak::content::Content;
use cartwheel_riak::serve::Step;
use xxhash_rust::xxh3::Xxh3Default;

use super::import::Incoming;
use super::{CALLS_MAX, ClientConnection, gets_of};
use crate::admin::data::replace::{LinesOfKey, ReplaceOutcome, ReplaceRequest};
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

        let mut lines_by_key: BTreeMap<&Key, Vec<&Incoming>> = BTreeMap::new();
        for line in &incoming {
            lines_by_key.entry(&line.key).or_default().push(line);
        }
        let mut outcomes_by_key = BTreeMap::new();
        let groups = Vec::from_iter(lines_by_key.into_values());
        let mut count = CALLS_MAX;
        self.reserve_page().await?;
        while outcomes_by_key.len() < groups.len() {
            let rest = &groups[outcomes_by_key.len()..];
            let outcomes = self
                .replace_batch(request, &rest[..count.min(rest.len())])
                .await?;
            count = CALLS_MAX.min(2 * outcomes.len());
            outcomes_by_key.extend(rest.iter().map(|lines| &lines[0].key).zip(outcomes));
        }

        let mut outcomes: Vec<ReplaceOutcome> = incoming
            .iter()
            .filter_map(|line| outcomes_by_key.get_mut(&line.key)?.pop_front())
            .collect();
        if let Some(why) = refusal {
            outcomes.push(ReplaceOutcome::Refused(why));
        }
        Ok(outcomes)
    }

    /// `batch` has the lines of each key. Returns the outcomes for the first keys, as many as have their stored values
    /// fit in a page.
    async fn replace_batch(
        &self,
        request: &ReplaceRequest,
        batch: &[Vec<&Incoming>],
    ) -> Result<Vec<VecDeque<ReplaceOutcome>>, AdminError> {
        let keys: Vec<_> = batch.iter().map(|lines| lines[0].key.clone()).collect();
        let answers = self
            .read_first(&gets_of(&keys, Homes::Majority.read_options()))
            .await?;

        let now = WallTime(UNIX_EPOCH.elapsed().unwrap_or_default().as_micros() as u64);
        let plans = batch.iter().zip(&answers).map(|(lines, held)| LinesOfKey {
            request,
            files: lines.iter().map(|line| &line.state).collect(),
            held,
            props: &lines[0].props,
            now,
            outcomes: Vec::new(),
        });
        let mut plans: Vec<_> = plans.collect();
        let mut writes: Vec<VecDeque<ClientOp>> = plans.iter_mut().map(|plan| plan.plan().into()).collect();

        // The writes of one key must run in order, so each round runs the next write of every key.
        for round in 0.. {
            let due = writes.iter_mut().enumerate().filter_map(|(index, writes)| {
                let write = writes.pop_front()?;
                let id = request_id(&keys[index], &plans[index], round);
                Some((index, Step::new(id, &keys[index], write, None)))
            });
            let (due, steps): (Vec<usize>, Vec<Step>) = due.unzip();
            if due.is_empty() {
                break;
            }

            for (index, result) in due.into_iter().zip(self.run_each(steps).await?) {
                match result {
                    Ok(_) => {}
                    // A retry cannot succeed, so give up on this line alone.
                    Err(error) if error.kind == AdminErrorKind::Invalid => {
                        plans[index].fail_last_change(error.message);
                        writes[index] = plans[index].plan().into();
                    }
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(plans.into_iter().map(|plan| plan.outcomes.into()).collect())
    }
}

/// Derives the ID of a write from the key, the file's lines, and the state that it replaces.
///
/// A write that timed out may still take effect. If the caller retries before it becomes visible, the retry
/// reads the same state and so gets the same ID. It then neither makes a sibling nor changes a counter twice.
fn request_id(key: &Key, lines: &LinesOfKey<'_>, round: usize) -> RequestId {
    let LinesOfKey {
        request, files, held, ..
    } = lines;
    let mut hasher = Xxh3Default::new();
    // Every write has a new dot, so a key never returns to an earlier state, except that it is empty again
    // once its tombstone is reaped. The nonce keeps a new request for such a key from looking like a retry.
    let nonce = held.siblings.is_empty().then_some(request.nonce);
    key.hash(&mut hasher);
    for file in files {
        file.hash(&mut hasher);
    }
    (held.siblings.digest(), round, nonce).hash(&mut hasher);
    RequestId(hasher.digest128())
}

fn has_larger_value(line: &Incoming, limit: usize) -> bool {
    line.state.versions().iter().any(|version| match &version.value {
        Value::Data(data) => Content::from_data(data).is_ok_and(|content| content.value.len() > limit),
        _ => false,
    })
}
