//! A model that writes to a journal and tracks which batches must be durable.

use std::collections::BTreeMap;

use cartwheel_journal::simulated_disk::Directory;
use cartwheel_journal::{DamageReport, FileError, Journal};

/// A `SplitMix64` random number generator.
pub struct Rng(pub u64);

impl Rng {
    pub fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        usize::try_from((mixed ^ (mixed >> 31)) % limit as u64).expect("below a usize")
    }
}

#[derive(Default)]
pub struct Model {
    /// The last batch that was written for each sequence number.
    pub written: BTreeMap<u64, Vec<u8>>,
    pub synced: u64,
    /// The batches up to this sequence number are also stored outside of the journal.
    pub checkpoint: u64,
    /// The last segment to retire, if the journal has been rotated.
    retiring: Option<u64>,
}

impl Model {
    /// Performs one random store operation: writes a batch, rotates the journal or retires segments.
    pub fn step(&mut self, journal: &mut Journal<Directory>, rng: &mut Rng) -> Result<(), FileError> {
        match (rng.below(12), self.retiring) {
            (0, None) => {
                self.retiring = Some(journal.rotate()?);
                self.checkpoint = self.synced;
                Ok(())
            }
            (0 | 1, Some(through)) => {
                journal.retire(through)?;
                self.retiring = None;
                Ok(())
            }
            _ => self.write(journal, rng),
        }
    }

    /// Writes and syncs a batch of a random size, up to 20,000 bytes.
    pub fn write(&mut self, journal: &mut Journal<Directory>, rng: &mut Rng) -> Result<(), FileError> {
        let bytes_max = [10, 5_000, 20_000][rng.below(3)];
        let batch = vec![u8::try_from(rng.below(256)).expect("a byte"); 1 + rng.below(bytes_max)];
        let sequence = journal.last_sequence() + 1;
        let previous = self.written.insert(sequence, batch.clone());
        let written = journal.write(|payload| payload.extend_from_slice(&batch));
        if written == Err(FileError::NoRoom) {
            // The batch was rejected, so it must not appear in the journal.
            match previous {
                Some(previous) => self.written.insert(sequence, previous),
                None => self.written.remove(&sequence),
            };
        }
        assert_eq!(written?, sequence);
        journal.sync()?;
        self.synced = sequence;
        Ok(())
    }

    /// Reopens the journal, and checks that it has every synced batch and only batches that were written.
    pub fn reopen(&mut self, directory: Directory, salt: u32) -> (Journal<Directory>, DamageReport) {
        let mut read = BTreeMap::new();
        let take = |sequence, payload: &[u8]| assert!(read.insert(sequence, payload.to_vec()).is_none());
        let (journal, found) =
            Journal::open(directory, self.checkpoint, salt, take).expect("the directory is readable");
        assert!(!found.is_loss(), "{found}");
        for sequence in self.checkpoint + 1..=self.synced {
            assert!(
                read.contains_key(&sequence),
                "{sequence} of {} is missing, but no loss is reported: {found:?}",
                self.synced
            );
        }
        for (sequence, payload) in &read {
            assert!(
                self.written.get(sequence) == Some(payload),
                "{sequence} is not what was written"
            );
        }
        let last = read.last_key_value().map_or(0, |(last, _)| *last);
        assert!(last <= self.synced + 1, "only one batch can be in flight");
        assert_eq!(
            journal.last_sequence(),
            last.max(self.checkpoint)
                .max(journal.last_sequence().min(self.synced))
        );
        (journal, found)
    }
}
