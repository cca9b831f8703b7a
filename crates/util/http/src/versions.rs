//! Splits the response to a get into the versions of the key.

use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, HeaderName, HeaderValue, Response};

/// The empty line between the headers of a part and its value.
const HEADERS_END: &[u8] = b"\r\n\r\n";

/// One version of a key. In a multipart response, each version has its own headers.
#[derive(Debug)]
pub struct Version {
    pub headers: HeaderMap,
    pub value: Bytes,
}

/// Returns the versions in a response with status 200, 300 or 404. Fails if a multipart body is malformed.
pub fn versions(response: &Response<Bytes>) -> Result<Vec<Version>, String> {
    let headers = response.headers();
    let body = response.body();
    match response.status().as_u16() {
        404 => Ok(Vec::new()),
        200 => Ok(vec![Version {
            headers: headers.clone(),
            value: body.clone(),
        }]),
        _ => parts(headers, body),
    }
}

/// Splits a multipart body. Operates on bytes, because values are binary.
fn parts(headers: &HeaderMap, body: &Bytes) -> Result<Vec<Version>, String> {
    let content_type = headers.get(CONTENT_TYPE).and_then(|value| value.to_str().ok());
    let boundary = content_type
        .and_then(|value| value.split_once("boundary="))
        .map(|(_, boundary)| format!("\r\n--{boundary}"))
        .ok_or_else(|| format!("multiple versions in {content_type:?}, expected multipart/mixed"))?;

    let mut parts = Vec::new();
    // The text before the first boundary is not a part.
    let mut offset = find(body, boundary.as_bytes()).ok_or("multipart body has no boundary")?;
    loop {
        let rest = body.slice(offset + boundary.len()..);
        // Two more hyphens mark the closing boundary.
        if rest.starts_with(b"--") {
            return Ok(parts);
        }

        let length = find(&rest, boundary.as_bytes()).ok_or("multipart body is not terminated")?;
        parts.push(part(&rest.slice(..length))?);
        offset += boundary.len() + length;
    }
}

fn part(part: &Bytes) -> Result<Version, String> {
    let head_bytes = find(part, HEADERS_END).ok_or("headers of a part are not terminated")?;
    let head = String::from_utf8_lossy(&part[..head_bytes]);
    Ok(Version {
        headers: head.lines().filter_map(parse_header).collect(),
        value: part.slice(head_bytes + HEADERS_END.len()..),
    })
}

fn parse_header(line: &str) -> Option<(HeaderName, HeaderValue)> {
    let (name, value) = line.split_once(':')?;
    let name = HeaderName::try_from(name).ok()?;
    let value = HeaderValue::try_from(value.trim()).ok()?;
    Some((name, value))
}

fn find(bytes: &[u8], needle: &[u8]) -> Option<usize> {
    bytes.windows(needle.len()).position(|window| window == needle)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn response(body: &'static [u8]) -> Response<Bytes> {
        let response = Response::builder()
            .status(300)
            .header(CONTENT_TYPE, "multipart/mixed; boundary=XyZ");
        response.body(Bytes::from_static(body)).expect("a response")
    }

    #[test]
    fn a_multipart_body_is_split_into_its_versions() {
        let body = b"\r\n--XyZ\r\nContent-Type: a/b\r\n\r\none\r\n\r\nstill\r\n--XyZ\r\n\
                     X-Riak-Deleted: true\r\n\r\n\r\n--XyZ\r\nEtag: 7\r\n\r\n\x00\xff\r\n--XyZ--\r\n";
        let versions = versions(&response(body)).expect("well formed");
        let values: Vec<&[u8]> = versions.iter().map(|version| &version.value[..]).collect();
        assert_eq!(values, [&b"one\r\n\r\nstill"[..], b"", b"\x00\xff"]);
        assert_eq!(versions[1].headers["x-riak-deleted"], "true");
        assert_eq!(versions[2].headers["etag"], "7");
        assert!(super::versions(&response(b"\r\n--XyZ\r\nEtag: 7\r\n\r\nmilk")).is_err());
    }
}
