//! Reads and writes between replicas: the message `Replica` of message.proto.

use cartwheel_core::id::OpId;
use cartwheel_core::membership::StoreMark;
use cartwheel_core::message::{ReplicaError, ReplicaMessage};
use cartwheel_core::storage::StorageError;
use cartwheel_core::version::Siblings;

use crate::codec::{Fields, Inline, Result, Via};

/// Only writes are fenced, and their replies have a field for it.
const UNFENCED: Via<ReplicaError, ReplicaError> = Via(
    |error| match error {
        ReplicaError::Fenced(_) => ReplicaError::Overloaded,
        other => *other,
    },
    |error| error,
);

codes!(ReplicaError, "replica error", {
    1 Self::Overloaded,
    2 Self::Storage(StorageError::Failed),
    3 Self::Storage(StorageError::Corrupt),
    4 Self::Recovering,
    5 Self::Differs,
});

choice!(Result<Siblings, ReplicaError>, {
    1 siblings => Ok(siblings),
    2 error as UNFENCED => Err(error),
});

choice!(Result<StoreMark, ReplicaError>, {
    1 mark => Ok(mark),
    3 fence => Err(ReplicaError::Fenced(fence)),
    2 error => Err(error),
});

choice!(ReplicaMessage, beside [1], {
    1 op, 3 { 1 result as Inline, 3 is_behind } => Self::ReadReply { op, result, is_behind },
    1 op, 4 { 1 key, 2 siblings, 3 hint_home, 4 fence, 6 is_conditional }
        => Self::Write { op, key, siblings, hint_home, fence, is_conditional },
    1 op, 6 { 1 key, 2 digest } => Self::Confirm { op, key, digest },
    1 op, 7 { 1 digest } => Self::DigestReply { op, digest },
} put |out| {
    Self::Read { op, key } => put_fields!(out, 1 op, 2 key),
    Self::ReadDigest { op, key, digest_reply_bytes_min } => {
        let bytes_min = &Some(*digest_reply_bytes_min);
        put_fields!(out, 1 op, 2 { 1 key as Inline, 4 bytes_min });
    },
    Self::Held { op, mark } => put_fields!(out, 1 op, 5 { 1 mark }),
    Self::WriteReply { op, result: Ok(()) } => put_fields!(out, 1 op, 5 { 1 {} }),
    Self::WriteReply { op, result: Err(error) } => {
        let result = &Err::<StoreMark, _>(*error);
        put_fields!(out, 1 op, 5 result);
    },
} read |fields| {
    2 => read_read(fields),
    5 => Ok(write_reply(fields.get(1)?, fields.get(5)?)),
});

fn read_read(fields: &Fields) -> Result<ReplicaMessage> {
    read_fields!(fields, 1 op, 2 { 1 key as Inline, 4 bytes_min });
    Ok(match bytes_min {
        None => ReplicaMessage::Read { op, key },
        Some(digest_reply_bytes_min) => ReplicaMessage::ReadDigest {
            op,
            key,
            digest_reply_bytes_min,
        },
    })
}

fn write_reply(op: OpId, result: Result<StoreMark, ReplicaError>) -> ReplicaMessage {
    match result {
        // A success without a mark has one of all zeros. Real boots count from 1.
        Ok(mark) if mark.boot > 0 => ReplicaMessage::Held { op, mark },
        result => ReplicaMessage::WriteReply {
            op,
            result: result.map(drop),
        },
    }
}
