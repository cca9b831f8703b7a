//! What a rollback checks besides the keys that it sends: the age of the file, and the keys that it lacks.

use std::collections::BTreeSet;

use anyhow::Result;
use cartwheel_bulk::json::decode_key;
use cartwheel_bulk::plain::Format;
use cartwheel_core::Key;
use cartwheel_node::data::{KeyLine, ReplaceOutcome, Window};

use super::summary::ListedKey;
use super::window::{Period, why_maybe_too_recent, why_too_recent};
use super::{File, Import};
use crate::common::duration::date;
use crate::data::doubts::wait_for_hints;
use crate::data::export_file::last_written_us;
use crate::data::names::Bucket;
use crate::data::pages;
use crate::data::scan::{Scan, Sink, listings_max};

impl Import<'_> {
    /// Returns when the versions in `line` were written, if this is a rollback from a file that has times.
    pub(super) fn period_in_file(&self, line: &KeyLine) -> Result<Option<Period>> {
        let (File::Export(_), Some(window)) = (&self.file, self.args.window()) else {
            return Ok(None);
        };
        let (_, state) = line.decode()?;
        Ok(Some(Period::of(&state, window)))
    }

    /// Counts a key as failed without writing it, because the file's value is one of those to undo.
    pub(super) fn reject_bad_value(&mut self, line: &KeyLine) -> Result<()> {
        self.bad_values += 1;
        self.count_replaced(
            line,
            ReplaceOutcome::Failed("its value in the file was written in the window".into()),
        )
    }

    /// Notes whether the file, which has been read to its end, may be too recent to undo `window`.
    pub(super) fn check_age_of_file(&mut self, window: Window) {
        let File::Export(reader) = &self.file else { return };

        let mut why = why_too_recent(&reader.times, self.bad_values, window);
        if why.is_none() && !self.args.assume_older {
            why = why_maybe_too_recent(&reader.times, window);
        }
        self.summary.replacing.get_or_insert_default().too_recent = why;
    }

    pub(super) async fn list_keys_not_in_file(&mut self, window: Window) -> Result<()> {
        self.bar.set_message("looking for keys that the file lacks");
        let client = self.client;
        let (nodes, doubts) = wait_for_hints(client).await;

        if let File::Export(reader) = &self.file {
            for scope in &reader.scopes {
                self.buckets.extend(pages::buckets(self.client, scope).await?);
            }
        }

        let buckets = Vec::from_iter(self.buckets.iter().cloned());
        let types = BTreeSet::from_iter(buckets.iter().map(|bucket| bucket.bucket_type.0.clone()));
        let mut sink = KeysNotInFile { import: self, window };
        let mut scan = Scan::new(&mut sink);
        let is_done =
            buckets.len() > listings_max(&nodes).max(1) && scan.read_ranges(client, &nodes, &types).await?;
        if !is_done {
            scan.read_listings(client, buckets).await?;
        }

        if !doubts.is_empty() {
            self.summary
                .warnings
                .push(format!("`not_in_file` may omit keys: {}", doubts.join("; ")));
        }
        Ok(())
    }

    fn count_not_in_file(&mut self, line: &KeyLine, window: Window) {
        let mut listed = ListedKey::new(line, "not_in_file");
        match line.decode() {
            Ok((_, state)) => {
                let period = Period::of(&state, window);
                let time = date(last_written_us(&state) / 1_000);
                listed.reason = Some(format!("last written {time}, {}", period.in_words()));
                listed.written = Some(period);
                listed.written_at = Some(time);
            }
            Err(why) => listed.reason = Some(format!("written at an unknown time: {why}")),
        }

        self.summary.add_not_in_file(line, listed.written);
        self.list(listed);
    }
}

struct KeysNotInFile<'a, 'b> {
    import: &'a mut Import<'b>,
    window: Window,
}

impl Sink for KeysNotInFile<'_, '_> {
    fn format(&self) -> Format {
        Format::Export
    }

    fn add(&mut self, line: &KeyLine) -> Result<()> {
        if !self.import.seen.contains(&self.import.hash_of(line)) {
            self.import.count_not_in_file(line, self.window);
        }
        Ok(())
    }

    fn add_encoded(&mut self, key: &Key, line: &[u8]) -> Result<()> {
        let bucket = Bucket {
            bucket_type: key.bucket_type().into(),
            name: key.bucket().into(),
        };
        if self.import.buckets.contains(&bucket) {
            self.add(&decode_key(line)?)?;
        }
        Ok(())
    }

    fn show_progress(&self, _: usize, place: &str) {
        self.import
            .bar
            .set_message(format!("looking for keys that the file lacks, at {place}"));
    }
}
