//! What the journal stores for a record that is written as a delta.
//!
//! A delta is useless without the writes before it, yet a damaged batch must not lose any later write. A
//! chain therefore starts with two full records, and each batch repeats the deltas that precede its own, so
//! that every step of a chain is in at least two batches.
//!
//! Say that batches 1 to 4 change one large set. Batches 1 and 2 hold the full record, batch 3 holds deltas 2
//! and 3, and batch 4 holds at least deltas 3 and 4. If batch 3 is damaged, batch 4 still continues from 2.

use std::collections::BTreeMap;

use super::Slice;
use super::chain::StoredValue;

/// A batch always repeats one earlier link, and more up to this size. It occupies a full journal page anyway.
const REPEATED_BYTES_MAX: usize = 2 << 10;

#[derive(Clone, Debug)]
pub struct Link {
    /// The batch that last wrote the record before this delta.
    pub base: u64,
    pub delta: Slice,
}

/// The latest links of a record, oldest first. Each produces the base of the next.
#[derive(Clone, Debug)]
pub struct Links {
    pub key: Slice,
    pub links: Vec<Link>,
}

/// The latest links of each record in a generation that has deltas, with the batch that they lead to. Empty
/// after a restart.
#[derive(Default)]
pub struct LastLinks(BTreeMap<Slice, (u64, Vec<Link>)>);

impl LastLinks {
    /// Returns the links that end with `link`, and whether journaling just those is enough. `stored` is the
    /// value at its base.
    pub fn with(&self, key: Slice, stored: &StoredValue, link: Link) -> (Links, bool) {
        let earlier = self.0.get(&key).filter(|(sequence, _)| *sequence == link.base);
        let is_enough = earlier.is_some() && stored.has_room_for(&link.delta);

        let mut links = earlier.map(|(_, links)| links.clone()).unwrap_or_default();
        while links.len() > 1 && bytes_of(&links) > REPEATED_BYTES_MAX {
            links.remove(0);
        }
        links.push(link);
        (Links { key, links }, is_enough)
    }

    /// Records the latest links of a key, and returns the change in memory usage.
    pub fn note(&mut self, sequence: u64, Links { key, links }: Links) -> isize {
        let added = bytes_of(&links).cast_signed();
        match self.0.insert(key, (sequence, links)) {
            Some((_, old)) => added - bytes_of(&old).cast_signed(),
            None => added,
        }
    }
}

fn bytes_of(links: &[Link]) -> usize {
    links.iter().map(|link| link.delta.len()).sum()
}

impl Links {
    /// Encodes each link as its base (8 bytes), the length of its delta (4 bytes), and the delta.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        for Link { base, delta } in &self.links {
            let length = u32::try_from(delta.len()).expect("a record is smaller than 4 GiB");
            bytes.extend(base.to_le_bytes());
            bytes.extend(length.to_le_bytes());
            bytes.extend_from_slice(delta);
        }
        bytes
    }

    pub fn decode(key: &[u8], mut bytes: &[u8]) -> Option<Self> {
        let mut links = Vec::new();
        while let Some((base, rest)) = bytes.split_first_chunk() {
            let (length, rest) = rest.split_first_chunk()?;
            let (delta, rest) = rest.split_at_checked(usize::try_from(u32::from_le_bytes(*length)).ok()?)?;
            links.push(Link {
                base: u64::from_le_bytes(*base),
                delta: delta.into(),
            });
            bytes = rest;
        }

        bytes.is_empty().then(|| Self {
            key: key.into(),
            links,
        })
    }
}
