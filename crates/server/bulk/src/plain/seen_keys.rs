//! Remembers the keys of a file in constant memory: a hash table in a temporary file.

use std::hash::{BuildHasher, Hash, RandomState};
use std::io::{self, Read, Seek, SeekFrom, Write};

use tempfile::SpooledTempFile;

/// A page has the slots whose hashes begin with its number, so doubling the table splits each page in order.
const PAGE_BYTES: usize = 4 << 10;
/// The hash of a key, which is 0 in a free slot, and a [`Sighting`].
const SLOT_BYTES: usize = 32;
const MEMORY_BYTES_MAX: usize = 1 << 20;

type Page = [u8; PAGE_BYTES];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sighting {
    pub line: u64,
    /// A hash of the key's values.
    pub digest: u64,
}

pub struct SeenKeys {
    /// Two keys must not share a hash, even among billions.
    hashers: [RandomState; 2],
    pages: SpooledTempFile,
    /// The table has 2 to this power of pages.
    depth: u32,
}

/// Where a key is, or would be.
pub struct Slot {
    offset: u64,
    hash: u128,
    pub sighting: Option<Sighting>,
}

impl SeenKeys {
    pub fn new() -> io::Result<Self> {
        let mut pages = SpooledTempFile::new(MEMORY_BYTES_MAX);
        pages.write_all(&[0; PAGE_BYTES])?;
        Ok(Self {
            hashers: Default::default(),
            pages,
            depth: 0,
        })
    }

    pub fn digest(&self, values: &str) -> u64 {
        self.hashers[0].hash_one(values)
    }

    pub fn find(&mut self, key: &impl Hash) -> io::Result<Slot> {
        let [high, low] = self
            .hashers
            .each_ref()
            .map(|hasher| u128::from(hasher.hash_one(key)));
        let hash = high << 64 | low | 1;
        loop {
            let start = page_of(hash, self.depth) * PAGE_BYTES as u64;
            let mut page = [0; PAGE_BYTES];
            self.pages.seek(SeekFrom::Start(start))?;
            self.pages.read_exact(&mut page)?;

            let found = slots(&page)
                .enumerate()
                .find(|(_, (other, _))| [0, hash].contains(other));
            if let Some((index, (other, rest))) = found {
                let sighting = Sighting {
                    line: (rest >> 64) as u64,
                    digest: rest as u64,
                };
                return Ok(Slot {
                    offset: start + (index * SLOT_BYTES) as u64,
                    hash,
                    sighting: (other != 0).then_some(sighting),
                });
            }
            self.double()?;
        }
    }

    /// Fills the `slot` that [`Self::find`] has last returned.
    pub fn set(&mut self, slot: &Slot, Sighting { line, digest }: Sighting) -> io::Result<()> {
        let words = [slot.hash, u128::from(line) << 64 | u128::from(digest)];
        self.pages.seek(SeekFrom::Start(slot.offset))?;
        self.pages.write_all(words.map(u128::to_le_bytes).as_flattened())
    }

    fn double(&mut self) -> io::Result<()> {
        let mut doubled = SpooledTempFile::new(MEMORY_BYTES_MAX);
        self.pages.rewind()?;
        for _ in 0..1_u64 << self.depth {
            let mut page = [0; PAGE_BYTES];
            self.pages.read_exact(&mut page)?;
            for half in 0..2 {
                let own =
                    slots(&page).filter(|(hash, _)| *hash != 0 && page_of(*hash, self.depth + 1) % 2 == half);
                let mut bytes = Vec::from_iter(
                    own.flat_map(|(hash, rest)| [hash, rest])
                        .flat_map(u128::to_le_bytes),
                );
                bytes.resize(PAGE_BYTES, 0);
                doubled.write_all(&bytes)?;
            }
        }
        self.pages = doubled;
        self.depth += 1;
        Ok(())
    }
}

fn page_of(hash: u128, depth: u32) -> u64 {
    hash.unbounded_shr(128 - depth) as u64
}

fn slots(page: &Page) -> impl Iterator<Item = (u128, u128)> {
    let (pairs, _) = page.as_chunks().0.as_chunks();
    pairs
        .iter()
        .map(|&[hash, rest]| (u128::from_le_bytes(hash), u128::from_le_bytes(rest)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_key_is_found_after_the_table_has_moved_to_a_file() {
        let mut seen = SeenKeys::new().unwrap();
        let sighting = |line| Sighting { line, digest: !line };
        for key in 0..30_000 {
            let slot = seen.find(&key).unwrap();
            assert_eq!(slot.sighting, None);
            seen.set(&slot, sighting(key)).unwrap();
        }

        assert!(seen.pages.is_rolled());
        for key in (0..30_000).step_by(7) {
            assert_eq!(seen.find(&key).unwrap().sighting, Some(sighting(key)));
        }
    }
}
