//! Merging of exported keys into the cluster, following the rules in [`cartwheel_core::import`].

use std::collections::BTreeMap;
use std::time::Duration;

use cartwheel_core::bucket::{Bucket, EffectiveProps};
use cartwheel_core::import::{Deletes, Homes, Outcome, Target};
use cartwheel_core::version::{Context, Policy, SIBLINGS_MAX, Siblings};
use cartwheel_core::{Answer, ClientOp, Key, WriteOptions};
use cartwheel_riak::props::Owner;
use tokio::time::{Instant, sleep};
use xxhash_rust::xxh3::xxh3_128;

use super::{CALLS_MAX, gets_of, no_type};
use crate::admin::data::replace::marks::marked;
use crate::admin::data::replace::shows_values_of;
use crate::admin::data::{ImportOutcome, ImportRequest, KeyLine};
use crate::admin::error::{AdminError, AdminErrorKind};
use crate::clients::connection::ClientConnection;

const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(5);
const CONFIRMATION_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// A decoded line, with the properties that its bucket has in this cluster.
pub(super) struct Incoming {
    pub key: Key,
    pub state: Siblings,
    /// A hash of the encoded `state`.
    pub fingerprint: u128,
    pub props: EffectiveProps,
}

impl ClientConnection {
    pub(super) async fn import(&self, request: ImportRequest) -> Result<Vec<ImportOutcome>, AdminError> {
        let (incoming, refusal) = self.decode_lines(&request.lines).await?;
        let deletes = if request.undelete {
            Deletes::Undo
        } else {
            Deletes::Keep
        };

        self.reserve_page().await?;
        let mut outcomes = Vec::new();
        let mut count = CALLS_MAX;
        while outcomes.len() < incoming.len() {
            let rest = &incoming[outcomes.len()..];
            let done = self.import_batch(&rest[..count.min(rest.len())], deletes).await?;
            count = CALLS_MAX.min(2 * done.len());
            outcomes.extend(done);
            if ends_with_refusal(&outcomes) {
                return Ok(outcomes);
            }
        }

        if let Some(why) = refusal {
            outcomes.push(ImportOutcome::Refused(why));
        }
        Ok(outcomes)
    }

    /// Imports the first keys, as many as have their stored values fit in a page, up to the first one that is refused.
    async fn import_batch(
        &self,
        batch: &[Incoming],
        deletes: Deletes,
    ) -> Result<Vec<ImportOutcome>, AdminError> {
        let keys: Vec<Key> = batch.iter().map(|line| line.key.clone()).collect();
        let targets = self.wait_for_targets(&keys).await?;
        let reads = self
            .read_homes(&keys, &Vec::from_iter(targets.iter().map(Target::homes_to_read)))
            .await?;

        let mut outcomes = Vec::new();
        let mut merges: BTreeMap<&Key, Siblings> = BTreeMap::new();
        for ((incoming, target), (mut held, homes)) in batch.iter().zip(targets).zip(reads) {
            let policy = incoming.props.policy;
            if let Some(of_earlier_lines) = merges.get(&incoming.key) {
                held = after_merge(&held, of_earlier_lines, policy);
            }
            let (outcome, state) = match target.decide(&incoming.state, (&held, homes), deletes) {
                (Outcome::Undeleted, Some(state)) => (
                    Outcome::Undeleted,
                    Some(marked(&state, &incoming.state, &held.siblings)),
                ),
                (Outcome::Outdated, state) if shows_values_of(&held, &incoming.state) => {
                    (Outcome::Unchanged, state)
                }
                decided => decided,
            };
            if let Some(state) = state {
                merges
                    .entry(&incoming.key)
                    .and_modify(|earlier| *earlier = earlier.merge(&state, policy))
                    .or_insert(state);
            }
            outcomes.push(report(&incoming.key, outcome));
            if ends_with_refusal(&outcomes) {
                break;
            }
        }

        let merges = merges.into_iter().map(|(key, siblings)| {
            let options = WriteOptions::default();
            (key.clone(), ClientOp::Merge { siblings, options })
        });
        self.run_all(merges.collect()).await?;
        Ok(outcomes)
    }

    /// Returns the targets of `keys`, once the members have confirmed this node's disk.
    pub(super) async fn wait_for_targets(&self, keys: &[Key]) -> Result<Vec<Target>, AdminError> {
        let deadline = Instant::now() + CONFIRMATION_TIMEOUT;
        while Instant::now() < deadline {
            let keys = keys.to_vec();
            let targets = self
                .api
                .ask(move |state| {
                    Vec::from_iter(
                        keys.iter()
                            .map(|key| state.node.status().import_target(key, state.now)),
                    )
                })
                .await?;
            if targets.iter().all(Target::is_ready) {
                return Ok(targets);
            }
            sleep(CONFIRMATION_POLL_INTERVAL).await;
        }

        let message = "this node has not heard from a majority of the members since it started, so its disk \
                       may be stale; start the other members, and import again";
        Err(AdminError::new(AdminErrorKind::Unavailable, message.to_owned()))
    }

    /// Reads the first keys, and returns with each answer whether it is from all homes or from a majority.
    pub(super) async fn read_homes(
        &self,
        keys: &[Key],
        homes: &[Homes],
    ) -> Result<Vec<(Answer, Homes)>, AdminError> {
        let homes = homes.iter().copied();
        let options = homes.clone().map(Homes::read_options);
        let gets: Vec<_> = keys.iter().cloned().zip(options).collect();

        match self.read_first(&gets).await {
            Ok(answers) => Ok(answers.into_iter().zip(homes).collect()),
            // If not all homes reply, a majority will do.
            Err(_) if homes.clone().any(|homes| homes == Homes::All) => {
                let answers = self
                    .read_first(&gets_of(keys, Homes::Majority.read_options()))
                    .await?;
                Ok(answers.into_iter().map(|held| (held, Homes::Majority)).collect())
            }
            Err(error) => Err(error),
        }
    }

    /// Decodes lines up to the first invalid one, and returns them along with that line's error.
    pub(super) async fn decode_lines(
        &self,
        lines: &[KeyLine],
    ) -> Result<(Vec<Incoming>, Option<String>), AdminError> {
        let mut all: Vec<Incoming> = Vec::new();
        let mut known = BTreeMap::new();
        for line in lines {
            let (key, state) = match line.decode() {
                Ok(decoded) => decoded,
                Err(error) => return Ok((all, Some(error.to_string()))),
            };

            // Ask the server task only once for each bucket.
            let bucket = Bucket::of(&key);
            let props = match known.get(&bucket) {
                Some(props) => *props,
                None => match self.api.props_of(&Owner::Bucket(bucket.clone())).await? {
                    Some(found) => *known.entry(bucket).or_insert(found.effective_props),
                    None => return Ok((all, Some(no_type(key.bucket_type())))),
                },
            };
            all.push(Incoming {
                key,
                state,
                fingerprint: xxh3_128(line.versions.as_bytes()),
                props,
            });
        }
        Ok((all, None))
    }
}

/// Returns what a get would find if `state` were merged into a key for which it has found `held`.
fn after_merge(held: &Answer, state: &Siblings, policy: Policy) -> Answer {
    let merged = Answer::new(&held.siblings.merge(state, policy), policy, None, Vec::new());
    let Context(mut seen) = held.context();
    seen.join(&merged.context().0);
    Answer {
        seen: Some(Context(seen)),
        ..merged
    }
}

fn ends_with_refusal(outcomes: &[ImportOutcome]) -> bool {
    matches!(outcomes.last(), Some(ImportOutcome::Refused(_)))
}

fn report(key: &Key, outcome: Outcome) -> ImportOutcome {
    match outcome {
        Outcome::Imported => ImportOutcome::Imported,
        Outcome::Unchanged => ImportOutcome::Unchanged,
        Outcome::Outdated => ImportOutcome::Outdated,
        Outcome::Deleted => ImportOutcome::Deleted,
        Outcome::Undeleted => ImportOutcome::Undeleted,
        Outcome::Expired => ImportOutcome::Expired,
        Outcome::SiblingsNotKept(count) => ImportOutcome::Refused(format!(
            "{key} has {count} siblings, but its bucket here would keep one; set allow_mult and not \
             last_write_wins"
        )),
        Outcome::TooManySiblings(total) => ImportOutcome::Refused(format!(
            "{key} would have {total} siblings, but the limit is {SIBLINGS_MAX}; resolve them here"
        )),
        other => ImportOutcome::Refused(format!("{key}: {other:?}")),
    }
}
