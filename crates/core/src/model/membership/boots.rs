//! What a saved cluster state records about a store's boots, in case the disk turns out to be a stale copy.

use alloc::vec::Vec;

use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::model::key::Key;
use crate::model::membership::Register;

/// The buckets that a store has imported keys into. Imported versions keep their dots, so a rescue that
/// does not know those cannot tell them from old ones, and has to send the buckets whole.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Imports {
    /// The last boot that has coordinated an import.
    pub last_boot: u64,
    /// A Bloom filter. Its fixed size also limits how often a boot must save it.
    pub buckets: u128,
}

impl Imports {
    pub fn record(&mut self, boot: u64, key: &Key) {
        self.last_boot = boot;
        self.buckets |= bucket_bits(key);
    }

    /// Returns whether `first_boot` or a later one may have imported `key`.
    pub fn may_include(self, key: &Key, first_boot: u64) -> bool {
        self.last_boot >= first_boot && bucket_bits(key) & !self.buckets == 0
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
    /// Whether all these writes had W > 1. They then need a rescue only if this node is a former member, as
    /// its peers may be too.
    pub are_shared: bool,
}

/// What a node saves with its cluster state, so that a later boot can rescue its writes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct RescueNotes {
    pub boots: Option<UnreplicatedBoots>,
    pub imports: Imports,
}

/// A boot in which a store has served as a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct LoggedBoot {
    pub number: u64,
    pub life: u64,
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
}
