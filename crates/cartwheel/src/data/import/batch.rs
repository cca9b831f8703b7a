//! Sending batches of keys. The next batch is read while the cluster writes one, but only one is in flight, so
//! that lines take effect in order, and none is sent after a refusal.

use std::collections::{HashSet, VecDeque};

use anyhow::{Error, Result, anyhow};
use cartwheel_bulk::json::{encode_import, encode_replace};
use cartwheel_cli::output::counted;
use cartwheel_node::data::{ImportOutcome, ImportRequest, KeyLine, ReplaceOutcome, ReplaceRequest};
use tokio::task::JoinHandle;

use super::{File, Import, Stop};
use crate::common::client::Repeatable;

/// Where in the file a key is from.
pub struct Origin {
    pub line: u64,
    /// The key's lines. Empty without `--rejects`.
    pub text: Vec<u8>,
}

type Keys = VecDeque<(Origin, KeyLine)>;

struct Request {
    keys: Keys,
    route: &'static str,
    body: Vec<u8>,
}

pub struct SentBatch {
    keys: Keys,
    response: JoinHandle<Result<Repeatable>>,
}

impl Import<'_> {
    /// Sends the keys so far, and waits until they are imported.
    pub(super) async fn flush(&mut self) -> Result<(), Stop> {
        self.send_batch().await?;
        self.finish_batch().await
    }

    /// Sends the keys so far, once the previous batch is imported.
    pub(super) async fn send_batch(&mut self) -> Result<(), Stop> {
        self.batch_bytes = 0;

        let mut keys = Keys::from(std::mem::take(&mut self.batch));
        while !keys.is_empty() {
            let size = if self.args.rollback {
                distinct_prefix(&keys)
            } else {
                keys.len()
            };
            let request = self.encode(keys.drain(..size).collect());
            self.finish_batch().await?;
            self.in_flight = Some(self.send(request));
        }
        Ok(())
    }

    fn encode(&self, keys: Keys) -> Request {
        let (origins, lines): (Vec<Origin>, Vec<KeyLine>) = keys.into_iter().unzip();
        let undelete = self.args.undelete;
        let (route, body, lines) = if self.summary.replacing.is_none() {
            let request = ImportRequest {
                lines,
                undelete,
                ..ImportRequest::default()
            };
            ("import?expired=true", encode_import(&request), request.lines)
        } else {
            let request = ReplaceRequest {
                lines,
                plain: matches!(self.file, File::Plain(_)),
                window: self.args.window(),
                undelete,
                dry_run: self.args.dry_run,
                keep_both: self.args.keep_both,
                has_details: matches!(&self.file, File::Plain(reader) if reader.has_details),
                ..ReplaceRequest::default()
            };
            let route = if request.plain {
                "replace?plain=true"
            } else {
                "replace"
            };
            (route, encode_replace(&request), request.lines)
        };

        let keys = origins.into_iter().zip(lines).collect();
        Request { keys, route, body }
    }

    fn send(&self, Request { keys, route, body }: Request) -> SentBatch {
        let client = self.client.clone();
        let path = format!("/cartwheel/data/{route}");
        let response = tokio::spawn(async move { client.send_repeatable(&path, body.into()).await });
        SentBatch { keys, response }
    }

    /// Waits for the batch in flight, and counts its outcomes.
    async fn finish_batch(&mut self) -> Result<(), Stop> {
        let Some(sent) = self.in_flight.take() else {
            return Ok(());
        };

        // A node stops at a key that it refuses. The parts start small, because it may refuse all others too.
        let mut rest = self.count_outcomes(sent).await?;
        let mut size = 1;
        while !rest.is_empty() {
            let part = rest.drain(..size.min(rest.len())).collect();
            let mut unanswered = self.count_outcomes(self.send(self.encode(part))).await?;
            size = if unanswered.is_empty() { 2 * size } else { 1 };
            unanswered.append(&mut rest);
            rest = unanswered;
        }

        self.bar.set_position(self.file.input().bytes_read);
        self.bar.set_message(counted(self.summary.keys(), "key"));
        Ok(())
    }

    /// Waits for a batch, and returns the keys to send again, such as those after one that was set aside.
    async fn count_outcomes(&mut self, SentBatch { mut keys, response }: SentBatch) -> Result<Keys, Stop> {
        let first_line = keys[0].0.line;
        let unit = self.file.input().unit;
        let stopped = |why| anyhow!("{why}; stopped at {unit} {first_line}");
        let Repeatable {
            response,
            was_repeated,
        } = response.await.map_err(Error::from)?.map_err(stopped)?;

        let unchanged_before = self.summary.unchanged;
        let counted = if self.summary.replacing.is_none() {
            self.count_all_merged(&mut keys, self.client.decode(&response).map_err(stopped)?)
        } else {
            self.count_all_replaced(&mut keys, self.client.decode(&response).map_err(stopped)?)
        };
        if was_repeated && !self.args.dry_run {
            self.summary.maybe_written += self.summary.unchanged - unchanged_before;
        }

        match (keys.pop_front(), counted) {
            (Some((origin, _)), Err(why)) => self.reject(&origin, &why).map_err(Stop::BadInput)?,
            (Some((origin, _)), Ok(())) => {
                return Err(anyhow!("{} returned no result for line {}", self.client, origin.line).into());
            }
            (None, _) => {}
        }
        Ok(keys)
    }

    /// Removes the `keys` that it counts. Stops at the first refused one, and returns its reason.
    fn count_all_merged(&mut self, keys: &mut Keys, outcomes: Vec<ImportOutcome>) -> Result<()> {
        for outcome in outcomes {
            self.summary.add_merged(outcome)?;
            keys.pop_front();
        }
        Ok(())
    }

    /// Like [`Self::count_all_merged`], for plain data and rollbacks.
    fn count_all_replaced(&mut self, keys: &mut Keys, outcomes: Vec<ReplaceOutcome>) -> Result<()> {
        for outcome in outcomes {
            let Some((origin, line)) = keys.front() else { break };
            match outcome {
                ReplaceOutcome::Failed(why) if self.rejects.is_some() => self.reject(origin, &why)?,
                outcome => self.count_replaced(line, outcome)?,
            }
            keys.pop_front();
        }
        Ok(())
    }
}

/// Returns the number of `keys` before the first one that is repeated.
fn distinct_prefix(keys: &Keys) -> usize {
    let mut seen = HashSet::new();
    keys.iter()
        .take_while(|(_, line)| seen.insert([&line.bucket_type, &line.bucket, &line.key]))
        .count()
}
