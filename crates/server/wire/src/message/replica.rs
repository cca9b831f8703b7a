//! The encoding of reads and writes between replicas: the message `Replica` of message.proto.

use cartwheel_core::Key;
use cartwheel_core::id::{NodeId, OpId};
use cartwheel_core::message::{ReplicaError, ReplicaMessage};
use cartwheel_core::storage::StorageError;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Digest, Siblings, Version};
use prost::encoding::{fixed64, int32, message, uint64};

use crate::convert::common::{explicit_type, key_from_names};
use crate::convert::{choice, from_halves, present, to_halves, unknown_code};
use crate::error::DecodeError;
use crate::fields::{Buffer, Choice, Fields, put_fixed, put_nested, put_slice, put_uint};
use crate::proto::{self, tags};
use crate::siblings::{plain_bytes, put_versions, read_siblings};

type Result<T> = core::result::Result<T, DecodeError>;

/// Returns the versions that `message` carries.
pub fn versions_of(message: &ReplicaMessage) -> &[Version] {
    match message {
        ReplicaMessage::Write { siblings, .. }
        | ReplicaMessage::ReadReply {
            result: Ok(siblings), ..
        } => siblings.versions(),
        _ => &[],
    }
}

/// Appends an envelope with `message`, but with `versions` in place of [its own](versions_of).
pub fn put(out: &mut impl Buffer, message: &ReplicaMessage, versions: &[Version]) {
    let (ReplicaMessage::Read { op, .. }
    | ReplicaMessage::ReadDigest { op, .. }
    | ReplicaMessage::ReadReply { op, .. }
    | ReplicaMessage::DigestReply { op, .. }
    | ReplicaMessage::Write { op, .. }
    | ReplicaMessage::Confirm { op, .. }
    | ReplicaMessage::Held { op, .. }
    | ReplicaMessage::WriteReply { op, .. }) = message;

    put_nested(out, tags::ENVELOPE_REPLICA, plain_bytes(versions), |out| {
        put_fixed(out, tags::REPLICA_OP, op.0);
        put_body(out, message, versions);
    });
}

fn put_body(out: &mut impl Buffer, message: &ReplicaMessage, versions: &[Version]) {
    match message {
        ReplicaMessage::Read { op: _, key } => {
            put_nested(out, tags::REPLICA_READ, 0, |out| put_key(out, key));
        }
        ReplicaMessage::ReadDigest {
            op: _,
            key,
            digest_reply_bytes_min,
        } => put_nested(out, tags::REPLICA_READ, 0, |out| {
            put_key(out, key);
            uint64::encode(tags::READ_DIGEST_REPLY_BYTES_MIN, digest_reply_bytes_min, out);
        }),
        ReplicaMessage::ReadReply {
            op: _,
            result,
            is_behind,
        } => put_nested(out, tags::REPLICA_READ_REPLY, plain_bytes(versions), |out| {
            match result {
                Ok(_) => put_versions(out, tags::READ_REPLY_SIBLINGS, versions),
                Err(error) => int32::encode(tags::READ_REPLY_ERROR, &encode_error(*error), out),
            }
            put_uint(out, tags::READ_REPLY_IS_BEHIND, u64::from(*is_behind));
        }),
        ReplicaMessage::DigestReply { op: _, digest } => {
            let (high, low) = to_halves(digest.0);
            message::encode(tags::REPLICA_DIGEST_REPLY, &proto::Digest { high, low }, out);
        }
        ReplicaMessage::Write {
            op: _,
            key,
            siblings: _,
            hint_home,
            fence,
            put_at,
            is_conditional,
        } => put_nested(out, tags::REPLICA_WRITE, plain_bytes(versions), |out| {
            put_nested(out, tags::WRITE_KEY, 0, |out| put_key(out, key));
            put_versions(out, tags::WRITE_SIBLINGS, versions);
            if let Some(home) = hint_home {
                fixed64::encode(tags::WRITE_HINT, &home.0, out);
            }
            put_uint(out, tags::WRITE_FENCE, *fence);
            if let Some(time) = put_at {
                fixed64::encode(tags::WRITE_PUT_AT, &time.0, out);
            }
            put_uint(out, tags::WRITE_IS_CONDITIONAL, u64::from(*is_conditional));
        }),
        ReplicaMessage::Confirm { op: _, key, digest } => {
            let named = proto::NamedKey::from(&(key.clone(), *digest));
            message::encode(tags::REPLICA_CONFIRM, &named, out);
        }
        ReplicaMessage::Held { op: _, mark } => put_nested(out, tags::REPLICA_WRITE_REPLY, 0, |out| {
            message::encode(tags::WRITE_REPLY_HELD, &proto::StoreMark::from(mark), out);
        }),
        ReplicaMessage::WriteReply { op: _, result } => {
            put_nested(out, tags::REPLICA_WRITE_REPLY, 0, |out| match result {
                Ok(()) => put_slice(out, tags::WRITE_REPLY_HELD, &[]),
                Err(ReplicaError::Fenced(fence)) => uint64::encode(tags::WRITE_REPLY_FENCED, fence, out),
                Err(error) => int32::encode(tags::WRITE_REPLY_ERROR, &encode_error(*error), out),
            });
        }
    }
}

fn put_key(out: &mut impl Buffer, key: &Key) {
    if let Some(bucket_type) = explicit_type(key) {
        put_slice(out, tags::KEY_BUCKET_TYPE, bucket_type);
    }
    for (tag, name) in [(tags::KEY_BUCKET, key.bucket()), (tags::KEY_KEY, key.key())] {
        if !name.is_empty() {
            put_slice(out, tag, name);
        }
    }
}

pub fn read(mut fields: Fields) -> Result<ReplicaMessage> {
    let mut op = OpId(0);
    let mut body = Choice::default();
    while let Some(tag) = fields.next_tag()? {
        match tag {
            tags::REPLICA_OP => op = OpId(fields.fixed()?),
            tags::REPLICA_READ..=tags::REPLICA_DIGEST_REPLY => body.read(tag, &mut fields)?,
            _ => fields.skip(tag)?,
        }
    }

    let (tag, body) = body.finish("replica.body")?;
    match tag {
        tags::REPLICA_READ => Ok(match read_key(body)? {
            (key, None) => ReplicaMessage::Read { op, key },
            (key, Some(digest_reply_bytes_min)) => ReplicaMessage::ReadDigest {
                op,
                key,
                digest_reply_bytes_min,
            },
        }),
        tags::REPLICA_READ_REPLY => read_read_reply(op, body),
        tags::REPLICA_WRITE => read_write(op, body),
        tags::REPLICA_WRITE_REPLY => read_write_reply(op, body),
        tags::REPLICA_CONFIRM => {
            let (key, digest) = body.decode::<proto::NamedKey>()?.try_into()?;
            Ok(ReplicaMessage::Confirm { op, key, digest })
        }
        tags::REPLICA_DIGEST_REPLY => {
            let proto::Digest { high, low } = body.decode()?;
            let digest = Digest(from_halves(high, low));
            Ok(ReplicaMessage::DigestReply { op, digest })
        }
        _ => unreachable!("only the tags of bodies are read"),
    }
}

/// Reads a `Key`, or a `Read`, which is a key with one more field.
fn read_key(mut fields: Fields) -> Result<(Key, Option<u64>)> {
    let mut bucket_type = None;
    let mut bucket: &[u8] = &[];
    let mut key: &[u8] = &[];
    let mut digest_reply_bytes_min = None;
    while let Some(tag) = fields.next_tag()? {
        match tag {
            tags::KEY_BUCKET_TYPE => bucket_type = Some(fields.slice()?),
            tags::KEY_BUCKET => bucket = fields.slice()?,
            tags::KEY_KEY => key = fields.slice()?,
            tags::READ_DIGEST_REPLY_BYTES_MIN => digest_reply_bytes_min = Some(fields.uint()?),
            _ => fields.skip(tag)?,
        }
    }
    Ok((key_from_names(bucket_type, bucket, key)?, digest_reply_bytes_min))
}

fn read_read_reply(op: OpId, mut fields: Fields) -> Result<ReplicaMessage> {
    let mut siblings = None;
    let mut error = None;
    let mut is_behind = false;
    while let Some(tag) = fields.next_tag()? {
        match tag {
            tags::READ_REPLY_SIBLINGS => fields.merge_into(&mut siblings)?,
            tags::READ_REPLY_ERROR => error = Some(decode_error(fields.uint()?)?),
            tags::READ_REPLY_IS_BEHIND => is_behind = fields.uint()? != 0,
            _ => fields.skip(tag)?,
        }
    }

    let result: core::result::Result<Siblings, _> = match error {
        Some(error) => Err(error),
        None => Ok(read_siblings(choice("read_reply.result", siblings)?)?),
    };
    Ok(ReplicaMessage::ReadReply {
        op,
        result,
        is_behind,
    })
}

fn read_write(op: OpId, mut fields: Fields) -> Result<ReplicaMessage> {
    let mut key = None;
    let mut siblings = None;
    let mut hint_home = None;
    let mut fence = 0;
    let mut put_at = None;
    let mut is_conditional = false;
    while let Some(tag) = fields.next_tag()? {
        match tag {
            tags::WRITE_KEY => key = Some(read_key(fields.nested()?)?.0),
            tags::WRITE_SIBLINGS => fields.merge_into(&mut siblings)?,
            tags::WRITE_HINT => hint_home = Some(NodeId(fields.fixed()?)),
            tags::WRITE_FENCE => fence = fields.uint()?,
            tags::WRITE_PUT_AT => put_at = Some(WallTime(fields.fixed()?)),
            tags::WRITE_IS_CONDITIONAL => is_conditional = fields.uint()? != 0,
            _ => fields.skip(tag)?,
        }
    }

    Ok(ReplicaMessage::Write {
        op,
        key: present("write.key", key)?,
        siblings: read_siblings(present("write.siblings", siblings)?)?,
        hint_home,
        fence,
        put_at,
        is_conditional,
    })
}

fn read_write_reply(op: OpId, mut fields: Fields) -> Result<ReplicaMessage> {
    let mut result = None;
    while let Some(tag) = fields.next_tag()? {
        match tag {
            tags::WRITE_REPLY_HELD => result = Some(Ok(fields.message::<proto::StoreMark>()?)),
            tags::WRITE_REPLY_ERROR => result = Some(Err(decode_error(fields.uint()?)?)),
            tags::WRITE_REPLY_FENCED => result = Some(Err(ReplicaError::Fenced(fields.uint()?))),
            _ => fields.skip(tag)?,
        }
    }

    Ok(match choice("write_reply.result", result)? {
        // A success without a mark is encoded with a mark of all zeros. Real boots count from 1.
        Ok(mark) if mark.boot > 0 => ReplicaMessage::Held {
            op,
            mark: mark.into(),
        },
        result => ReplicaMessage::WriteReply {
            op,
            result: result.map(drop),
        },
    })
}

fn encode_error(error: ReplicaError) -> i32 {
    i32::from(match error {
        // Only writes are fenced, and their replies have a field for it.
        ReplicaError::Overloaded | ReplicaError::Fenced(_) => proto::ReplicaError::Overloaded,
        ReplicaError::Storage(StorageError::Failed) => proto::ReplicaError::StorageFailed,
        ReplicaError::Storage(StorageError::Corrupt) => proto::ReplicaError::Corrupt,
        ReplicaError::Recovering => proto::ReplicaError::Recovering,
        ReplicaError::Differs => proto::ReplicaError::Differs,
    })
}

fn decode_error(code: u64) -> Result<ReplicaError> {
    let code = code as i32;
    Ok(match proto::ReplicaError::try_from(code).unwrap_or_default() {
        proto::ReplicaError::Unspecified => return Err(unknown_code("replica error", code)),
        proto::ReplicaError::StorageFailed => ReplicaError::Storage(StorageError::Failed),
        proto::ReplicaError::Corrupt => ReplicaError::Storage(StorageError::Corrupt),
        proto::ReplicaError::Overloaded => ReplicaError::Overloaded,
        proto::ReplicaError::Recovering => ReplicaError::Recovering,
        proto::ReplicaError::Differs => ReplicaError::Differs,
    })
}
