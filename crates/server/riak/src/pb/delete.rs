//! Converts a delete request to the write of a tombstone, which is stored like any other value.

use std::time::Duration;

use cartwheel_core::version::{Context, Value};
use cartwheel_core::{Answer, ClientOp, Key, ReadOptions, WriteOptions};

use super::get::timeout;
use super::message::RpbDelReq;
use super::names::key_of;
use super::quorum;
use super::refusal::Refusal;
use super::versions;
use crate::http::Defaults;

/// A parsed delete. If the client sends no context, the node has to read the key first, as for HTTP.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delete {
    pub key: Key,
    /// `None` if the node has to read the key first.
    pub context: Option<Context>,
    read: ReadOptions,
    write: WriteOptions,
    pub timeout: Option<Duration>,
}

impl Delete {
    /// Returns `None` if the bucket or the key is empty: no such key can exist, so there is nothing to
    /// delete.
    pub fn new(request: &RpbDelReq, defaults: &Defaults) -> Result<Option<Self>, Refusal> {
        let n = defaults.n;
        let key = match key_of(request.bucket_type.as_deref(), &request.bucket, &request.key) {
            Ok(key) => key,
            Err(Refusal::EmptyBucket | Refusal::EmptyKey) => return Ok(None),
            Err(refusal) => return Err(refusal),
        };

        let homes = quorum::homes(request.n_val, n)?;
        let sloppy = request.sloppy_quorum.unwrap_or(true);
        let read = ReadOptions {
            r: quorum::required(request.r.or(request.rw), n)?,
            pr: quorum::optional(request.pr, n)?,
            sloppy,
            n: homes,
            ..ReadOptions::default()
        };
        let write = WriteOptions {
            w: quorum::required(request.w.or(request.rw), n)?,
            pw: quorum::optional(request.pw, n)?,
            dw: quorum::optional(request.dw, n)?,
            sloppy,
            n: homes,
            ..WriteOptions::default()
        };

        Ok(Some(Self {
            key,
            context: request.vclock.as_deref().map(versions::context_of).transpose()?,
            read,
            write,
            timeout: timeout(request.timeout)?,
        }))
    }

    pub fn read_op(&self) -> ClientOp {
        ClientOp::Get(self.read)
    }

    /// Returns the write of the tombstone, given the result of the read, or `None` if the key does not exist and
    /// there is nothing to delete.
    pub fn write_op_after(&self, read: &Answer) -> Option<ClientOp> {
        read.siblings.is_found().then(|| read.delete(self.write.clone()))
    }

    pub fn write_op(&self, context: Context) -> ClientOp {
        ClientOp::Put {
            context,
            value: Value::Tombstone,
            options: self.write.clone(),
        }
    }
}
