//! Merges the keys of an export into the cluster.
//!
//! The versions keep their dots. A dot contains the random id of its store, so those of another cluster are never mistaken for
//! writes of this one. An import is therefore like a replica that returns: it replaces only what its writers had read.

use cartwheel_core::bucket::Bucket;
use cartwheel_core::version::{Policy, SIBLINGS_MAX, Siblings};
use cartwheel_core::{Answer, ClientOp, Key, WriteOptions};
use cartwheel_riak::props::Owner;

use super::{CALLS_MAX, no_type};
use crate::admin::cluster::AdminError;
use crate::admin::data::{ImportOutcome, ImportRequest, KEYS_PER_REQUEST_MAX};
use crate::clients::connection::ClientConnection;

struct Incoming {
    key: Key,
    state: Siblings,
    policy: Policy,
}

impl ClientConnection {
    pub(super) async fn import(&self, request: ImportRequest) -> Result<Vec<ImportOutcome>, AdminError> {
        if request.lines.len() > KEYS_PER_REQUEST_MAX {
            let why = format!("{} lines; allowed are {KEYS_PER_REQUEST_MAX}", request.lines.len());
            return Err(AdminError::new("invalid", why));
        }
        let (incoming, refusal) = self.decode_lines(&request).await?;
        let mut outcomes = Vec::new();
        for some in incoming.chunks(CALLS_MAX) {
            let keys: Vec<Key> = some.iter().map(|it| it.key.clone()).collect();
            let (mut merges, mut is_refused) = (Vec::new(), false);
            for (incoming, held) in some.iter().zip(self.read_all(&keys).await?) {
                let (outcome, state) = incoming.against(&held, request.undelete);
                let merge = |siblings| ClientOp::Merge { siblings, options: WriteOptions::default() };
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

    /// Returns the lines before the first bad one, and what is wrong with that.
    async fn decode_lines(
        &self,
        request: &ImportRequest,
    ) -> Result<(Vec<Incoming>, Option<String>), AdminError> {
        let mut all: Vec<Incoming> = Vec::new();
        for line in &request.lines {
            let (key, state) = match line.decode() {
                Ok(decoded) => decoded,
                Err(why) => return Ok((all, Some(why))),
            };
            let bucket = Bucket::of(&key);
            let policy = match all.last().filter(|last| bucket.contains(&last.key)) {
                Some(last) => last.policy,
                None => match self.api.props_of(&Owner::Bucket(bucket)).await? {
                    Some(props) => props.effective_props.policy,
                    None => return Ok((all, Some(no_type(key.bucket_type())))),
                },
            };
            all.push(Incoming { key, state, policy });
        }
        Ok((all, None))
    }
}

impl Incoming {
    /// Decides what happens to a key for which a get has returned `held`. The function also returns the state to write.
    fn against(&self, held: &Answer, undelete: bool) -> (ImportOutcome, Option<Siblings>) {
        let Self { key, state, policy } = self;
        let count = state.versions().len();
        if count > 1 && *policy != Policy::KeepSiblings {
            let why = format!(
                "{key} has {count} siblings, but its bucket here would keep one; set allow_mult and not last_write_wins"
            );
            return (ImportOutcome::Refused(why), None);
        }
        let merged = held.siblings.merge(state, *policy).visible(*policy);
        let total = merged.versions().len();
        if total > SIBLINGS_MAX.max(count).max(held.siblings.versions().len()) {
            let why = format!(
                "{key} would have {total} siblings, and {SIBLINGS_MAX} are allowed; resolve them here"
            );
            return (ImportOutcome::Refused(why), None);
        }
        let survives =
            state.versions().iter().any(|ours| merged.versions().iter().any(|it| it.dot == ours.dot));
        match merged.is_found() {
            false if undelete => (ImportOutcome::Undeleted, Some(state.undeleted(&held.context()))),
            false => (ImportOutcome::Deleted, None),
            true if !survives => (ImportOutcome::Outdated, None),
            // An import that has failed may have left fewer than W copies.
            true if merged.is_same_set(&held.siblings) => (ImportOutcome::Unchanged, Some(state.clone())),
            true => (ImportOutcome::Imported, Some(state.clone())),
        }
    }
}
