use alloc::vec;
use alloc::vec::Vec;

use super::{Change, SECTOR, SparseBytes};
use crate::format::PAGE_BYTES;

/// Which unsynced changes survive a power cut. `AllBut` and `Only` take the zero-based index of a change,
/// clamped to the last one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PowerCut {
    All,
    Nothing,
    /// Only the first `n` changes survive.
    First(usize),
    AllBut(usize),
    Only(usize),
    /// All changes survive, but this page of the last write is zeroed.
    ZeroPage(usize),
    /// All changes survive, but the last write is cut off after this many sectors.
    Torn(usize),
    /// All changes survive, but this many sectors at the start of the last write are zeroed.
    StartZeroed(usize),
    /// All changes survive, but every write is zeroed, so only file names and sizes are correct.
    SizesOnly,
    NamesOnly,
    ContentsOnly,
    /// A random subset of changes survives, some writes only in random sectors. The value is the seed.
    Some(u64),
}

impl PowerCut {
    /// Picks a random power cut for `unsynced` changes. `draw` must return a random number below its
    /// argument.
    pub fn draw(unsynced: usize, mut draw: impl FnMut(usize) -> usize) -> Self {
        const SECTORS_PER_PAGE: usize = PAGE_BYTES / SECTOR;

        let kind = draw(13);
        let change = draw(unsynced.max(1));
        let sector = draw(3 * SECTORS_PER_PAGE);
        match kind {
            0 => Self::All,
            1 => Self::Nothing,
            2 => Self::First(change),
            3 => Self::AllBut(change),
            4 => Self::Only(change),
            5 => Self::ZeroPage(sector / SECTORS_PER_PAGE),
            6 => Self::Torn(sector),
            7 => Self::StartZeroed(sector),
            8 => Self::SizesOnly,
            9 => Self::NamesOnly,
            10 => Self::ContentsOnly,
            // A fixed bound keeps the result independent of the width of `usize`.
            _ => Self::Some(draw(1 << 31) as u64),
        }
    }

    /// Returns what reaches the disk of the unsynced `changes`.
    pub(super) fn surviving(self, changes: &[Change]) -> Vec<Change> {
        let last = changes.len().saturating_sub(1);
        match self {
            Self::All => changes.to_vec(),
            Self::Nothing => Vec::new(),
            Self::First(count) => select(changes, |index| index < count),
            Self::AllBut(one) => select(changes, |index| index != one.min(last)),
            Self::Only(one) => select(changes, |index| index == one.min(last)),
            Self::ZeroPage(page) => {
                with_last_write(changes, |bytes| zero(bytes, page * PAGE_BYTES, PAGE_BYTES))
            }
            Self::Torn(sectors) => with_last_write(changes, |bytes| bytes.truncate(sectors * SECTOR)),
            Self::StartZeroed(sectors) => with_last_write(changes, |bytes| zero(bytes, 0, sectors * SECTOR)),
            Self::SizesOnly => changes.iter().map(with_zeros).collect(),
            Self::NamesOnly => select(changes, |index| !is_write(&changes[index])),
            Self::ContentsOnly => select(changes, |index| is_write(&changes[index])),
            Self::Some(seed) => {
                let mut rng = Rng(seed);
                let mut survivors = Vec::new();
                for change in changes {
                    survivors.extend(rng.survivors_of(change));
                }
                survivors
            }
        }
    }
}

fn select(changes: &[Change], survives: impl Fn(usize) -> bool) -> Vec<Change> {
    changes
        .iter()
        .enumerate()
        .filter(|(index, _)| survives(*index))
        .map(|(_, change)| change.clone())
        .collect()
}

fn is_write(change: &Change) -> bool {
    matches!(change, Change::Write { .. })
}

fn with_zeros(change: &Change) -> Change {
    match change {
        Change::Write { file, at, bytes } => Change::Write {
            file: *file,
            at: *at,
            bytes: SparseBytes::zeros(bytes.len()),
        },
        other => other.clone(),
    }
}

fn zero(bytes: &mut [u8], from: usize, count: usize) {
    let from = from.min(bytes.len());
    let to = (from + count).min(bytes.len());
    bytes[from..to].fill(0);
}

fn with_last_write(changes: &[Change], damage: impl FnOnce(&mut Vec<u8>)) -> Vec<Change> {
    let mut left = changes.to_vec();
    let last = left.iter_mut().rev().find_map(|change| match change {
        Change::Write { bytes, .. } => Some(bytes),
        _ => None,
    });
    if let Some(bytes) = last {
        let mut damaged = bytes.to_vec();
        damage(&mut damaged);
        *bytes = SparseBytes::new(&damaged);
    }
    left
}

/// A `SplitMix64` random number generator.
struct Rng(u64);

impl Rng {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    /// A change survives intact with probability 1/3. With the same probability, a write survives in part,
    /// each sector with probability 1/2.
    fn survivors_of(&mut self, change: &Change) -> Vec<Change> {
        match (self.next() % 3, change) {
            (0, _) => vec![change.clone()],
            (1, Change::Write { file, at, bytes }) => {
                let mut sectors = Vec::new();
                for from in (0..bytes.len()).step_by(SECTOR) {
                    if self.next() & 1 == 1 {
                        sectors.push(Change::Write {
                            file: *file,
                            at: at + from,
                            bytes: bytes.slice(from..bytes.len().min(from + SECTOR)),
                        });
                    }
                }
                sectors
            }
            _ => Vec::new(),
        }
    }
}
