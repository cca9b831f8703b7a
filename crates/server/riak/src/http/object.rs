//! Converts one version of a key to the headers and the body of a response.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Value, Version};
use http::StatusCode;
use http::header::{CONTENT_ENCODING, CONTENT_SECURITY_POLICY, ETAG, HeaderName, LAST_MODIFIED, LINK};
use httpdate::HttpDate;

use super::altered;
use super::fields::{self, INDEX_PREFIX, META_PREFIX};
use super::link::{self, PathForm};
use super::response::{self, Response, set, with};
use crate::content::{Content, ContentError};
use crate::{datatype, vtag};

/// The same as the limit on request headers. Protocol buffers can store more fields, but few HTTP clients
/// could read them.
const CUSTOM_HEADERS_MAX: usize = 1_000;

/// Gives a stored page an origin of its own, so that its scripts cannot use the node's API as their visitor.
const SANDBOX: &[u8] = b"sandbox allow-scripts allow-forms allow-popups allow-modals allow-downloads";

/// The usual types of values, which are spared the sandbox's header. Browsers refuse a PDF that has it.
const INERT_TYPES: [&str; 4] = [
    "application/json",
    "text/plain",
    "application/octet-stream",
    "application/pdf",
];

pub(super) struct RenderedVersion {
    pub vtag: String,
    pub modified: SystemTime,
    expires: Option<WallTime>,
    pub deleted: bool,
    pub content: Content,
}

impl RenderedVersion {
    pub fn new(version: &Version) -> Result<Self, ContentError> {
        let content = match &version.value {
            Value::Data(data) => Content::from_data(data)?,
            Value::DataType(value) => datatype::as_content(value),
            Value::Tombstone => Content {
                content_type: Some(Bytes::from_static(b"application/octet-stream")),
                ..Content::default()
            },
        };
        Ok(Self {
            vtag: vtag::of_version(version.dot),
            modified: modified(version.written_at),
            expires: version.expiry.time(),
            deleted: version.value == Value::Tombstone,
            content,
        })
    }

    pub fn content_type(&self) -> Cow<'_, str> {
        let media_type = self
            .content
            .content_type
            .as_deref()
            .unwrap_or(b"application/octet-stream");
        let media_type = String::from_utf8_lossy(media_type);
        match &self.content.charset {
            Some(charset) => format!("{media_type}; charset={}", String::from_utf8_lossy(charset)).into(),
            None => media_type,
        }
    }

    /// Returns the content encoding of the value, if clients must be able to decode it.
    pub fn encoding(&self) -> Option<String> {
        let encoding = self.content.content_encoding.as_ref()?;
        Some(String::from_utf8_lossy(encoding).into_owned()).filter(|encoding| encoding != "identity")
    }

    /// Returns the headers for the metadata, the index entries and the expiry. Entries that do not fit into
    /// [`CUSTOM_HEADERS_MAX`] headers are counted in `x-cartwheel-omitted`.
    pub fn custom_headers(&self) -> Vec<(String, Vec<u8>)> {
        let named = |prefix: &str, key: &[u8]| format!("{prefix}{}", String::from_utf8_lossy(key));
        let mut headers: Vec<(String, Vec<u8>)> = Vec::new();
        for pair in self.content.usermeta.iter().take(CUSTOM_HEADERS_MAX) {
            headers.push((
                named(META_PREFIX, &pair.key),
                pair.value.clone().unwrap_or_default().to_vec(),
            ));
        }
        let mut omitted = self.content.usermeta.len() - headers.len();

        // All entries of an index share one header.
        let mut positions: BTreeMap<String, usize> = BTreeMap::new();
        for pair in &self.content.indexes {
            let name = named(INDEX_PREFIX, &pair.key);
            let value = pair.value.clone().unwrap_or_default();
            let is_full = headers.len() == CUSTOM_HEADERS_MAX;
            match positions.get(&name) {
                Some(&position) => headers[position].1.extend([b", ".as_slice(), &value].concat()),
                None if is_full => omitted += 1,
                None => {
                    positions.insert(name.clone(), headers.len());
                    headers.push((name, value.to_vec()));
                }
            }
        }

        if omitted > 0 {
            headers.push(("x-cartwheel-omitted".to_owned(), omitted.to_string().into_bytes()));
        }
        let altered = altered::count(&self.content);
        if altered > 0 {
            headers.push(("x-cartwheel-altered".to_owned(), altered.to_string().into_bytes()));
        }
        if let Some(expires) = self.expires {
            let date = httpdate::fmt_http_date(modified(expires));
            headers.push(("x-cartwheel-expires".to_owned(), date.into_bytes()));
            headers.push((
                "x-cartwheel-expires-at".to_owned(),
                expires.0.to_string().into_bytes(),
            ));
        }
        headers
    }

    pub fn render(&self, (bucket, form): (&[u8], PathForm), vclock: &str) -> Response {
        let content_type = self.content_type();
        let value = self.content.value.clone();
        let mut response = response::with_body(StatusCode::OK, content_type.as_bytes(), value);

        set(
            &mut response,
            HeaderName::from_static(fields::VCLOCK),
            vclock.as_bytes(),
        );
        for (name, value) in self.custom_headers() {
            // Skip names that were stored through another API and are not valid HTTP header names.
            if let Ok(name) = HeaderName::try_from(name) {
                response
                    .headers_mut()
                    .append(name, response::header_value(&value));
            }
        }

        let mut response = response::vary_encoding(response);
        response::set_texts(
            &mut response,
            [
                (LINK, &link::render(&self.content.links, bucket, form)),
                (LAST_MODIFIED, &HttpDate::from(self.modified)),
                (ETAG, &format_args!("\"{}\"", self.vtag)),
            ],
        );
        if let Some(encoding) = &self.content.content_encoding {
            set(&mut response, CONTENT_ENCODING, encoding);
        }
        if self.deleted {
            set(&mut response, response::DELETED, b"true");
        }
        if !is_inert(&content_type) {
            set(&mut response, CONTENT_SECURITY_POLICY, SANDBOX);
        }
        response
    }
}

/// Returns whether no browser runs scripts in a value of this type. Browsers use the last type of a list, and
/// guess at types that they cannot parse.
fn is_inert(content_type: &str) -> bool {
    let essence = content_type.split(';').next().unwrap_or_default();
    INERT_TYPES.contains(&essence) && !content_type.contains(',')
}

pub(super) fn not_modified(etag: &str) -> Response {
    let response = response::vary_encoding(response::empty(StatusCode::NOT_MODIFIED));
    with(response, ETAG, format!("\"{etag}\"").as_bytes())
}

pub(super) fn undecodable(error: &ContentError) -> Response {
    crate::ErrorCode::Undecodable.add_to(response::text(
        StatusCode::INTERNAL_SERVER_ERROR,
        format!("{error}\n"),
    ))
}

/// Truncates the time of a write to the whole seconds of an HTTP date. Also clamps it to the year 9999, the
/// last that HTTP dates support, because a faulty clock can report a later time.
pub(super) fn modified(written_at: WallTime) -> SystemTime {
    const YEAR_10000: u64 = 253_402_300_800;
    SystemTime::UNIX_EPOCH + Duration::from_secs((written_at.0 / 1_000_000).min(YEAR_10000 - 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_after_the_year_9999_are_clamped() {
        assert_eq!(
            httpdate::fmt_http_date(modified(WallTime(u64::MAX))),
            "Fri, 31 Dec 9999 23:59:59 GMT"
        );
    }
}
