//! Decides what the journal gets of an amended record.
//!
//! An amendment is useless without the writes before it, but a damaged batch must cost no later write. So a chain begins with two
//! whole records, and each batch repeats the amendments before its own. Each step of a chain is then in two batches at least.

use std::collections::BTreeMap;

use super::Slice;
use super::chain::StoredValue;

/// A batch repeats one earlier link, and more up to this size. A batch takes a whole page of the journal anyway.
const REPEATED_BYTES_MAX: usize = 2 << 10;

#[derive(Clone, Debug)]
pub struct Link {
    /// The batch that has written the record before.
    pub base: u64,
    pub amendment: Slice,
}

/// The last links of a record, oldest first. Each leads to the base of the next one.
#[derive(Clone, Debug)]
pub struct Links {
    pub key: Slice,
    pub links: Vec<Link>,
}

/// The last links of each amended record of a generation, with the batch to which they lead. A start begins without any.
#[derive(Default)]
pub struct LastLinks(BTreeMap<Slice, (u64, Vec<Link>)>);

impl LastLinks {
    /// Returns the links that end with `link`, and whether the journal needs only them. `stored` is the value of its base.
    pub fn with(&self, key: Slice, stored: &StoredValue, link: Link) -> (Links, bool) {
        let earlier = self.0.get(&key).filter(|(sequence, _)| *sequence == link.base);
        let is_enough = earlier.is_some() && stored.has_room_for(&link.amendment);
        let mut links = earlier.map(|(_, links)| links.clone()).unwrap_or_default();
        while links.len() > 1 && bytes_of(&links) > REPEATED_BYTES_MAX {
            links.remove(0);
        }
        links.push(link);
        (Links { key, links }, is_enough)
    }

    /// Returns by how many bytes the memory has grown.
    pub fn note(&mut self, sequence: u64, Links { key, links }: Links) -> isize {
        let added = bytes_of(&links).cast_signed();
        added - self.0.insert(key, (sequence, links)).map_or(0, |(_, old)| bytes_of(&old).cast_signed())
    }
}

fn bytes_of(links: &[Link]) -> usize {
    links.iter().map(|link| link.amendment.len()).sum()
}

impl Links {
    /// Each link has its base in 8 bytes, the length of its amendment in 4, and the amendment.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::new();
        for Link { base, amendment } in &self.links {
            bytes.extend(base.to_le_bytes());
            bytes.extend(u32::try_from(amendment.len()).expect("a record has less than 4 GiB").to_le_bytes());
            bytes.extend_from_slice(amendment);
        }
        bytes
    }

    pub fn decode(key: &[u8], mut bytes: &[u8]) -> Option<Self> {
        let mut links = Vec::new();
        while let Some((base, rest)) = bytes.split_first_chunk() {
            let (length, rest) = rest.split_first_chunk()?;
            let (amendment, rest) =
                rest.split_at_checked(usize::try_from(u32::from_le_bytes(*length)).ok()?)?;
            links.push(Link { base: u64::from_le_bytes(*base), amendment: amendment.into() });
            bytes = rest;
        }
        bytes.is_empty().then(|| Self { key: key.into(), links })
    }
}
