//! Sending batches of keys. The next batch is read while the cluster writes one, but only one is in flight, so
//! that lines take effect in order, and none is sent after a refusal.

use std::hash::BuildHasher;

use anyhow::{Error, Result, anyhow};
use cartwheel_bulk::json::{encode_import, encode_replace};
use cartwheel_node::data::{ImportOutcome, ImportRequest, KeyLine, ReplaceOutcome, ReplaceRequest};
use tokio::task::JoinHandle;

use super::{File, Import, Stop};
use crate::common::client::Repeatable;
use crate::common::output::counted;

pub struct SentBatch {
    line_numbers: Vec<u64>,
    lines: Vec<KeyLine>,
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
        let (line_numbers, lines): (Vec<u64>, Vec<KeyLine>) = self.batch.drain(..).unzip();
        let Some(&first_line) = line_numbers.first() else {
            return Ok(());
        };
        self.batch_bytes = 0;
        if !self.args.rollback {
            self.seen.clear();
        }

        let undelete = self.args.undelete;
        let (route, body, lines) = if self.summary.replacing.is_none() {
            let request = ImportRequest { lines, undelete };
            ("import?expired=true", encode_import(&request), request.lines)
        } else {
            let request = ReplaceRequest {
                lines,
                plain: matches!(self.file, File::Plain(_)),
                window: self.args.window(),
                undelete,
                dry_run: self.args.dry_run,
                nonce: self.hasher.hash_one(first_line),
            };
            let route = if request.plain {
                "replace?plain=true"
            } else {
                "replace"
            };
            (route, encode_replace(&request), request.lines)
        };

        self.finish_batch().await?;
        let client = self.client.clone();
        let path = format!("/cartwheel/data/{route}");
        let response = tokio::spawn(async move { client.send_repeatable(&path, body.into()).await });
        self.in_flight = Some(SentBatch {
            line_numbers,
            lines,
            response,
        });
        Ok(())
    }

    /// Waits for the batch in flight, and counts its outcomes.
    async fn finish_batch(&mut self) -> Result<(), Stop> {
        let Some(SentBatch {
            line_numbers,
            lines,
            response,
        }) = self.in_flight.take()
        else {
            return Ok(());
        };
        let stopped = |why| anyhow!("{why}; stopped at line {}", line_numbers[0]);
        let Repeatable {
            response,
            was_repeated,
        } = response.await.map_err(Error::from)?.map_err(stopped)?;

        let counted_before = self.summary.keys();
        let unchanged_before = self.summary.unchanged;
        let accepted = if self.summary.replacing.is_none() {
            self.count_all_merged(self.client.decode(&response).map_err(stopped)?)
        } else {
            self.count_all_replaced(&lines, self.client.decode(&response).map_err(stopped)?)
        };

        if was_repeated && !self.args.dry_run {
            self.summary.maybe_written += self.summary.unchanged - unchanged_before;
        }

        // Lines are counted in order, so the first uncounted one is the one that was refused or unanswered.
        if let Some(&number) = line_numbers.get(self.summary.keys() - counted_before) {
            accepted.map_err(|why| Stop::BadInput(self.file.input().error_at(number, why)))?;
            return Err(anyhow!("{} returned no result for line {number}", self.client).into());
        }

        self.bar.set_position(self.file.input().bytes_read);
        self.bar.set_message(counted(self.summary.keys(), "key"));
        Ok(())
    }

    /// Stops at the first refused line, and returns its reason.
    fn count_all_merged(&mut self, outcomes: Vec<ImportOutcome>) -> Result<()> {
        for outcome in outcomes {
            self.summary.add_merged(outcome)?;
        }
        Ok(())
    }

    /// Stops at the first refused line, and returns its reason.
    fn count_all_replaced(&mut self, lines: &[KeyLine], outcomes: Vec<ReplaceOutcome>) -> Result<()> {
        for (line, outcome) in lines.iter().zip(outcomes) {
            self.count_replaced(line, outcome)?;
        }
        Ok(())
    }
}
