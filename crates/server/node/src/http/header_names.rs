//! Riak's capitalization of response header names ([`spell_header_name`]).
//!
//! hyper sends all names in lower case, unless the response carries the extension in which hyper records a
//! parsed request's original spellings. Only hyper can create that extension, so this module has it parse a
//! synthetic request with the desired names.

use std::future::{Future, ready};
use std::io::Cursor;
use std::pin::pin;
use std::sync::LazyLock;
use std::task::{Context, Waker};

use bytes::Bytes;
use cartwheel_riak::http::spell_header_name;
use http::{Extensions, HeaderMap, Request, Response};
use http_body_util::Empty;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;

use super::HEADERS_MAX;

/// All header names, except those of index entries (which are lower case) and metadata fields.
const NAMES: [&str; 19] = [
    // hyper itself can add these four to a response.
    "connection",
    "content-length",
    "date",
    "transfer-encoding",
    "content-type",
    "etag",
    "last-modified",
    "link",
    "vary",
    "x-riak-vclock",
    "x-cartwheel-homes",
    "allow",
    "content-encoding",
    "content-security-policy",
    "location",
    "www-authenticate",
    "x-cartwheel-error",
    "x-cartwheel-error-code",
    "x-riak-deleted",
];

/// The spellings of the first five names, the first eleven, and all of them. Each response clones the
/// shortest list that suffices.
static SPELLINGS: LazyLock<[(usize, Extensions); 3]> = LazyLock::new(|| {
    [5, 11, NAMES.len()].map(|count| (count, parse(NAMES.into_iter().take(count)).unwrap_or_default()))
});

/// Makes hyper send the response's header names as Riak spells them.
pub fn spell<B>(mut response: Response<B>) -> Response<B> {
    *response.extensions_mut() = spellings_of(response.headers()).unwrap_or_default();
    response
}

fn spellings_of(headers: &HeaderMap) -> Option<Extensions> {
    // hyper needs a spelling for each value of a header.
    let names = || headers.iter().map(|(name, _)| name.as_str());

    // Clients choose the names of metadata fields, so their spellings cannot be prepared.
    let mut fields = names().filter(|name| name.starts_with("x-riak-meta-")).peekable();
    if fields.peek().is_some()
        && let Some(spellings) = parse(NAMES.into_iter().chain(fields))
    {
        return Some(spellings);
    }

    let last = names()
        .filter_map(|name| NAMES.iter().position(|known| *known == name))
        .max()
        .unwrap_or(0);
    let (_, spellings) = SPELLINGS.iter().find(|(count, _)| last < *count)?;
    Some(spellings.clone())
}

/// Has hyper parse a request with these names, and returns its extensions, or `None` if there are too many
/// names.
fn parse<'a>(names: impl Iterator<Item = &'a str>) -> Option<Extensions> {
    let mut head = "GET / HTTP/1.1\r\n".to_owned();
    for name in names {
        let value = match name {
            "content-length" => "0",
            "transfer-encoding" => "chunked",
            _ => "",
        };
        head += &format!("{}: {value}\r\n", spell_header_name(name));
    }

    let parsed = Mutex::new(None);
    let service = service_fn(|request: Request<Incoming>| {
        *parsed.lock() = Some(request.into_parts().0.extensions);
        ready(Ok::<_, !>(Response::new(Empty::<Bytes>::new())))
    });
    let stream = TokioIo::new(Cursor::new((head + "\r\n").into_bytes()));
    let mut builder = http1::Builder::new();
    builder
        .preserve_header_case(true)
        .max_headers(HEADERS_MAX + NAMES.len());

    // The whole request is in memory, so hyper never has to wait.
    _ = pin!(builder.serve_connection(stream, service)).poll(&mut Context::from_waker(Waker::noop()));
    parsed.into_inner()
}
