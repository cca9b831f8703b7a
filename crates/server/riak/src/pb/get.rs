//! Converts get requests to operations of the core, and the core's answers to responses.

use std::time::Duration;

use cartwheel_core::version::Context;
use cartwheel_core::{Answer, ClientOp, Key, ReadOptions};
use cartwheel_wire::encode_context;

use super::message::{RpbGetReq, RpbGetResp};
use super::names::key_of;
use super::quorum;
use super::refusal::Refusal;
use super::versions::{self, Extent};
use crate::http::Defaults;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Get {
    pub key: Key,
    options: ReadOptions,
    pub timeout: Option<Duration>,
    known_context: Option<Context>,
    extent: Extent,
    wants_deleted_vclock: bool,
}

impl Get {
    pub fn new(request: &RpbGetReq, defaults: &Defaults) -> Result<Self, Refusal> {
        let n = defaults.n;
        let key = key_of(request.bucket_type.as_deref(), &request.bucket, &request.key)?;
        let options = ReadOptions {
            r: quorum::required(request.r, n)?,
            pr: quorum::optional(request.pr, n)?,
            node_confirms: quorum::confirms(request.node_confirms, n)?,
            notfound_ok: request.notfound_ok,
            basic_quorum: request.basic_quorum,
            sloppy: request.sloppy_quorum.unwrap_or(true),
            n: quorum::homes(request.n_val, n)?,
            is_for_write: false,
            bytes_max: None,
        };

        Ok(Self {
            key,
            options,
            timeout: timeout(request.timeout)?,
            known_context: request
                .if_modified
                .as_deref()
                .map(versions::context_of)
                .transpose()?,
            extent: if request.head == Some(true) {
                Extent::Head
            } else {
                Extent::Whole
            },
            wants_deleted_vclock: request.deletedvclock == Some(true),
        })
    }

    pub fn op(&self) -> ClientOp {
        ClientOp::Get(self.options)
    }

    pub fn answer(&self, answer: &Answer) -> Result<RpbGetResp, Refusal> {
        let context = answer.context();
        if !answer.siblings.is_found() {
            let mut response = RpbGetResp::default();
            let is_deleted = !answer.siblings.is_empty();
            if is_deleted && self.wants_deleted_vclock {
                response.vclock = Some(encode_context(&context));
            }
            return Ok(response);
        }

        if self.known_context.as_ref() == Some(&context) {
            return Ok(RpbGetResp {
                unchanged: Some(true),
                ..RpbGetResp::default()
            });
        }

        let content = versions::contents(answer, self.extent)?;
        Ok(RpbGetResp {
            content,
            vclock: Some(encode_context(&context)),
            ..RpbGetResp::default()
        })
    }
}

/// Converts a request's timeout. A timeout of zero has already expired: it does not mean that there is no
/// limit.
pub(super) fn timeout(millis: Option<u32>) -> Result<Option<Duration>, Refusal> {
    match millis {
        Some(0) => Err(Refusal::TimedOut),
        millis => Ok(millis.map(|millis| Duration::from_millis(millis.into()))),
    }
}
