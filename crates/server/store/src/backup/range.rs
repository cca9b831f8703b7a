//! Fetches the records of one range into a layer.

use std::collections::BTreeMap;
use std::io;

use bytes::Bytes;

use super::comparison::{self, Question};
use super::download::{DownloadError, damaged};
use crate::database::{Tokens, token_of};
use crate::layers::{LayerWriter, Merged, Page, StoredRecord};

/// These bound the size of a [`Question`], the work of answering it, and the memory of the command.
const WINDOW_RECORDS_MAX: usize = 16_384;
const WINDOW_BYTES_MAX: usize = 16 << 20;

/// Returns the page that follows a disk key, or the answer to a question about the records after it. It is not
/// generic, because the command is compiled without optimization.
pub type Fetch<'a> = dyn FnMut(&[u8], Option<Vec<u8>>) -> Result<Bytes, String> + 'a;

pub struct RangeCopy<'a, 'f> {
    pub tokens: &'a Tokens,
    pub fetch: &'a mut Fetch<'f>,
    pub layer: LayerWriter,
    /// Whether the layer will be the lowest, and so needs the unchanged records too.
    pub is_base: bool,
}

impl RangeCopy<'_, '_> {
    pub fn copy_all(&mut self) -> Result<(), DownloadError> {
        let mut after = Bytes::new();
        loop {
            let page = self.ask(&after, None)?;
            self.check_records(&page, &mut after)?;
            self.write(page.entries)?;
            if !page.has_more {
                return Ok(());
            }
        }
    }

    /// Fails with [`DownloadError::Engine`] if, and only if, `earlier` is damaged.
    pub fn copy_changes(&mut self, earlier: Merged) -> Result<(), DownloadError> {
        let seed = getrandom::u64().map_err(io::Error::other)?;
        let mut earlier = earlier.peekable();
        let mut after = Bytes::new();
        loop {
            let mut window = Vec::new();
            let mut bytes = 0;
            while window.len() < WINDOW_RECORDS_MAX
                && bytes < WINDOW_BYTES_MAX
                && let Some((key, record)) = earlier.next().transpose()?
            {
                bytes += key.len() + record.len();
                window.push((key, record));
            }

            let until = match (window.last(), earlier.peek()) {
                (Some((key, _)), Some(_)) => key.clone(),
                _ => Bytes::new(),
            };
            let mut question = Question::new(until, window.len(), seed);
            self.compare_digests(&window, &after, &mut question)?;
            self.copy_differences(&window, after, &mut question)?;
            after = question.until;
            if after.is_empty() {
                return Ok(());
            }
        }
    }

    /// Makes `question` want the groups that differ.
    fn compare_digests(
        &mut self,
        window: &[StoredRecord],
        after: &[u8],
        question: &mut Question,
    ) -> Result<(), DownloadError> {
        let mut ours = vec![0; question.wanted.len()];
        for (key, record) in window {
            question.add_to_digests(&mut ours, key, record);
        }

        let page = self.ask(after, Some(question))?;
        let theirs = comparison::from_bytes(page.get("").unwrap_or_default());
        if theirs.len() != ours.len() {
            return Err(damaged());
        }
        let differs = |(ours, theirs)| u8::from(page.has_more || ours != theirs);
        question.wanted = ours.into_iter().zip(theirs).map(differs).collect();
        Ok(())
    }

    fn copy_differences(
        &mut self,
        mut window: &[StoredRecord],
        mut after: Bytes,
        question: &mut Question,
    ) -> Result<(), DownloadError> {
        let mut has_more = question.wants_records();
        while has_more {
            let wanted = window.iter().filter(|(key, _)| question.wants(key));
            question.known = wanted.map(|(key, record)| question.hash(key, record)).collect();

            let mut page = self.ask(&after, Some(question))?;
            let (_, seen) = page.entries.pop().ok_or_else(damaged)?;
            self.check_records(&page, &mut after)?;
            if seen.len() != question.known.len() || !question.covers(&after) {
                return Err(damaged());
            }
            has_more = page.has_more;

            let covered;
            (covered, window) =
                window.split_at(window.partition_point(|(key, _)| !has_more || *key <= after));
            let mut seen = seen.into_iter();
            let mut records = BTreeMap::new();
            for (key, record) in covered {
                let is_unchanged = !question.wants(key) || seen.next() == Some(1);
                match (is_unchanged, self.is_base) {
                    (true, true) => records.insert(key.clone(), record.clone()),
                    (false, false) => records.insert(key.clone(), Bytes::new()),
                    _ => None,
                };
            }
            records.extend(page.entries);
            self.write(records)?;
        }

        if self.is_base {
            self.write(window.iter().cloned())?;
        }
        Ok(())
    }

    fn ask(&mut self, after: &[u8], question: Option<&Question>) -> Result<Page, DownloadError> {
        let encoded = (self.fetch)(after, question.map(Question::encode)).map_err(DownloadError::Source)?;
        Page::decode(&encoded).ok_or_else(damaged)
    }

    /// Rejects a record that is out of order or out of range, and moves `after` to the last one.
    fn check_records(&self, page: &Page, after: &mut Bytes) -> Result<(), DownloadError> {
        if page.has_more && page.entries.is_empty() {
            return Err(damaged());
        }
        for (key, _) in &page.entries {
            if *key <= *after || !self.tokens.contains(&token_of(key)) {
                return Err(damaged());
            }
            after.clone_from(key);
        }
        Ok(())
    }

    fn write(&mut self, records: impl IntoIterator<Item = StoredRecord>) -> io::Result<()> {
        records
            .into_iter()
            .try_for_each(|(key, record)| self.layer.add(&key, &record))
    }
}

#[cfg(test)]
mod tests {
    use xxhash_rust::xxh3::xxh3_64;

    use super::*;
    use crate::database::ALL_TOKENS;
    use crate::layers::Layers;
    use crate::testing::{directory, open};

    type Records = BTreeMap<Vec<u8>, Vec<u8>>;

    fn key(number: u64) -> Vec<u8> {
        xxh3_64(&number.to_le_bytes()).to_be_bytes().to_vec()
    }

    fn set(records: &mut Records, numbers: impl Iterator<Item = u64>, value: &[u8]) {
        records.extend(numbers.map(|number| (key(number), value.to_vec())));
    }

    #[test]
    fn the_layers_of_each_night_have_exactly_the_records_of_the_store() {
        let nights: [fn(&mut Records); 7] = [
            |records| set(records, 0..40_000, b"first"),
            |_| (),
            |records| set(records, (0..45_000).step_by(100), b"a few"),
            |records| records.retain(|key, _| key[7] % 8 != 0),
            |records| set(records, (0..40_000).step_by(4_000), &vec![7; 2 << 20]),
            |records| set(records, 10_000..30_000, &[8; 200]),
            Records::clear,
        ];

        let dir = directory();
        let opened = open(&dir.path().join("data"));
        let source = Page::decode(&opened.engine.backup_header().unwrap().into()).unwrap();
        let source = source.source().unwrap();
        let fetch: &mut Fetch = &mut |after, question| {
            let question = question.map(Bytes::from);
            let page = opened
                .engine
                .backup_page(&source, &ALL_TOKENS, after.into(), question);
            Ok(page.unwrap().into())
        };
        Layers::create(dir.path(), &[]).unwrap();
        let folder = Layers::resume(dir.path()).unwrap();

        let mut stack = Vec::new();
        for (night, change) in nights.into_iter().enumerate() {
            let mut expected = Records::new();
            opened.tamper("records", |records| {
                change(records);
                expected.clone_from(records);
            });

            let [base, overlay] = [true, false].map(|is_base| {
                let mut copy = RangeCopy {
                    tokens: &ALL_TOKENS,
                    fetch,
                    layer: folder.new_layer().unwrap(),
                    is_base,
                };
                copy.copy_changes(folder.merged(&stack)).unwrap();
                copy.layer.finish().unwrap()
            });
            assert_eq!(overlay.is_none(), night == 1, "only a change takes a layer");
            stack.extend(overlay);

            for layers in [&stack[..], base.as_slice()] {
                let found = folder.merged(layers).map(Result::unwrap);
                let found = found.map(|(key, record)| (key.to_vec(), record.to_vec()));
                assert!(found.eq(expected.clone()), "night {night}");
            }
        }
    }
}
