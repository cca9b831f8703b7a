//! The file that holds the last cluster state this node saved. It is always replaced in full.
//!
//! | bytes | content |
//! |---|---|
//! | 1 | format, 1 |
//! | 4 | crc32c of the format byte and the payload, little-endian |
//! | rest | payload: the state in protobuf ([`cartwheel_wire::encode_cluster`]) |
//!
//! The state includes the members, users and bucket types, so it is stored twice. If both files are lost and
//! the store has records, the node fetches the state from its peers and does not trust the records.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use cartwheel_core::membership::Cluster;
use cartwheel_wire::{decode_cluster, encode_cluster};

use crate::error::{OpenError, is_unreadable};
use crate::system::file_system::replace;

const FORMAT: u8 = 1;
const HEADER_BYTES: usize = 5;

/// Earlier releases write only the first file.
const FILES: [&str; 2] = ["cluster", "cluster.copy"];

/// Returns `None` if both files are missing or damaged.
pub fn read(dir: &Path) -> Result<Option<Cluster>, OpenError> {
    let [first, copy] = FILES.map(|name| dir.join(name));
    if let Some(cluster) = read_file(first)? {
        return Ok(Some(cluster));
    }
    Ok(read_file(copy).ok().flatten())
}

/// Returns `None` if the file is missing or damaged.
fn read_file(path: PathBuf) -> Result<Option<Cluster>, OpenError> {
    let bytes = match fs::read(&path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(error) if is_unreadable(&error) => Vec::new(),
        Err(error) => return Err(OpenError::io("read", path)(error)),
    };

    // A later format may use a different checksum. If this format's checksum matches, only the format byte is
    // corrupt.
    if let Some(([found, crc @ ..], payload)) = bytes.split_first_chunk::<HEADER_BYTES>()
        && *found > FORMAT
        && u32::from_le_bytes(*crc) != checksum(payload)
    {
        return Err(OpenError::NewerFormat {
            path,
            found: (*found).into(),
            known: FORMAT.into(),
        });
    }

    match decode(&bytes) {
        Ok(cluster) => Ok(Some(cluster)),
        Err(reason) => {
            tracing::error!(path = %path.display(), reason, "a cluster state file is damaged");
            Ok(None)
        }
    }
}

pub fn decode(bytes: &[u8]) -> Result<Cluster, String> {
    match bytes.split_first_chunk::<HEADER_BYTES>() {
        Some(([FORMAT, crc @ ..], payload)) if u32::from_le_bytes(*crc) == checksum(payload) => {
            decode_cluster(payload).map_err(|error| error.to_string())
        }
        Some(_) => Err("it fails its checksum".into()),
        None => Err("it is truncated".into()),
    }
}

/// Returns whether a state is saved. Unlike [`read`], this fails if either file is damaged or only the copy
/// exists.
pub fn check(dir: &Path) -> Result<bool, OpenError> {
    let [first, copy] = FILES.map(|name| dir.join(name));
    for path in [&first, &copy] {
        if path.exists() && read_file(path.clone())?.is_none() {
            return Err(OpenError::Damaged {
                path: path.clone(),
                reason: "it fails its checksum".into(),
            });
        }
    }

    let is_saved = first.exists();
    if !is_saved && copy.exists() {
        return Err(OpenError::Damaged {
            path: first,
            reason: "it is missing".into(),
        });
    }
    Ok(is_saved)
}

/// Returns whether both files hold the same valid state.
pub fn are_intact(dir: &Path) -> bool {
    let [first, copy] = FILES.map(|name| fs::read(dir.join(name)).ok());
    first == copy && first.is_some_and(|bytes| decode(&bytes).is_ok())
}

/// Returns whether the first file is missing or either file fails its checksum. A missing or newer copy is
/// not damage.
pub fn has_damage(dir: &Path) -> bool {
    let [first, copy] = FILES.map(|name| fs::read(dir.join(name)).map(|bytes| decode(&bytes).is_ok()));
    !first.unwrap_or(false) || !copy.unwrap_or(true)
}

/// Durably writes `cluster` to both files.
pub fn write(dir: &Path, cluster: &Cluster) -> io::Result<()> {
    let payload = encode_cluster(cluster).map_err(io::Error::other)?;
    let bytes = [&[FORMAT][..], &checksum(&payload).to_le_bytes(), &payload].concat();
    for name in FILES.iter().rev() {
        replace(&dir.join(name), &bytes)?;
    }
    Ok(())
}

fn checksum(payload: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&[FORMAT]), payload)
}
