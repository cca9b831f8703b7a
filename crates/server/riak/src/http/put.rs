//! PUT and POST requests for a key, and POST requests to a bucket, for which the node generates the key.

use std::time::Duration;

use bytes::Bytes;
use cartwheel_core::id::RequestId;
use cartwheel_core::version::{Context, Value};
use cartwheel_core::{Answer, ClientError, ClientOp, Condition, Key, ReadOptions, WriteOptions};
use http::StatusCode;
use http::header::{CONTENT_LENGTH, CONTENT_RANGE, CONTENT_TYPE, LOCATION};

use super::accept::AcceptHeader;
use super::call::{Head, attempt};
use super::condition::{self, Preconditions};
use super::object::{self, RenderedVersion};
use super::refusal::Refusal;
use super::response::{self, Response, set};
use super::route::{BucketPath, quote};
use super::{fields, siblings};
use crate::content::{Content, ContentError};
use crate::{index, vtag};

#[derive(Clone, Debug)]
pub struct Put {
    path: BucketPath,
    /// `None` if the node generates the key.
    key: Option<Key>,
    context: Context,
    pub(crate) attempt: u32,
    pub(crate) expires_at_us: Option<u64>,
    content: Content,
    /// The options for the read that checks the preconditions.
    read: ReadOptions,
    options: WriteOptions,
    pub timeout: Option<Duration>,
    pub returns_object: bool,
    accept: AcceptHeader,
    raw_content_type: Bytes,
    preconditions: Preconditions,
}

impl Put {
    pub(super) fn parse(path: BucketPath, key: Option<Vec<u8>>, head: &Head) -> Result<Self, Refusal> {
        if head.headers.contains_key(CONTENT_RANGE) {
            return Err(Refusal::PartialWrite);
        }

        let options = WriteOptions {
            condition: condition::not_modified(head.headers)?,
            ..head.query.write_options()?
        };
        let key = key.map(|key| path.key(&key)).transpose()?;
        // The request's ID is not known yet, so a generated key is represented by that of ID 0.
        let indexed_key = key_or_generated(&path, key.as_ref(), RequestId(0))?;
        let context = match (fields::context(head.headers, fields::VCLOCK)?, &options.condition) {
            (Some(context), _) => context,
            (None, Some(Condition::NotModified(named))) => named.clone(),
            (None, _) => Context::EMPTY,
        };
        let put = Self {
            path,
            key,
            context,
            attempt: attempt(head.headers)?,
            expires_at_us: head.query.expires_at_us()?,
            content: fields::content(&indexed_key, head.headers)?,
            read: head.query.read_options()?,
            options,
            timeout: head.query.timeout()?,
            returns_object: head.query.is_true("returnbody"),
            accept: AcceptHeader::media_types(head.headers),
            raw_content_type: fields::raw_content_type(head.headers),
            preconditions: Preconditions::for_write(head.headers),
        };

        put.check(&indexed_key)?;
        Ok(put)
    }

    /// Rejects requests whose response the client would not accept, and index entries that are too long for
    /// the store. This must happen before the write.
    fn check(&self, key: &Key) -> Result<(), Refusal> {
        if self.returns_object {
            let content_type = String::from_utf8_lossy(&self.raw_content_type);
            if !self.accept.admits(&content_type) {
                return Err(Refusal::NotAcceptable);
            }
        }

        match index::find_too_long(&self.content, key) {
            Some(entry) => Err(Refusal::IndexTooLong(
                String::from_utf8_lossy(&entry.key).into_owned(),
            )),
            None => Ok(()),
        }
    }

    /// Returns the key to write. If the node has to generate the key, retries of the same `request` get the
    /// same key.
    pub fn key(&self, request: RequestId) -> Result<Key, Refusal> {
        key_or_generated(&self.path, self.key.as_ref(), request)
    }

    /// Returns the read that is needed to check the preconditions, if there are any.
    pub fn read_op(&self) -> Option<ClientOp> {
        (!self.preconditions.is_empty()).then(|| ClientOp::Get(self.read))
    }

    /// Returns the write that follows the read, or the final response if a precondition does not hold or the read
    /// has failed.
    pub fn op_after(
        &self,
        request: RequestId,
        key: &Key,
        body: Bytes,
        found: &Result<Answer, ClientError>,
    ) -> Result<ClientOp, Box<Response>> {
        let mut op = self.op(body);
        let ClientOp::Put {
            context,
            value,
            options,
        } = &mut op
        else {
            return Ok(op);
        };
        let found = match found {
            Ok(found) => found,
            Err(error) => return Err(Box::new(self.render_failure(key, error))),
        };
        let condition = self.preconditions.condition_after(request, context, found);
        let condition = condition.map_err(|response| Box::new(response::vary_encoding(*response)))?;
        options.condition.get_or_insert(condition);

        // The conditions hold because of the tombstones or the tagged versions that were read, so the write replaces
        // them. That is, unless they are or have replaced an earlier attempt of it.
        let is_retry = found.siblings.by_request(request).is_some()
            || matches!(value, Value::Data(data) if found.context().has_receipt_of(request, data));
        let has_read_all = !found.siblings.is_found() || self.preconditions.names_versions();
        if *context == Context::EMPTY && has_read_all && !is_retry {
            *context = found.context();
        }
        Ok(op)
    }

    pub fn op(&self, body: Bytes) -> ClientOp {
        let value = Content {
            value: body,
            ..self.content.clone()
        }
        .to_value();
        ClientOp::Put {
            context: self.context.clone(),
            value,
            options: self.options.clone(),
        }
    }

    pub fn render(&self, key: &Key, result: &Result<Answer, ClientError>) -> Response {
        match result {
            Ok(answer) => self
                .render_written(key, answer)
                .unwrap_or_else(|error| object::undecodable(&error)),
            Err(error) => self.render_failure(key, error),
        }
    }

    fn render_failure(&self, key: &Key, error: &ClientError) -> Response {
        match error {
            ClientError::NoType => response::no_type(key),
            ClientError::Unfit(_) if self.options.condition.is_none() => condition::overtaken(),
            error => response::vary_encoding(response::failed(error)),
        }
    }

    fn render_written(&self, key: &Key, answer: &Answer) -> Result<Response, ContentError> {
        let bucket_and_form = (key.bucket(), self.path.form);
        let mut response = match answer.siblings.versions() {
            _ if !self.returns_object => self.empty_response(),
            [version] => RenderedVersion::new(version)?.render(bucket_and_form, &fields::vclock(answer)),
            versions => {
                let versions = versions
                    .iter()
                    .map(RenderedVersion::new)
                    .collect::<Result<Vec<_>, _>>()?;
                let media_type = siblings::media_type_of_write(&self.accept);
                let vclock = fields::vclock(answer);
                siblings::render(
                    media_type,
                    answer,
                    &vclock,
                    &versions,
                    bucket_and_form,
                    "Accept-Encoding",
                )
            }
        };

        if self.key.is_none() {
            *response.status_mut() = StatusCode::CREATED;
            set(&mut response, LOCATION, self.location(key).as_bytes());
        }
        Ok(response)
    }

    fn empty_response(&self) -> Response {
        let mut response = response::vary_encoding(response::empty(StatusCode::NO_CONTENT));
        set(&mut response, CONTENT_TYPE, &self.raw_content_type);
        if self.key.is_none() {
            set(&mut response, CONTENT_LENGTH, b"0");
        }
        response
    }

    /// Returns the path of the new key, in the form of the request's path.
    fn location(&self, key: &Key) -> String {
        let path = self.path.form.key(&quote(key.bucket()), &quote(key.key()));
        if self.path.is_typed {
            format!("/types/{}{path}", quote(key.bucket_type()))
        } else {
            path
        }
    }
}

fn key_or_generated(path: &BucketPath, key: Option<&Key>, request: RequestId) -> Result<Key, Refusal> {
    match key {
        Some(key) => Ok(key.clone()),
        None => path.key(vtag::key_for(request).as_bytes()),
    }
}
