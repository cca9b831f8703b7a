//! Limits the product of a map operation's length and its nesting.
//!
//! Each field and element is hashed, compared and logged with the names of all fields around it. So a long name
//! above many elements costs far more than the size of the request suggests.

use cartwheel_core::datatype::{FieldOp, MapOp};

const PATHS_BYTES_MAX: u64 = 128 << 20;
/// The memory that one level of a path takes besides its name.
const LEVEL_BYTES: u64 = 40;

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the paths of all fields and elements in this map take {bytes} bytes, and the limit is {PATHS_BYTES_MAX}; \
     use shorter names, less nesting, or several updates"
)]
pub struct PathsTooLong {
    bytes: u64,
}

pub(crate) fn check(op: &MapOp) -> Result<(), PathsTooLong> {
    match paths_bytes(op, 0) {
        ..=PATHS_BYTES_MAX => Ok(()),
        bytes => Err(PathsTooLong { bytes }),
    }
}

/// Returns the total size of all paths in `op`, whose map has a path of `outer` bytes.
fn paths_bytes(op: &MapOp, outer: u64) -> u64 {
    let path_to = |name: &[u8]| outer + LEVEL_BYTES + name.len() as u64;
    let removes = op.removes.iter().map(|field| path_to(&field.name));
    let updates = op.updates.iter().map(|(name, op)| {
        let path = path_to(name);
        path + match op {
            FieldOp::Map(op) => paths_bytes(op, path),
            FieldOp::Set(op) => path * (op.adds.len() + op.removes.len()) as u64,
            FieldOp::Counter(_) | FieldOp::Register(_) | FieldOp::Flag(_) => 0,
        }
    });
    removes.chain(updates).sum()
}
