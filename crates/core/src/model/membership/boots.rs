//! What a saved cluster state records about a store's boots, in case the disk turns out to be a stale copy.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::model::key::Key;
use crate::model::membership::Register;
use crate::model::time::WallTime;
use crate::model::version::Version;

/// The buckets that a store has imported keys into. Imported versions keep their dots, so a rescue that
/// does not know those has to check the [provenance](crate::model::record::Provenance) of each record in these buckets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Imports {
    /// A Bloom filter of buckets, in which each bit belongs to the last boot that has set it. The fixed number
    /// of bits limits both the size of this map and how often a boot must save it.
    pub bits_by_boot: BTreeMap<u64, u128>,
}

impl Imports {
    pub fn record(&mut self, boot: u64, key: &Key) {
        let added = bucket_bits(key);
        *self.bits_by_boot.entry(boot).or_default() |= added;

        self.bits_by_boot.retain(|other, bits| {
            if *other < boot {
                *bits &= !added;
            }
            *bits != 0
        });
    }

    /// Returns whether `first_boot` or a later one may have imported `key`.
    pub fn may_include(&self, key: &Key, first_boot: u64) -> bool {
        bucket_bits(key) & !self.bits_since(first_boot) == 0
    }

    /// Returns the Bloom filter of `first_boot` and all later ones.
    pub fn bits_since(&self, first_boot: u64) -> u128 {
        self.bits_by_boot
            .range(first_boot..)
            .fold(0, |all, (_, bits)| all | bits)
    }
}

/// Returns the bits of the Bloom filter that stand for the bucket of `key`.
fn bucket_bits(key: &Key) -> u128 {
    let hash = xxh3_64_with_seed(key.bucket(), xxh3_64(key.bucket_type()));
    hash.to_le_bytes()[..4]
        .iter()
        .fold(0, |bits, byte| bits | 1 << (byte % 128))
}

/// The boots with unreplicated writes: `first` and all later ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct UnreplicatedBoots {
    pub first: u64,
    /// Whether a majority knew the boot at each such write, or all members have accepted the disk since.
    /// Other nodes then have most of the writes.
    pub were_heard: bool,
    /// The first of these boots that has a write with W = 1. The writes of earlier ones need a rescue only if
    /// this node is a former member, as its peers may be too.
    pub first_with_w1: Option<u64>,
}

/// Since when a node has served without comparing cluster states with some member, which may know that its disk
/// is stale.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Doubt {
    pub first_boot: u64,
    /// No write that the node has acknowledged since then has an earlier timestamp.
    pub written_since: WallTime,
}

impl Doubt {
    /// Returns whether `version`, which has this store's ID in its dot, is from a boot of the original disk.
    pub fn is_from_original(&self, version: &Version) -> bool {
        version.dot.actor.boot >= self.first_boot && version.written_at < self.written_since
    }
}

/// Writes that a node may have made under an outdated fence.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LateWrites {
    pub fence_min: u64,
    /// The homes have them once this fence is replicated. 0 unless the disk has turned out to be stale.
    pub covered_by: u64,
}

/// What a node saves with its cluster state, so that a later boot can rescue its writes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RescueNotes {
    pub boots: Option<UnreplicatedBoots>,
    pub imports: Imports,
    pub doubt: Option<Doubt>,
    pub late_writes: Option<LateWrites>,
}

/// A boot in which a store has served as a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LoggedBoot {
    pub number: u64,
    pub nonce: u64,
    /// The fence when the boot started to serve.
    pub fence: u64,
}

/// The latest boots of one store, oldest first.
#[derive(Clone, Debug, Default)]
pub(crate) struct BootLog(pub Register<Vec<LoggedBoot>>);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_import_since_the_copy_makes_its_bucket_new() {
        let mut imports = Imports::default();
        imports.record(4, &Key::new(b"carts", b"alice"));
        assert!(imports.may_include(&Key::new(b"carts", b"bob"), 4));
        assert!(!imports.may_include(&Key::new(b"carts", b"alice"), 5));
        assert!(!imports.may_include(&Key::new(b"users", b"alice"), 4));
    }

    #[test]
    fn a_later_import_does_not_make_another_bucket_new() {
        let carts = Key::new(b"carts", b"alice");
        let users = Key::new(b"users", b"alice");
        let mut imports = Imports::default();
        imports.record(1, &carts);
        imports.record(2, &users);
        assert!(imports.may_include(&users, 2));
        assert!(imports.may_include(&carts, 1));
        assert!(!imports.may_include(&carts, 2));
    }

    cartwheel_laws::laws! {
        fn no_import_is_forgotten_and_no_bit_is_stored_twice(buckets_by_boot: Vec<Vec<u8>>) -> bool {
            let mut imports = Imports::default();
            let mut recorded = Vec::new();
            for (boot, buckets) in (1..).zip(buckets_by_boot) {
                for bucket in buckets {
                    let key = Key::new(&[bucket], b"k");
                    imports.record(boot, &key);
                    recorded.push((boot, key));
                }
            }

            let stored: u32 = imports.bits_by_boot.values().map(|bits| bits.count_ones()).sum();
            stored == imports.bits_since(0).count_ones()
                && recorded.iter().all(|(boot, key)| imports.may_include(key, *boot))
        }
    }
}
