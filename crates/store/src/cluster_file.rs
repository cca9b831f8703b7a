//! Reads and writes the file with the last cluster state that this node saved. It is replaced as a whole.
//!
//! | bytes | content |
//! |---|---|
//! | 1 | format, 1 |
//! | 4 | crc32c of the format byte and the payload, little-endian |
//! | rest | payload: the state in protobuf ([`cartwheel_wire::encode_cluster`]) |
//!
//! A missing or damaged file does not prevent the node from starting. If the store has records, the node treats them as
//! the remaining data of a damaged store: it asks its peers for the state, and fetches its data again.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use cartwheel_core::membership::Cluster;
use cartwheel_wire::{decode_cluster, encode_cluster};

use crate::error::OpenError;
use crate::file_system::{is_unreadable, remove_file, replace};

const FORMAT: u8 = 1;
const HEADER_BYTES: usize = 5;

fn path(dir: &Path) -> PathBuf {
    dir.join("cluster")
}

/// Returns `None` if the file is missing or damaged.
pub fn read(dir: &Path) -> Result<Option<Cluster>, OpenError> {
    let path = path(dir);
    let bytes = match fs::read(&path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) if is_unreadable(&error) => Vec::new(),
        Err(error) => return Err(OpenError::io("read", path)(error)),
    };
    let is_whole = |crc: &[u8; 4], payload| u32::from_le_bytes(*crc) == checksum(payload);
    let decoded = match bytes.split_first_chunk::<HEADER_BYTES>() {
        Some(([FORMAT, crc @ ..], payload)) if is_whole(crc, payload) => {
            decode_cluster(payload).map_err(|error| error.to_string())
        }
        // A later format may have another checksum. If the checksum of this format is right, only the format number is
        // damaged.
        Some(([found, crc @ ..], payload)) if *found > FORMAT && !is_whole(crc, payload) => {
            return Err(OpenError::NewerFormat { path, found: (*found).into(), known: FORMAT.into() });
        }
        Some(_) => Err("it fails its checksum".into()),
        None => Err("it is cut short".into()),
    };
    if let Err(reason) = &decoded {
        let path = path.display();
        tracing::error!(%path, reason, "the cluster's state is damaged: the node fetches it, and its data, from the others");
    }
    Ok(decoded.ok())
}

/// The new state is durable when this returns.
/// Returns whether the file exists. Unlike [`read`], this fails if it is damaged.
pub fn check(dir: &Path) -> Result<bool, OpenError> {
    match (read(dir)?, path(dir).exists()) {
        (None, true) => Err(OpenError::Damaged { path: path(dir), reason: "it fails its checksum".into() }),
        (_, exists) => Ok(exists),
    }
}

pub fn write(dir: &Path, cluster: &Cluster) -> io::Result<()> {
    let payload = encode_cluster(cluster).map_err(io::Error::other)?;
    let bytes = [&[FORMAT][..], &checksum(&payload).to_le_bytes(), &payload].concat();
    replace(&path(dir), &bytes)
}

/// The removal is durable. It is necessary when the data is no longer that of the store which saved it.
pub fn remove(dir: &Path) -> Result<(), OpenError> {
    remove_file(&path(dir))
}

fn checksum(payload: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&[FORMAT]), payload)
}
