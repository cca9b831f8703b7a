use std::time::Duration;

use cartwheel_core::{ClientOp, Key, WriteOptions};

use super::get::timeout;
use super::message::TouchReq;
use super::names::key_of;
use super::quorum;
use super::refusal::Refusal;
use crate::http::Defaults;

/// A parsed renewal of an expiry.
#[derive(Clone, Debug)]
pub struct Touch {
    pub key: Key,
    pub op: ClientOp,
    pub timeout: Option<Duration>,
}

impl Touch {
    pub fn new(request: &TouchReq, defaults: &Defaults) -> Result<Self, Refusal> {
        Ok(Self {
            key: key_of(request.bucket_type.as_deref(), &request.bucket, &request.key)?,
            op: ClientOp::Touch(WriteOptions {
                w: quorum::required(request.w, defaults.n)?,
                pw: quorum::optional(request.pw, defaults.n)?,
                ttl: request.ttl,
                ..WriteOptions::default()
            }),
            timeout: timeout(request.timeout)?,
        })
    }
}
