//! Requests and responses in Riak's Protocol Buffers API.

use bytes::{Bytes, BytesMut};
use cartwheel_riak::pb::code;
use cartwheel_riak::pb::frame::{self, Frame};
use cartwheel_riak::pb::message::{
    IndexQueryType, RpbContent, RpbErrorResp, RpbGetReq, RpbGetResp, RpbIndexReq, RpbPutReq, RpbPutResp,
};
use prost::Message;

use super::{Codec, RESPONSE_BYTES_MAX, Request, Response};
use crate::records::KEYS_END;

pub fn encode(codec: &Codec, request: &Request, request_id: u128, out: &mut BytesMut) {
    let bucket = Bytes::copy_from_slice(codec.bucket.as_bytes());
    let bucket_type = codec
        .bucket_type
        .as_ref()
        .map(|name| Bytes::copy_from_slice(name.as_bytes()));
    let timeout = Some(codec.timeout_ms());

    match request.clone() {
        Request::Ping => frame::put_bare(out, code::PING_REQ),
        Request::Get { key } | Request::Head { key } => {
            let head = matches!(request, Request::Head { .. }).then_some(true);
            let get = RpbGetReq {
                bucket,
                key,
                bucket_type,
                timeout,
                head,
                ..Default::default()
            };
            frame::put(out, &get);
        }
        Request::Put {
            key,
            value,
            context,
            wants_context,
        } => {
            let content_type = Some(Bytes::from_static(b"application/octet-stream"));
            let put = RpbPutReq {
                bucket,
                key: Some(key),
                vclock: context,
                content: RpbContent {
                    value,
                    content_type,
                    ..Default::default()
                },
                return_head: wants_context.then_some(true),
                request_id: Some(Bytes::copy_from_slice(&request_id.to_be_bytes())),
                timeout,
                bucket_type,
                ..Default::default()
            };
            frame::put(out, &put);
        }
        Request::Scan { from, count } => {
            let scan = RpbIndexReq {
                bucket,
                index: Bytes::from_static(b"$key"),
                qtype: IndexQueryType::Range.into(),
                range_min: Some(from),
                range_max: Some(Bytes::from_static(KEYS_END)),
                max_results: Some(count),
                timeout,
                bucket_type,
                ..Default::default()
            };
            frame::put(out, &scan);
        }
    }
}

/// Takes the response to `request` from `incoming`. Returns `None` if it is not complete yet.
pub fn decode(request: &Request, incoming: &mut BytesMut) -> Result<Option<Response>, String> {
    let taken = frame::take(incoming, RESPONSE_BYTES_MAX).map_err(|error| error.to_string())?;
    let Some(Frame { code, body }) = taken else {
        return Ok(None);
    };

    let unreadable = |error: prost::DecodeError| format!("malformed response: {error}");
    let response = match (request, code) {
        (_, code::ERROR_RESP) => {
            let error = RpbErrorResp::decode(body).map_err(unreadable)?;
            Response::Refused(String::from_utf8_lossy(&error.errmsg).into_owned())
        }
        (Request::Ping, code::PING_RESP) | (Request::Scan { .. }, code::INDEX_RESP) => Response::DONE,
        (Request::Get { .. } | Request::Head { .. }, code::GET_RESP) => {
            let found = RpbGetResp::decode(body).map_err(unreadable)?;
            match found.content.len() {
                0 => Response::Missing,
                versions => Response::Done {
                    context: found.vclock,
                    has_siblings: versions > 1,
                },
            }
        }
        (Request::Put { .. }, code::PUT_RESP) => {
            let put = RpbPutResp::decode(body).map_err(unreadable)?;
            Response::Done {
                context: put.vclock,
                has_siblings: put.content.len() > 1,
            }
        }
        (_, code) => return Err(format!("unexpected response code {code}")),
    };
    Ok(Some(response))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decode_frames(
        request: &Request,
        response: impl FnOnce(&mut BytesMut),
    ) -> Result<Option<Response>, String> {
        let mut incoming = BytesMut::new();
        response(&mut incoming);
        decode(request, &mut incoming)
    }

    #[test]
    fn decodes_each_kind_of_response() {
        let get = Request::Get {
            key: Bytes::from_static(b"k"),
        };
        let missing = decode_frames(&get, |out| frame::put(out, &RpbGetResp::default()));
        assert_eq!(missing, Ok(Some(Response::Missing)));
        let vclock = Some(Bytes::from_static(b"seen"));
        let found = RpbGetResp {
            content: vec![RpbContent::default(); 2],
            vclock: vclock.clone(),
            ..RpbGetResp::default()
        };
        let siblings = decode_frames(&get, |out| frame::put(out, &found));
        assert_eq!(
            siblings,
            Ok(Some(Response::Done {
                context: vclock,
                has_siblings: true
            }))
        );
        let refusal = RpbErrorResp {
            errmsg: Bytes::from_static(b"overload"),
            ..Default::default()
        };
        let refused = decode_frames(&get, |out| frame::put(out, &refusal));
        assert_eq!(refused, Ok(Some(Response::Refused("overload".to_owned()))));
        let other = decode_frames(&get, |out| frame::put_bare(out, code::PING_RESP));
        assert!(other.is_err_and(|error| error.contains("unexpected response code")));
        assert_eq!(decode_frames(&get, |_| {}), Ok(None));
    }
}
