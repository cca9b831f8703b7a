//! Reading of request bodies, with limits on the size and pace of each and on their total memory.

use std::time::Duration;

use bytes::{Bytes, BytesMut};
use cartwheel_riak::http::Refusal;
use http::header::EXPECT;
use http::request::Parts;
use http_body_util::BodyExt;
use hyper::body::{Body, Incoming};
use tokio::time::timeout;

use crate::clients::api::BodyLimits;
use crate::clients::audit::PendingLine;
use crate::clients::memory::{COPIES, Reservation, UNCHARGED_BYTES};
use crate::clients::pace::{Pace, TooSlow};

/// The maximum size of an unwanted body that is still drained. `DISCARD_TIMEOUT` limits the time.
const DISCARD_BYTES_MAX: usize = 64 * 1024;
const DISCARD_TIMEOUT: Duration = Duration::from_secs(1);

/// The unread part of a request body.
pub(super) struct RequestBody {
    incoming: Incoming,
    /// Whether the client withholds the body until the node starts reading it (`Expect: 100-continue`).
    awaits_reader: bool,
    /// The log line of an administrative request, which gets the body once that is accepted.
    pub audit: Option<Box<PendingLine>>,
}

impl RequestBody {
    pub fn new(head: &Parts, incoming: Incoming) -> Self {
        Self {
            incoming,
            awaits_reader: head.headers.contains_key(EXPECT),
            audit: None,
        }
    }
}

/// A complete body, which holds its memory reservation until dropped.
pub(super) struct BufferedBody {
    pub bytes: Bytes,
    reserved: Reservation,
}

impl AsRef<Bytes> for BufferedBody {
    fn as_ref(&self) -> &Bytes {
        &self.bytes
    }
}

impl BodyLimits {
    pub(super) async fn read(&self, body: &mut RequestBody) -> Result<BufferedBody, Refusal> {
        self.read_up_to(body, self.body_bytes_max).await
    }

    /// Reads a client's JSON body, and also reserves memory for the parsed values up front, because they can
    /// be far larger than their text.
    pub(super) async fn read_json(&self, body: &mut RequestBody) -> Result<BufferedBody, Refusal> {
        let mut body = self.read(body).await?;
        self.admit(&mut body.reserved, body.bytes.len(), json_memory(&body.bytes))
            .await?;
        Ok(body)
    }

    pub(super) async fn read_up_to(
        &self,
        body: &mut RequestBody,
        limit: usize,
    ) -> Result<BufferedBody, Refusal> {
        if body.incoming.size_hint().lower() > limit as u64 {
            return Err(Refusal::BodyTooLarge { limit });
        }
        body.awaits_reader = false;
        self.collect(body, limit).await
    }

    /// Drains the rest of a body if it is short. Returns `true` if the end was reached. Otherwise, the
    /// connection must be closed after the response.
    pub(super) async fn discard(&self, body: &mut RequestBody) -> bool {
        if body.incoming.is_end_stream() {
            return true;
        }
        if body.awaits_reader || body.incoming.size_hint().lower() > DISCARD_BYTES_MAX as u64 {
            return false;
        }

        let reaches_end = async {
            let mut left = DISCARD_BYTES_MAX;
            while let Some(frame) = body.incoming.frame().await {
                let Ok(frame) = frame else { return false };
                let length = frame.into_data().map_or(0, |data| data.len());
                if length > left {
                    return false;
                }
                left -= length;
            }
            true
        };
        let time_max = DISCARD_TIMEOUT.min(self.timeout);
        timeout(time_max, reaches_end).await.unwrap_or(false)
    }

    /// Reads a body. Its announced size is reserved only once its first bytes have arrived, so a client that sends
    /// nothing holds no memory.
    async fn collect(&self, body: &mut RequestBody, limit: usize) -> Result<BufferedBody, Refusal> {
        let announced = body.incoming.size_hint().lower() as usize;
        let mut bytes = BytesMut::new();
        let mut reserved = self.budget.nothing();
        let mut admitted = UNCHARGED_BYTES / COPIES;
        let mut pace = Pace::new(self.timeout);
        let too_slow = |why: TooSlow| Refusal::Body(why.to_string());

        while let Some(frame) = pace.wait(body.incoming.frame()).await.map_err(too_slow)? {
            let frame = frame.map_err(|error| Refusal::Body(error.to_string()))?;
            let Ok(data) = frame.into_data() else { continue };
            let received = bytes.len() + data.len();
            if received > limit {
                return Err(Refusal::BodyTooLarge { limit });
            }
            if received > admitted {
                admitted = received.max(announced);
                pace.pause(self.admit(&mut reserved, admitted, 0)).await?;
                bytes.reserve(admitted - bytes.len());
            }
            pace.count(data.len());
            bytes.extend_from_slice(&data);
        }

        Ok(BufferedBody {
            bytes: bytes.freeze(),
            reserved,
        })
    }
}

/// The maximum memory for one JSON value, including its key.
const JSON_VALUE_BYTES: usize = 128;

/// Estimates the memory needed to parse a JSON text. May overestimate, because commas and brackets inside
/// strings count too.
fn json_memory(text: &[u8]) -> usize {
    let delimiters = text.iter().filter(|byte| matches!(byte, b',' | b'[' | b'{'));
    delimiters.count() * JSON_VALUE_BYTES
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_values_need_at_most_the_estimated_memory() {
        assert_eq!(json_memory(b"5"), 0);
        assert_eq!(
            json_memory(b"{\"add_all\": [\"milk\", \"bread\"]}"),
            3 * JSON_VALUE_BYTES
        );
        let list = serde_json::from_slice::<Vec<serde_json::Value>>(b"[0,0,0,0]").expect("a list");
        assert!(list.len() * size_of_val(&list[0]) < json_memory(b"[0,0,0,0]"));
    }
}
