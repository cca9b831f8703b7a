//! The removal log: a second record of every key whose record was removed or replaced by a tombstone.
//!
//! Older versions of such a record stay in older tables and batches until a merge drops them. Only the
//! removal shadows them, so damage could resurrect a value whose tombstone every node has reaped. Repair uses
//! this log to find those values.
//!
//! Say that batch 5 writes a key, batch 9 removes it, and the block with that removal is damaged. Reads would
//! find the record of batch 5 again. The log has the key with batch 9, so the repair removes that record.
//!
//! The file starts with a [`Header`]. Each entry has the batch (8 bytes), the key length (2), the key, and a
//! crc32c (4). All numbers are little-endian. Entries are synced before the header counts them, so a file
//! that is too short is damaged.

use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter, Read, Seek, SeekFrom, Write};
use std::iter;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use super::{Change, EngineError, Keyspace, Slice};
use crate::system::file_system::{TEMPORARY, parent_of, sync_directory, with_suffix};

pub const FILE: &str = "removals";

const HEADER_BYTES: u64 = 36;
/// The size of the fields before an entry's key: its batch and the key length.
const ENTRY_HEAD_BYTES: usize = 10;
const CHECKSUM_BYTES: usize = 4;
/// A shorter log is not worth pruning.
const PRUNED_BYTES_MIN: u64 = 8 << 20;

/// A log entry: the versions of `key` from batches before `sequence` were deleted or handed off to other
/// nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Removal {
    pub sequence: u64,
    pub key: Slice,
}

impl Removal {
    pub fn of(sequence: u64, Change { keyspace, key, value }: &Change) -> Option<Self> {
        let is_removal = matches!(
            (keyspace, value),
            (Keyspace::Records, None) | (Keyspace::Tombstones, Some(_))
        );
        is_removal.then(|| Self {
            sequence,
            key: key.clone(),
        })
    }

    /// Returns the size of the entry in the file.
    pub fn bytes(&self) -> u64 {
        (ENTRY_HEAD_BYTES + self.key.len() + CHECKSUM_BYTES) as u64
    }

    fn encode(&self) -> Vec<u8> {
        let length = u16::try_from(self.key.len()).expect("batches limit the key length");
        with_checksum([&self.sequence.to_le_bytes()[..], &length.to_le_bytes(), &self.key].concat())
    }

    fn read(from: &mut impl Read) -> Option<Self> {
        let mut bytes = vec![0; ENTRY_HEAD_BYTES];
        from.read_exact(&mut bytes).ok()?;
        let key_bytes = usize::from(u16::from_le_bytes([bytes[8], bytes[9]]));
        bytes.resize(ENTRY_HEAD_BYTES + key_bytes + CHECKSUM_BYTES, 0);
        from.read_exact(&mut bytes[ENTRY_HEAD_BYTES..]).ok()?;

        let (sequence, rest) = without_checksum(&bytes)?.split_first_chunk()?;
        Some(Self {
            sequence: u64::from_le_bytes(*sequence),
            key: rest[2..].into(),
        })
    }
}

/// The log's header. It fits in one sector, so a power cut leaves either the old or the new one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Header {
    /// The last batch that the log covers. All batches up to it were synced.
    pub through: u64,
    /// The log covers all tombstones that were reaped under this fence or a lower one.
    pub fence: u64,
    /// The number of deleted bytes that may still take up space.
    pub freed_bytes: u64,
    pub file_bytes: u64,
}

impl Header {
    pub fn new(through: u64, freed_bytes: u64) -> Self {
        Self {
            through,
            freed_bytes,
            ..Self::default()
        }
    }

    fn write(&self, file: &File) -> io::Result<()> {
        let numbers = [self.through, self.fence, self.freed_bytes, self.file_bytes];
        file.write_all_at(&with_checksum(numbers.map(u64::to_le_bytes).concat()), 0)?;
        file.sync_data()
    }

    fn read(from: &mut impl Read) -> Option<Self> {
        let mut bytes = [0; HEADER_BYTES as usize];
        from.read_exact(&mut bytes).ok()?;
        let numbers: [[u8; 8]; 4] = without_checksum(&bytes)?.as_chunks().0.try_into().ok()?;
        let [through, fence, freed_bytes, file_bytes] = numbers.map(u64::from_le_bytes);
        Some(Self {
            through,
            fence,
            freed_bytes,
            file_bytes,
        })
    }
}

pub struct Removals {
    path: PathBuf,
    /// The header as it is on disk. Locked while the file is modified.
    header: Mutex<Header>,
    /// The removals that are not in the file yet, in batch order.
    waiting: Mutex<Vec<Removal>>,
    synced: AtomicU64,
    pub freed_bytes: AtomicU64,
    bytes_after_pruning: AtomicU64,
}

impl Removals {
    /// Opens the log in the `database` directory. Returns `None` if it is missing or damaged.
    pub fn open(database: &Path) -> Option<Self> {
        let path = database.join(FILE);
        let header = Header::read(&mut File::open(&path).ok()?)?;
        let log = Self::of(path, header);
        log.is_intact().then_some(log)
    }

    /// Replaces the log with one that has its readable entries plus `removals`.
    pub fn create(
        database: &Path,
        header: Header,
        removals: impl Iterator<Item = Result<Removal, EngineError>>,
    ) -> Result<Self, EngineError> {
        let path = database.join(FILE);
        let file = write_temporary(&path, read_entries(&path, u64::MAX).map(Ok).chain(removals))?;
        let header = install(&path, &file, header)?;
        sync_directory(database)?;
        Ok(Self::of(path, header))
    }

    fn of(path: PathBuf, header: Header) -> Self {
        Self {
            path,
            header: Mutex::new(header),
            waiting: Mutex::default(),
            synced: AtomicU64::new(0),
            freed_bytes: AtomicU64::new(header.freed_bytes),
            bytes_after_pruning: AtomicU64::new(0),
        }
    }

    pub fn header(&self) -> Header {
        *self.header.lock()
    }

    /// Reads the entire file, and returns whether it is undamaged.
    pub fn is_intact(&self) -> bool {
        let header = self.header.lock();
        let file_bytes = header.file_bytes;
        let found = File::open(&self.path).map(|mut file| Header::read(&mut file));
        let has_header = found.is_ok_and(|found| found == Some(*header));
        drop(header);

        let entries = read_entries(&self.path, file_bytes);
        has_header && entries.map(|removal| removal.bytes()).sum::<u64>() + HEADER_BYTES == file_bytes
    }

    /// Returns the entries of the file, up to the first that cannot be read.
    pub fn entries(&self) -> impl Iterator<Item = Removal> + use<> {
        read_entries(&self.path, self.header().file_bytes)
    }

    pub fn add(&self, removals: Vec<Removal>) {
        if !removals.is_empty() {
            self.waiting.lock().extend(removals);
        }
    }

    pub fn note_synced(&self, sequence: u64) {
        self.synced.fetch_max(sequence, Ordering::SeqCst);
    }

    /// Makes the removals of all synced batches durable. If there are none, the file is only written to
    /// record a higher `fence` or to cover batch `needed`.
    pub fn secure(&self, needed: u64, fence: u64) -> Result<(), EngineError> {
        let mut header = self.header.lock();
        let synced = self.synced.load(Ordering::SeqCst).max(needed);
        let due: Vec<Removal> = self
            .waiting
            .lock()
            .iter()
            .take_while(|removal| removal.sequence <= synced)
            .cloned()
            .collect();
        if due.is_empty() && needed <= header.through && fence <= header.fence {
            return Ok(());
        }

        let file = open_for_writing(&self.path)?;
        let bytes = Vec::from_iter(due.iter().map(Removal::encode)).concat();
        if !bytes.is_empty() {
            file.write_all_at(&bytes, header.file_bytes)?;
            file.sync_data()?;
        }

        let new = Header {
            through: header.through.max(synced),
            fence: header.fence.max(fence),
            freed_bytes: self.freed_bytes.load(Ordering::Relaxed),
            file_bytes: header.file_bytes + bytes.len() as u64,
        };
        new.write(&file)?;

        *header = new;
        self.waiting.lock().drain(..due.len());
        Ok(())
    }

    /// Returns whether the log has doubled in size since it was last pruned.
    pub fn has_grown(&self) -> bool {
        self.header().file_bytes
            > (2 * self.bytes_after_pruning.load(Ordering::Relaxed)).max(PRUNED_BYTES_MIN)
    }

    /// Rewrites the file. `entries` maps the current entries to their replacements. Must not be called
    /// concurrently.
    ///
    /// Afterwards, the header covers no batch after `last`. Removals from later batches are moved back to
    /// `last + 1`, where they still shadow every version up to `last`.
    pub fn rewrite<I: Iterator<Item = Result<Removal, EngineError>>>(
        &self,
        last: u64,
        entries: impl FnOnce(Box<dyn Iterator<Item = Removal>>) -> I,
    ) -> Result<(), EngineError> {
        let old_bytes = self.header().file_bytes;
        let entries = entries(Box::new(read_entries(&self.path, old_bytes)));
        let within = |removal: Removal| Removal {
            sequence: removal.sequence.min(last.saturating_add(1)),
            ..removal
        };
        let mut file = write_temporary(&self.path, entries.map(|entry| entry.map(within)))?;

        // The header was unlocked during the copy, so `secure` may have appended entries to the old file.
        let mut header = self.header.lock();
        if header.file_bytes > old_bytes {
            let mut added = File::open(&self.path)?;
            added.seek(SeekFrom::Start(old_bytes))?;
            io::copy(&mut added.take(header.file_bytes - old_bytes), &mut file)?;
        }

        let new = Header {
            through: header.through.min(last),
            freed_bytes: self.freed_bytes.load(Ordering::Relaxed),
            ..*header
        };
        *header = install(&self.path, &file, new)?;
        self.bytes_after_pruning
            .store(header.file_bytes, Ordering::Relaxed);

        // Even if this fails, later entries go to the new file, so the header has to describe it already.
        Ok(sync_directory(parent_of(&self.path))?)
    }
}

/// Opens the file, creating it if it has disappeared. Its earlier entries then read as damaged.
fn open_for_writing(path: &Path) -> io::Result<File> {
    File::options()
        .write(true)
        .create(true)
        .truncate(false)
        .mode(0o600)
        .open(path)
}

fn write_temporary(
    path: &Path,
    removals: impl Iterator<Item = Result<Removal, EngineError>>,
) -> Result<File, EngineError> {
    let temporary = with_suffix(path, TEMPORARY);
    let file = open_for_writing(&temporary)?;
    file.set_len(0)?;

    let written = write_entries(file, removals);
    if written.is_err() {
        // The file may have filled the disk.
        drop(fs::remove_file(temporary));
    }
    written
}

fn write_entries(
    file: File,
    removals: impl Iterator<Item = Result<Removal, EngineError>>,
) -> Result<File, EngineError> {
    let mut writer = BufWriter::new(file);
    writer.write_all(&[0; HEADER_BYTES as usize])?;
    for removal in removals {
        writer.write_all(&removal?.encode())?;
    }
    Ok(writer.into_inner().map_err(io::IntoInnerError::into_error)?)
}

/// Writes the header of the temporary `file`, and renames it over the log.
fn install(path: &Path, file: &File, header: Header) -> io::Result<Header> {
    let header = Header {
        file_bytes: file.metadata()?.len(),
        ..header
    };
    header.write(file)?;
    fs::rename(with_suffix(path, TEMPORARY), path)?;
    Ok(header)
}

fn read_entries(path: &Path, file_bytes: u64) -> impl Iterator<Item = Removal> + use<> {
    let entries = File::open(path).and_then(|mut file| {
        file.seek(SeekFrom::Start(HEADER_BYTES))?;
        Ok(BufReader::new(file).take(file_bytes.saturating_sub(HEADER_BYTES)))
    });
    let mut entries = entries.ok();
    iter::from_fn(move || Removal::read(entries.as_mut()?)).fuse()
}

pub fn with_checksum(mut bytes: Vec<u8>) -> Vec<u8> {
    bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
    bytes
}

/// Verifies and strips a trailing checksum. Returns `None` if it does not match.
pub fn without_checksum(bytes: &[u8]) -> Option<&[u8]> {
    let (content, checksum) = bytes.split_last_chunk()?;
    (!content.is_empty() && crc32c::crc32c(content).to_le_bytes() == *checksum).then_some(content)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn removal(sequence: u64) -> Removal {
        Removal {
            sequence,
            key: format!("key {sequence}").as_bytes().into(),
        }
    }

    fn log_with_two_entries(dir: &Path) -> Removals {
        let log = Removals::create(dir, Header::default(), iter::empty()).expect("created");
        log.add((1..=3).map(removal).collect());
        log.note_synced(2);
        log.secure(0, 7).expect("written");
        log
    }

    #[test]
    fn only_the_removals_of_synced_batches_reach_the_file() {
        let dir = tempfile::tempdir().expect("a directory");
        drop(log_with_two_entries(dir.path()));
        let log = Removals::open(dir.path()).expect("intact");
        assert_eq!((log.header().through, log.header().fence), (2, 7));
        assert_eq!(Vec::from_iter(log.entries()), [removal(1), removal(2)]);
    }

    #[test]
    fn every_flipped_bit_and_every_truncation_is_detected() {
        let dir = tempfile::tempdir().expect("a directory");
        let path = log_with_two_entries(dir.path()).path;
        let intact = fs::read(&path).expect("readable");
        for at in 0..intact.len() {
            let mut flipped = intact.clone();
            flipped[at] ^= 1 << (at % 8);
            for damaged in [&flipped[..], &intact[..at]] {
                fs::write(&path, damaged).expect("written");
                assert!(Removals::open(dir.path()).is_none(), "byte {at}");
            }
        }
    }

    #[test]
    fn a_rewrite_keeps_what_is_added_meanwhile() {
        let dir = tempfile::tempdir().expect("a directory");
        let log = log_with_two_entries(dir.path());
        let without_first = |old: Box<dyn Iterator<Item = Removal>>| {
            log.secure(3, 0).expect("written");
            old.skip(1).map(Ok)
        };
        log.rewrite(u64::MAX, without_first).expect("written");
        assert_eq!(
            Vec::from_iter(Removals::open(dir.path()).expect("intact").entries()),
            [removal(2), removal(3)]
        );
    }
}
