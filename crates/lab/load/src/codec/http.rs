//! Requests and responses in Riak's HTTP API.

use std::fmt::Write;

use bytes::{Buf, Bytes, BytesMut};

use super::{Codec, RESPONSE_BYTES_MAX, Request, Response};
use crate::records::KEYS_END;

const FIELDS_MAX: usize = 64;
const REASON_BYTES_MAX: usize = 200;

pub fn encode(codec: &Codec, request: &Request, request_id: u128, out: &mut BytesMut) {
    // Writing to memory never fails.
    _ = write_head(codec, request, request_id, out);
    if let Request::Put { value, .. } = request {
        out.extend_from_slice(value);
    }
}

fn write_head(codec: &Codec, request: &Request, request_id: u128, out: &mut BytesMut) -> std::fmt::Result {
    let method = match request {
        Request::Head { .. } => "HEAD",
        Request::Put { .. } => "PUT",
        _ => "GET",
    };
    write!(out, "{method} ")?;
    write_target(codec, request, out)?;
    write!(out, " HTTP/1.1\r\nHost: {}\r\n", codec.host)?;

    if let Request::Put { value, context, .. } = request {
        write!(
            out,
            "Content-Type: application/octet-stream\r\nContent-Length: {}\r\n",
            value.len()
        )?;
        write!(out, "X-Cartwheel-Request-Id: {request_id:032x}\r\n")?;
        if let Some(context) = context {
            write!(out, "X-Riak-Vclock: {}\r\n", String::from_utf8_lossy(context))?;
        }
    }
    write!(out, "\r\n")
}

fn write_target(codec: &Codec, request: &Request, out: &mut BytesMut) -> std::fmt::Result {
    if let Some(bucket_type) = &codec.bucket_type
        && *request != Request::Ping
    {
        write!(out, "/types/{bucket_type}")?;
    }

    let bucket = &codec.bucket;
    let timeout = codec.timeout_ms();
    match request {
        Request::Ping => write!(out, "/ping")?,
        Request::Get { key } | Request::Head { key } => {
            let key = String::from_utf8_lossy(key);
            write!(out, "/buckets/{bucket}/keys/{key}?timeout={timeout}")?;
        }
        Request::Put {
            key, wants_context, ..
        } => {
            // The API cannot return the context without the body.
            let returned = if *wants_context { "&returnbody=true" } else { "" };
            let key = String::from_utf8_lossy(key);
            write!(out, "/buckets/{bucket}/keys/{key}?timeout={timeout}{returned}")?;
        }
        Request::Scan { from, count } => {
            let from = String::from_utf8_lossy(from);
            let to = String::from_utf8_lossy(KEYS_END);
            write!(
                out,
                "/buckets/{bucket}/index/$key/{from}/{to}?max_results={count}&timeout={timeout}"
            )?;
        }
    }
    Ok(())
}

/// Takes the response to `request` from `incoming`. Returns `None` if it is not complete yet.
pub fn decode(request: &Request, incoming: &mut BytesMut) -> Result<Option<Response>, String> {
    let mut fields = [httparse::EMPTY_HEADER; FIELDS_MAX];
    let mut head = httparse::Response::new(&mut fields);
    let parsed = head
        .parse(incoming)
        .map_err(|error| format!("invalid HTTP: {error}"))?;
    let httparse::Status::Complete(head_bytes) = parsed else {
        return Ok(None);
    };

    let status = head.code.unwrap_or(0);
    let rest = &incoming[head_bytes..];
    let body_bytes = if matches!(request, Request::Head { .. }) || matches!(status, 204 | 304) {
        Some(0)
    } else {
        body_length(head.headers, rest)?
    };
    let Some(body) = body_bytes.and_then(|bytes| rest.get(..bytes)) else {
        return Ok(None);
    };

    let context = header_value(head.headers, "x-riak-vclock").map(Bytes::copy_from_slice);
    let response = match status {
        200 | 204 | 300 => Response::Done {
            context,
            has_siblings: status == 300,
        },
        404 if !matches!(request, Request::Ping) => Response::Missing,
        _ => Response::Refused(reason(status, body)),
    };
    incoming.advance(head_bytes + body.len());
    Ok(Some(response))
}

fn header_value<'a>(headers: &[httparse::Header<'a>], name: &str) -> Option<&'a [u8]> {
    headers
        .iter()
        .find(|header| header.name.eq_ignore_ascii_case(name))
        .map(|header| header.value)
}

/// Returns `None` if the body is chunked, and its end is not yet among the `received` bytes.
fn body_length(headers: &[httparse::Header<'_>], received: &[u8]) -> Result<Option<usize>, String> {
    let encoding = header_value(headers, "transfer-encoding");
    if encoding.is_some_and(|value| value.eq_ignore_ascii_case(b"chunked")) {
        return chunks_end(received);
    }

    let text = header_value(headers, "content-length").ok_or("response has no Content-Length")?;
    let length = parse_length(text).ok_or("response has an invalid Content-Length")?;
    Ok(Some(length))
}

fn parse_length(value: &[u8]) -> Option<usize> {
    let bytes = std::str::from_utf8(value).ok()?.parse().ok()?;
    (bytes <= RESPONSE_BYTES_MAX).then_some(bytes)
}

/// Returns the size of all chunks in bytes, or `None` if they are not complete yet.
fn chunks_end(body: &[u8]) -> Result<Option<usize>, String> {
    let mut offset = 0;
    loop {
        let size = httparse::parse_chunk_size(&body[offset..]).map_err(|_| "invalid chunk size")?;
        let httparse::Status::Complete((head, size)) = size else {
            return Ok(None);
        };
        let size = usize::try_from(size)
            .ok()
            .filter(|size| *size <= RESPONSE_BYTES_MAX);
        let size = size.ok_or("chunk is too long")?;

        offset += head + size + b"\r\n".len();
        if offset > body.len() {
            return Ok(None);
        }
        if size == 0 {
            return Ok(Some(offset));
        }
    }
}

fn reason(status: u16, body: &[u8]) -> String {
    let body = String::from_utf8_lossy(&body[..body.len().min(REASON_BYTES_MAX)]).into_owned();
    format!("{status} {}", body.lines().next().unwrap_or(""))
        .trim_end()
        .to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    const GET: Request = Request::Get {
        key: Bytes::from_static(b"k"),
    };

    fn decode_text(request: &Request, response: &str) -> Result<Option<Response>, String> {
        let mut incoming = BytesMut::from(response);
        let decoded = decode(request, &mut incoming);
        if matches!(decoded, Ok(Some(_))) {
            assert_eq!(
                incoming,
                b"HTTP/1.1 next"[..],
                "the bytes of the next response stay in the buffer"
            );
        }
        decoded
    }

    #[test]
    fn decodes_each_kind_of_response() {
        let found = "HTTP/1.1 300 Multiple Choices\r\nX-Riak-Vclock: abc\r\nContent-Length: 3\r\n\r\n\
             xyzHTTP/1.1 next";
        let context = Some(Bytes::from_static(b"abc"));
        assert_eq!(
            decode_text(&GET, found),
            Ok(Some(Response::Done {
                context: context.clone(),
                has_siblings: true
            }))
        );
        let missing = "HTTP/1.1 404 Not Found\r\nContent-Length: 10\r\n\r\nnot found\nHTTP/1.1 next";
        assert_eq!(decode_text(&GET, missing), Ok(Some(Response::Missing)));
        let busy = "HTTP/1.1 503 Busy\r\nContent-Length: 15\r\n\r\noverload\nagain\nHTTP/1.1 next";
        assert_eq!(
            decode_text(&GET, busy),
            Ok(Some(Response::Refused("503 overload".to_owned())))
        );
        let head = Request::Head {
            key: Bytes::from_static(b"k"),
        };
        let no_body = "HTTP/1.1 200 OK\r\nX-Riak-Vclock: abc\r\nContent-Length: 3\r\n\r\nHTTP/1.1 next";
        assert_eq!(
            decode_text(&head, no_body),
            Ok(Some(Response::Done {
                context,
                has_siblings: false
            }))
        );
    }

    #[test]
    fn responses_may_arrive_in_parts() {
        let chunked = "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n3\r\nabc\r\n1\r\n.\r\n0\r\n\r\n";
        for end in 0..chunked.len() {
            assert_eq!(decode_text(&GET, &chunked[..end]), Ok(None), "{end}");
        }
        assert_eq!(
            decode_text(&GET, &format!("{chunked}HTTP/1.1 next")),
            Ok(Some(Response::DONE))
        );
    }

    #[test]
    fn invalid_responses_are_errors() {
        for bad in [
            "\0\0\0\x01\x02",
            "HTTP/1.1 200 OK\r\n\r\n",
            "HTTP/1.1 200 OK\r\nContent-Length: -1\r\n\r\n",
            "HTTP/1.1 200 OK\r\nContent-Length: 99999999999\r\n\r\n",
            "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nx\r\n",
        ] {
            assert!(decode_text(&GET, bad).is_err(), "{bad:?}");
        }
    }
}
