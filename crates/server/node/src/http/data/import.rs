//! Merging of exported keys into the cluster, following the rules in [`cartwheel_core::import`].

use cartwheel_core::bucket::{Bucket, EffectiveProps};
use cartwheel_core::import::{Deletes, Homes, Outcome, Target};
use cartwheel_core::version::{SIBLINGS_MAX, Siblings};
use cartwheel_core::{Answer, ClientOp, Key, WriteOptions};
use cartwheel_riak::props::Owner;

use super::{CALLS_MAX, no_type};
use crate::admin::cluster::AdminError;
use crate::admin::data::{ImportOutcome, ImportRequest, KeyLine};
use crate::clients::connection::ClientConnection;
use crate::server::NodeRequest;

pub(super) struct Incoming {
    pub key: Key,
    pub state: Siblings,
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
        let mut outcomes = Vec::new();
        for batch in incoming.chunks(CALLS_MAX) {
            let keys: Vec<Key> = batch.iter().map(|line| line.key.clone()).collect();
            let mut merges = Vec::new();
            let mut is_refused = false;
            let targets = self
                .api
                .send_request(|answer| NodeRequest::ImportTargets(keys.clone(), answer))
                .await?;
            let reads = self.read_targets(&keys, &targets).await?;
            for ((incoming, target), (held, homes)) in batch.iter().zip(targets).zip(reads) {
                let (outcome, state) = target.decide(&incoming.state, (&held, homes), deletes);
                let outcome = report(&incoming.key, outcome);
                let merge = |siblings| ClientOp::Merge {
                    siblings,
                    options: WriteOptions::default(),
                };
                merges.extend(state.map(|state| (incoming.key.clone(), merge(state))));
                is_refused = matches!(outcome, ImportOutcome::Refused(_));
                outcomes.push(outcome);
                if is_refused {
                    break;
                }
            }
            self.run_all(merges).await?;
            if is_refused {
                return Ok(outcomes);
            }
        }
        outcomes.extend(refusal.map(ImportOutcome::Refused));
        Ok(outcomes)
    }

    async fn read_targets(
        &self,
        keys: &[Key],
        targets: &[Target],
    ) -> Result<Vec<(Answer, Homes)>, AdminError> {
        let get = |target: &Target| ClientOp::Get(target.homes_to_read().read_options());
        let homes = targets.iter().map(Target::homes_to_read);
        match self
            .run_all(keys.iter().cloned().zip(targets.iter().map(get)).collect())
            .await
        {
            Err(_) if homes.clone().any(|homes| homes == Homes::All) => Ok(self
                .read_all(keys)
                .await?
                .into_iter()
                .map(|held| (held, Homes::Majority))
                .collect()),
            answers => Ok(answers?.into_iter().zip(homes).collect()),
        }
    }

    /// Decodes lines up to the first invalid one, and returns them along with that line's error.
    pub(super) async fn decode_lines(
        &self,
        lines: &[KeyLine],
    ) -> Result<(Vec<Incoming>, Option<String>), AdminError> {
        let mut all: Vec<Incoming> = Vec::new();
        for line in lines {
            let (key, state) = match line.decode() {
                Ok(decoded) => decoded,
                Err(error) => return Ok((all, Some(error.to_string()))),
            };
            let bucket = Bucket::of(&key);
            let props = match all.iter().rfind(|earlier| bucket.contains(&earlier.key)) {
                Some(earlier) => earlier.props,
                None => match self.api.props_of(&Owner::Bucket(bucket)).await? {
                    Some(found) => found.effective_props,
                    None => return Ok((all, Some(no_type(key.bucket_type())))),
                },
            };
            all.push(Incoming { key, state, props });
        }
        Ok((all, None))
    }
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
