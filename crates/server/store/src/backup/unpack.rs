//! Turns the [layers](crate::layers) of a backup into an engine. Its first start builds the indexes.

use std::path::Path;

use bytes::Bytes;
use cartwheel_core::id::{NodeId, StoreId};

use crate::database::record::{decode_with_checksum, encode_with_checksum};
use crate::database::{Builder, Keyspace};
use crate::directory::identity::Identity;
use crate::engine;
use crate::error::EngineError;
use crate::layers::{Layers, to_entry};
use crate::system::file_system::sync_directory;

/// Creates the engine of the data directory `dir`. `fence` is that of the backup's cluster state.
pub fn build_engine(
    backup: &Path,
    dir: &Path,
    (owner, store): (&Identity, StoreId),
    fence: u64,
) -> Result<(), EngineError> {
    let layers = Layers::open(backup)?;
    let mut builder = Builder::new(&engine::directory(dir))?;
    let meta = engine::meta_without_indexes(owner, store, &layers.commits);
    builder.add(Keyspace::Meta, meta.into_iter().map(Ok))?;

    let records = layers.records().map(|entry| {
        let (key, record) = entry?;
        let record = adapted(&key, &record, NodeId::from_name(&owner.node), fence).unwrap_or(record);
        Ok(to_entry((key, record)))
    });
    builder.add(Keyspace::Records, records)?;
    builder.finish()?.secure_removals(fence)?;
    Ok(sync_directory(dir)?)
}

/// Removes a retention timestamp that is newer than the backup's `fence`, which a restore could not revoke, and a
/// hint for the `owner`, which a record from a former home can have. Returns `None` if the record stays as it is.
fn adapted(disk_key: &[u8], encoded: &Bytes, owner: NodeId, fence: u64) -> Option<Bytes> {
    let mut record = decode_with_checksum(disk_key, encoded).ok()?;
    let later_stamp = record.stamp.take_if(|stamp| stamp.fence > fence);
    if later_stamp.is_none() && !record.hints.contains(&owner) {
        return None;
    }

    record.hints.retain(|home| *home != owner);
    encode_with_checksum(disk_key, &record).ok().map(Bytes::from)
}
