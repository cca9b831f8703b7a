//! Creates responses with several versions (status 300): a list of their tags, or a multipart body with all
//! versions.

use bytes::Bytes;
use cartwheel_core::Answer;
use cartwheel_core::version::Siblings;
use http::StatusCode;
use http::header::{ETAG, HeaderName, LAST_MODIFIED, VARY};

use super::accept::AcceptHeader;
use super::fields;
use super::header_name::spell_header_name;
use super::link::{self, PathForm};
use super::object::RenderedVersion;
use super::response::{self, Response, set};
use crate::vtag;

const TAG_LIST: &str = "text/plain";
const MULTIPART: &str = "multipart/mixed";

/// Chooses the format for the response to a read. Returns `None` if the client accepts neither format.
pub(super) fn media_type_of_read(accept: &AcceptHeader) -> Option<&'static str> {
    accept.choose(&[TAG_LIST, MULTIPART])
}

/// Chooses the format for the response to a write. Never fails, because the write has been applied: after an
/// error, the client would write again.
pub(super) fn media_type_of_write(accept: &AcceptHeader) -> &'static str {
    accept.choose(&[MULTIPART, TAG_LIST]).unwrap_or(TAG_LIST)
}

pub(super) fn render(
    media_type: &str,
    answer: &Answer,
    vclock: &str,
    versions: &[RenderedVersion],
    bucket_and_form: (&[u8], PathForm),
    vary: &str,
) -> Response {
    let siblings = &answer.siblings;
    let mut response = if media_type == TAG_LIST {
        list(versions)
    } else {
        parts(siblings, versions, bucket_and_form)
    };

    set(
        &mut response,
        HeaderName::from_static(fields::VCLOCK),
        vclock.as_bytes(),
    );
    set(&mut response, VARY, vary.as_bytes());
    if let Some(latest) = versions.iter().map(|sibling| sibling.modified).max() {
        set(
            &mut response,
            LAST_MODIFIED,
            httpdate::fmt_http_date(latest).as_bytes(),
        );
    }
    set(
        &mut response,
        ETAG,
        format!("\"{}\"", vtag::of_siblings(siblings)).as_bytes(),
    );
    response
}

fn list(versions: &[RenderedVersion]) -> Response {
    let tags: String = versions
        .iter()
        .map(|sibling| format!("{}\n", sibling.vtag))
        .collect();
    response::text(StatusCode::MULTIPLE_CHOICES, format!("Siblings:\n{tags}"))
}

/// Creates the multipart response. Riak's Python client needs the CRLF before the first boundary and the one
/// after the last.
fn parts(siblings: &Siblings, versions: &[RenderedVersion], bucket_and_form: (&[u8], PathForm)) -> Response {
    let boundary = boundary(siblings, versions);
    let mut body = Vec::new();
    for sibling in versions {
        body.extend(format!("\r\n--{boundary}\r\n").bytes());
        body.extend(part_headers(sibling, bucket_and_form));
        body.extend(b"\r\n");
        body.extend(&sibling.content.value);
    }
    body.extend(format!("\r\n--{boundary}--\r\n").bytes());

    let content_type = format!("{MULTIPART}; boundary={boundary}");
    response::with_body(
        StatusCode::MULTIPLE_CHOICES,
        content_type.as_bytes(),
        Bytes::from(body),
    )
}

fn part_headers(sibling: &RenderedVersion, (bucket, form): (&[u8], PathForm)) -> Vec<u8> {
    let mut block = Vec::new();
    let mut add = |name: &str, value: &[u8]| {
        // Other APIs can store names that are not valid HTTP header names.
        if HeaderName::try_from(name).is_ok() {
            let value = response::header_value(value);
            block.extend([name.as_bytes(), b": ", value.as_bytes(), b"\r\n"].concat());
        }
    };

    add("Content-Type", sibling.content_type().as_bytes());
    if let Some(encoding) = sibling.encoding() {
        add("Content-Encoding", encoding.as_bytes());
    }
    add(
        "Link",
        link::render(&sibling.content.links, bucket, form)
            .to_string()
            .as_bytes(),
    );
    add("Etag", sibling.vtag.as_bytes());
    add(
        "Last-Modified",
        httpdate::fmt_http_date(sibling.modified).as_bytes(),
    );
    if sibling.deleted {
        add("X-Riak-Deleted", b"true");
    }
    for (name, value) in sibling.custom_headers() {
        add(&spell_header_name(&name), &value);
    }
    block
}

/// Creates a boundary that does not occur in any of the values.
fn boundary(siblings: &Siblings, versions: &[RenderedVersion]) -> String {
    let mut number = siblings.digest().0;
    loop {
        let boundary = vtag::base62(number);
        let occurs = |value: &Bytes| {
            value
                .windows(boundary.len())
                .any(|window| window == boundary.as_bytes())
        };
        if !versions.iter().any(|sibling| occurs(&sibling.content.value)) {
            return boundary;
        }
        number = number.wrapping_add(1);
    }
}
