//! Converts put requests to operations of the core, and the core's answers to responses.

use std::time::Duration;

use bytes::Bytes;
use cartwheel_core::id::RequestId;
use cartwheel_core::version::Context;
use cartwheel_core::{Answer, ClientOp, Condition, Key, WriteOptions};
use cartwheel_wire::encode_context;

use super::get::timeout;
use super::message::{RpbPutReq, RpbPutResp};
use super::names::{self, generate_key, key_of};
use super::quorum;
use super::refusal::Refusal;
use super::versions::{self, Extent};
use crate::content::Content;
use crate::http::Defaults;
use crate::limits::METADATA_ENTRIES_MAX;
use crate::{index, index_entry};

#[derive(Clone, Debug, PartialEq)]
pub struct Put {
    bucket: cartwheel_core::bucket::Bucket,
    /// `None` if the node generates the key.
    key: Option<Key>,
    context: Context,
    content: Content,
    options: WriteOptions,
    pub timeout: Option<Duration>,
    /// How much of the object the response contains, or `None` if it omits the object.
    response_extent: Option<Extent>,
}

impl Put {
    pub fn new(request: RpbPutReq, defaults: &Defaults) -> Result<Self, Refusal> {
        let n = defaults.n;
        let bucket_type = request.bucket_type.as_deref();
        // If the node generates the key, check the other names with a placeholder.
        let key_or_placeholder = key_of(
            bucket_type,
            &request.bucket,
            request.key.as_deref().unwrap_or(b"-"),
        )?;
        if request.asis == Some(true) {
            return Err(Refusal::Unsupported("asis"));
        }

        let context = match &request.vclock {
            Some(vclock) => versions::context_of(vclock)?,
            None => Context::default(),
        };
        let options = WriteOptions {
            w: quorum::required(request.w, n)?,
            pw: quorum::optional(request.pw, n)?,
            dw: quorum::optional(request.dw, n)?,
            node_confirms: quorum::confirms(request.node_confirms, n)?,
            sloppy: request.sloppy_quorum.unwrap_or(true),
            n: quorum::homes(request.n_val, n)?,
            condition: condition(&request, &context),
            ttl: request.ttl,
            expires_at: None,
            keeps_expiry: request.keep_expiry(),
            read_counts: None,
            is_ordered: false,
        };

        let bucket = names::bucket_of(bucket_type, &request.bucket);
        let indexed_key = match request.key {
            Some(_) => key_or_placeholder.clone(),
            None => generate_key(&bucket, RequestId(0))?,
        };
        let put = Self {
            bucket,
            key: request.key.is_some().then_some(key_or_placeholder),
            context,
            options,
            timeout: timeout(request.timeout)?,
            response_extent: match (request.return_head, request.return_body) {
                (Some(true), _) => Some(Extent::Head),
                (_, Some(true)) => Some(Extent::Whole),
                _ => None,
            },
            content: content(&indexed_key, request.content)?,
        };

        // Reject entries that are too long for the store before the write starts.
        match index::find_too_long(&put.content, &indexed_key) {
            Some(entry) => Err(Refusal::IndexTooLong(
                String::from_utf8_lossy(&entry.key).into_owned(),
            )),
            None => Ok(put),
        }
    }

    /// Returns the key to write. If the node has to generate the key, retries of the same `request` get the
    /// same key.
    pub fn key(&self, request: RequestId) -> Result<Key, Refusal> {
        match &self.key {
            Some(key) => Ok(key.clone()),
            None => generate_key(&self.bucket, request),
        }
    }

    pub fn value_bytes(&self) -> usize {
        self.content.value.len()
    }

    pub fn op(&self) -> ClientOp {
        let value = self.content.to_value();
        ClientOp::Put {
            context: self.context.clone(),
            value,
            options: self.options.clone(),
        }
    }

    pub fn answer(&self, key: &Key, answer: &Answer) -> Result<RpbPutResp, Refusal> {
        let generated_key = self.key.is_none().then(|| Bytes::copy_from_slice(key.key()));
        let mut response = RpbPutResp {
            key: generated_key,
            ..RpbPutResp::default()
        };
        if let Some(extent) = self.response_extent {
            response.content = versions::contents(answer, extent)?;
            response.vclock = Some(encode_context(&answer.context()));
        }
        Ok(response)
    }
}

/// Returns the put's condition. The client's context alone is not a condition. If both conditions are set,
/// the stronger one wins: the key must not exist.
fn condition(request: &RpbPutReq, context: &Context) -> Option<Condition> {
    match (request.if_none_match, request.if_not_modified) {
        (Some(true), _) => Some(Condition::NoneMatch),
        (_, Some(true)) => Some(Condition::NotModified(context.clone())),
        _ => None,
    }
}

/// Returns the content to store. Omits the fields that the node sets, such as tags and dates.
fn content(key: &Key, sent: Content) -> Result<Content, Refusal> {
    let count = sent.links.len() + sent.usermeta.len();
    if count > METADATA_ENTRIES_MAX {
        return Err(Refusal::Invalid(format!(
            "the value has {count} links and metadata entries, and the limit is {METADATA_ENTRIES_MAX}; move \
             them into the value"
        )));
    }

    let entries = sent
        .indexes
        .iter()
        .map(|pair| (&pair.key[..], pair.value.as_deref().unwrap_or_default()));
    let indexes = index_entry::normalize(key, entries)?;
    Ok(Content {
        indexes,
        vtag: None,
        last_mod: None,
        last_mod_usecs: None,
        deleted: None,
        expires_at: None,
        ..sent
    })
}
