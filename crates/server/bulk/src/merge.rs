//! Merges the records that several homes have sent for one range of the ring into the lines of an export.

use std::collections::{BTreeSet, VecDeque};

use anyhow::Result;
use bytes::Bytes;
use cartwheel_core::Key;
use cartwheel_core::bucket::EffectiveProps;
use cartwheel_core::membership::Cluster;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::Siblings;
use cartwheel_store::BackupPage;

use crate::plain::{self, Format};

/// The lines that are sorted together. A smaller export is sorted as a whole.
const CHUNK_BYTES: usize = 8 << 20;
/// What a key takes in a chunk beside its lines, roughly.
const KEY_OVERHEAD_BYTES: usize = 160;

/// What decides the lines of a key.
pub struct Rules {
    pub cluster: Cluster,
    pub defaults: EffectiveProps,
    /// The bucket types to export.
    pub types: BTreeSet<Vec<u8>>,
    pub format: Format,
    pub now: WallTime,
}

/// The records of one home that have not been merged yet.
pub struct Cursor {
    entries: VecDeque<(Bytes, Bytes)>,
    has_more: bool,
}

impl Cursor {
    pub const fn before_first_page() -> Self {
        Self {
            entries: VecDeque::new(),
            has_more: true,
        }
    }

    pub fn at(page: BackupPage) -> Self {
        Self {
            entries: page.entries.into(),
            has_more: page.has_more,
        }
    }
}

/// Why merging has stopped. A number is the index of a cursor.
#[derive(Debug, PartialEq, Eq)]
pub enum Pause {
    NeedsPage(usize),
    Damaged(usize),
    ChunkIsFull,
    RangeHasEnded,
}

/// The lines that have not been written yet.
#[derive(Default)]
pub struct Chunk {
    lines: Vec<(Key, Vec<u8>)>,
    bytes: usize,
    /// The last disk key that was merged, whether or not it has lines.
    pub last_key: Bytes,
}

impl Chunk {
    pub const fn keys(&self) -> usize {
        self.lines.len()
    }

    /// Adds keys in the order of the disk, as long as every cursor knows its next one.
    pub fn merge(&mut self, cursors: &mut [Cursor], rules: &Rules) -> Result<Pause> {
        while self.bytes < CHUNK_BYTES {
            let is_waiting = |cursor: &Cursor| cursor.entries.is_empty() && cursor.has_more;
            if let Some(index) = cursors.iter().position(is_waiting) {
                return Ok(Pause::NeedsPage(index));
            }

            let heads = cursors
                .iter()
                .enumerate()
                .filter_map(|(index, cursor)| Some((&cursor.entries.front()?.0, index)));
            let Some((disk_key, first)) = heads.min() else {
                return Ok(Pause::RangeHasEnded);
            };
            let disk_key = disk_key.clone();
            let Ok(key) = cartwheel_wire::decode_key(&disk_key) else {
                return Ok(Pause::Damaged(first));
            };

            match take_state(cursors, &disk_key, &key, rules) {
                Ok(state) if state.is_found() => {
                    let lines = plain::lines(&key, &state, rules.format)?;
                    self.bytes += lines.capacity() + disk_key.len() + KEY_OVERHEAD_BYTES;
                    self.lines.push((key, lines));
                }
                Ok(_) => {}
                Err(index) => return Ok(Pause::Damaged(index)),
            }
            self.last_key = disk_key;
        }
        Ok(Pause::ChunkIsFull)
    }

    /// Empties the chunk, and returns its keys in the order of listings: the default type first.
    pub fn take_sorted(&mut self) -> Vec<(Key, Vec<u8>)> {
        fn order(key: &Key) -> (bool, &[u8], &[u8], &[u8]) {
            (
                key.bucket_type() != Key::DEFAULT_TYPE,
                key.bucket_type(),
                key.bucket(),
                key.key(),
            )
        }

        self.bytes = 0;
        self.lines
            .sort_unstable_by(|(one, _), (other, _)| order(one).cmp(&order(other)));
        std::mem::take(&mut self.lines)
    }
}

/// Moves the cursors past `key`, and returns what a get would. The error is a cursor whose record is damaged.
fn take_state(cursors: &mut [Cursor], disk_key: &Bytes, key: &Key, rules: &Rules) -> Result<Siblings, usize> {
    let is_wanted = rules.types.contains(key.bucket_type());
    let policy = rules.cluster.effective_props(key, &rules.defaults).policy;

    let mut state = Siblings::default();
    let mut previous = None;
    for (index, cursor) in cursors.iter_mut().enumerate() {
        let Some((_, value)) = cursor.entries.pop_front_if(|(next, _)| next == disk_key) else {
            continue;
        };
        if is_wanted && previous.as_ref() != Some(&value) {
            let record = BackupPage::record(disk_key, &value).ok_or(index)?;
            state = state.merge(&record.siblings, policy);
        }
        previous = Some(value);
    }
    Ok(state.expired(rules.now).visible(policy))
}
