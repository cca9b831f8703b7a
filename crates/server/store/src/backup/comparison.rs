//! The question with which a backup learns which of its earlier records a store has changed.
//!
//! It covers a *window* of consecutive keys, whose tokens put them into groups. In the first round, the store
//! returns a digest of each group. In the second, it gets the hashes of the known records in the groups that differ,
//! and returns their other records, and which of the known ones it has seen. So an unchanged record costs about two
//! bytes.
//!
//! The Merkle trees would not do: a random 1 % of the keys is in nearly all their leaves, and they ignore what a record
//! keeps only for its own node.

use std::collections::HashMap;

use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::database::token_of;
use crate::layers::{Page, PageWriter};

const RECORDS_PER_GROUP: usize = 16;

pub struct Question {
    /// The last key of the window. Empty if the window ends with its range.
    pub until: Bytes,
    /// Random, so that no records collide every night.
    seed: u64,
    /// For each group, 1 if its records are wanted. The first round wants none.
    pub wanted: Vec<u8>,
    pub known: Vec<u64>,
}

impl Question {
    pub fn new(until: Bytes, records: usize, seed: u64) -> Self {
        Self {
            until,
            seed,
            wanted: vec![0; records / RECORDS_PER_GROUP + 1],
            known: Vec::new(),
        }
    }

    pub fn encode(&self) -> Vec<u8> {
        let mut page = PageWriter::default();
        page.add(&self.until, &self.seed.to_le_bytes());
        page.add(&self.wanted, &to_bytes(&self.known));
        page.finish(false)
    }

    pub fn decode(bytes: &Bytes) -> Option<Self> {
        let [(until, seed), (wanted, known)] = <[_; 2]>::try_from(Page::decode(bytes)?.entries).ok()?;
        let question = Self {
            until,
            seed: u64::from_le_bytes(seed[..].try_into().ok()?),
            wanted: wanted.to_vec(),
            known: from_bytes(&known),
        };
        (!question.wanted.is_empty()).then_some(question)
    }

    pub fn wants_records(&self) -> bool {
        self.wanted.contains(&1)
    }

    pub fn wants(&self, key: &[u8]) -> bool {
        self.wanted[self.group_of(key)] == 1
    }

    pub fn covers(&self, key: &[u8]) -> bool {
        self.until.is_empty() || *key <= *self.until
    }

    pub fn hash(&self, key: &[u8], record: &[u8]) -> u64 {
        xxh3_64_with_seed(record, xxh3_64_with_seed(key, self.seed))
    }

    /// Returns the position of each known hash.
    pub fn positions(&self) -> HashMap<u64, usize> {
        self.known.iter().copied().zip(0..).collect()
    }

    pub fn add_to_digests(&self, digests: &mut [u64], key: &[u8], record: &[u8]) {
        digests[self.group_of(key)] ^= self.hash(key, record);
    }

    fn group_of(&self, key: &[u8]) -> usize {
        (token_of(key) % self.wanted.len() as u64) as usize
    }
}

pub fn to_bytes(hashes: &[u64]) -> Vec<u8> {
    hashes.iter().flat_map(|hash| hash.to_le_bytes()).collect()
}

pub fn from_bytes(bytes: &[u8]) -> Vec<u64> {
    let (hashes, _) = bytes.as_chunks();
    hashes.iter().copied().map(u64::from_le_bytes).collect()
}
