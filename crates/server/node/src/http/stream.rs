//! Response bodies, either complete or streamed in chunks.
//!
//! A streamed body is a small bounded channel. Its producer waits while the client is not reading, so a slow
//! client only delays its own response. If the client reads nothing for too long, the connection is closed
//! (`write_timeout`) and the response abandoned. The connection counts as busy until the last byte is sent or
//! the client disconnects.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use bytes::Bytes;
use cartwheel_riak::ErrorCode;
use http::header::{CONNECTION, CONTENT_LENGTH};
use http::{HeaderValue, StatusCode};
use http_body_util::{Either, Full};
use hyper::body::{Body, Frame};
use tokio::sync::mpsc;

use super::{Response, pages};
use crate::clients::connection::ClientConnection;
use crate::clients::memory::Reservation;
use crate::security::Denial;
use cartwheel_runtime::connection_limiter::{ConnectionPermit, ConnectionState};
use cartwheel_runtime::tasks::Task;

const CHUNKS_MAX: usize = 2;

pub(super) enum ApiResponse {
    Whole(Response),
    Streamed(http::Response<ChunkReceiver>),
}

pub(super) type ResponseBody = Either<Full<Bytes>, StreamedBody>;

enum Chunk {
    Data(Bytes),
    /// The end of a complete body. If the channel closes without it, the body was cut off.
    End,
}

/// The chunks of a body, and the task that produces them, which thus ends when the client disconnects.
pub(super) struct ChunkReceiver {
    queue: mpsc::Receiver<Chunk>,
    _producer: Task,
}

pub(super) struct ChunkSender(mpsc::Sender<Chunk>);

impl ChunkSender {
    /// Sends a chunk, waiting while the channel is full. Drops the chunk if the client has disconnected.
    pub async fn send(&self, chunk: Bytes) {
        _ = self.0.send(Chunk::Data(chunk)).await;
    }
}

/// Why a body ends early.
pub(super) enum CutOff {
    Denied(Denial),
    /// The last chunk has the reason.
    Failed,
}

impl From<Denial> for CutOff {
    fn from(denial: Denial) -> Self {
        Self::Denied(denial)
    }
}

/// Spawns `produce`, which sends the chunks. Completes the response if it succeeds. Otherwise the response is
/// cut off, so that the client can tell it is incomplete.
pub(super) fn stream_chunks<F>(produce: impl FnOnce(ChunkSender) -> F) -> ChunkReceiver
where
    F: Future<Output = Result<(), CutOff>> + Send + 'static,
{
    let (sender, queue) = mpsc::channel(CHUNKS_MAX);
    let work = produce(ChunkSender(sender.clone()));
    let producer = Task::spawn("listing", async move {
        match work.await {
            Ok(()) => _ = sender.send(Chunk::End).await,
            Err(CutOff::Failed) => {}
            Err(CutOff::Denied(Denial { reason, .. })) => {
                tracing::warn!(
                    reason = reason.to_string(),
                    "a listing was cut off, because its user has lost the permission"
                );
            }
        }
    });
    ChunkReceiver {
        queue,
        _producer: producer,
    }
}

impl From<Response> for ApiResponse {
    fn from(response: Response) -> Self {
        Self::Whole(response)
    }
}

impl ApiResponse {
    /// Replaces the message of a plain-text error, in its body and in its header.
    pub fn replace_message(&mut self, message: String) {
        let Self::Whole(response) = self else { return };
        let Some(header) = response.headers_mut().get_mut("x-cartwheel-error") else {
            return;
        };
        if let Ok(value) = message.parse() {
            *header = value;
        }
        let body = message + "\n";
        response.headers_mut().insert(CONTENT_LENGTH, body.len().into());
        *response.body_mut() = body.into();
    }

    /// Returns the code of an error response. A missing key or page is no error.
    pub fn error_code(&self) -> Option<ErrorCode> {
        let Self::Whole(response) = self else { return None };
        match response.status().as_u16() {
            ..400 => None,
            404 => Some(ErrorCode::of_response(response)).filter(|code| *code == ErrorCode::NoSuchType),
            _ => Some(ErrorCode::of_response(response)),
        }
    }

    pub fn close_connection(&mut self) {
        let headers = match self {
            Self::Whole(response) => response.headers_mut(),
            Self::Streamed(response) => response.headers_mut(),
        };
        headers.insert(CONNECTION, HeaderValue::from_static("close"));
    }

    /// Converts the response for hyper, and moves the connection to `state`: immediately for a complete
    /// response, or when a streamed body ends.
    pub fn into_http(
        self,
        ClientConnection { permit, memory, .. }: &ClientConnection,
        state: ConnectionState,
    ) -> http::Response<ResponseBody> {
        match self {
            Self::Whole(response) => {
                permit.set_state(state);
                let response = match memory.hand_over(response.body().len()) {
                    Ok(None) => response,
                    Ok(Some(reserved)) => response.map(|body| {
                        Bytes::from_owner(ReservedBody {
                            body,
                            _reserved: reserved,
                        })
                    }),
                    Err(_) => dropped_response(),
                };
                response.map(|body| Either::Left(Full::new(body)))
            }
            Self::Streamed(response) => response.map(|chunks| {
                Either::Right(StreamedBody {
                    chunks,
                    has_ended: false,
                    has_yielded: false,
                    permit: Arc::clone(permit),
                    state,
                })
            }),
        }
    }
}

fn dropped_response() -> Response {
    let text = "the response does not fit into bodies_bytes_max; a write may have been applied; read the key later\n";
    ErrorCode::Timeout.add_to(pages::render(StatusCode::SERVICE_UNAVAILABLE, pages::TEXT, text))
}

/// A body that holds its memory until hyper has sent it.
struct ReservedBody {
    body: Bytes,
    _reserved: Reservation,
}

impl AsRef<[u8]> for ReservedBody {
    fn as_ref(&self) -> &[u8] {
        &self.body
    }
}

pub(super) struct StreamedBody {
    chunks: ChunkReceiver,
    has_ended: bool,
    /// Whether hyper has had its turn to flush the last chunks of a body that is cut off.
    has_yielded: bool,
    permit: Arc<ConnectionPermit>,
    state: ConnectionState,
}

impl Body for StreamedBody {
    type Data = Bytes;
    type Error = io::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, io::Error>>> {
        if self.has_ended {
            return Poll::Ready(None);
        }

        let chunk = std::task::ready!(self.chunks.queue.poll_recv(cx));
        if chunk.is_none() && !std::mem::replace(&mut self.has_yielded, true) {
            cx.waker().wake_by_ref();
            return Poll::Pending;
        }

        self.has_ended = !matches!(chunk, Some(Chunk::Data(_)));
        Poll::Ready(match chunk {
            Some(Chunk::Data(bytes)) => Some(Ok(Frame::data(bytes))),
            Some(Chunk::End) => None,
            None => Some(Err(io::Error::other("the answer was cut off"))),
        })
    }

    fn is_end_stream(&self) -> bool {
        self.has_ended
    }
}

impl Drop for StreamedBody {
    fn drop(&mut self) {
        self.permit.set_state(self.state);
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use cartwheel_riak::http::Refusal;
    use http_body_util::BodyExt;
    use tokio::sync::oneshot;

    use super::*;
    use crate::security::DenialReason;
    use cartwheel_runtime::connection_limiter::ConnectionLimiter;

    async fn streamed_body(chunks: ChunkReceiver) -> StreamedBody {
        let permit = Arc::new(ConnectionLimiter::new(1, 1).acquire().await);
        permit.set_state(ConnectionState::Busy);
        StreamedBody {
            chunks,
            has_ended: false,
            has_yielded: false,
            permit,
            state: ConnectionState::Idle,
        }
    }

    #[test]
    fn a_replaced_message_has_its_own_length() {
        let original = http::Response::builder()
            .header("x-cartwheel-error", "short")
            .header(CONTENT_LENGTH, 6)
            .body(Bytes::from("short\n"));
        let mut response = ApiResponse::Whole(original.expect("a response"));
        response.replace_message("much longer".to_owned());

        let ApiResponse::Whole(response) = response else {
            unreachable!()
        };
        assert_eq!(response.body(), "much longer\n");
        assert_eq!(response.headers()[CONTENT_LENGTH], "12");
    }

    #[tokio::test]
    async fn a_streamed_body_is_complete_only_when_it_was_finished() {
        let chunks = stream_chunks(|chunks| async move {
            chunks.send("one".into()).await;
            chunks.send(" two".into()).await;
            Ok(())
        });
        let body = streamed_body(chunks).await;
        let permit = Arc::clone(&body.permit);
        assert_eq!(
            body.collect().await.expect("a complete body").to_bytes(),
            "one two"
        );
        assert_eq!(permit.state(), ConnectionState::Idle, "busy until the last byte");

        let chunks = stream_chunks(|chunks| async move {
            chunks.send("one".into()).await;
            Err(CutOff::Denied(Denial {
                refusal: Refusal::Unauthenticated,
                reason: DenialReason::SecurityTurnedOn,
            }))
        });
        assert!(
            streamed_body(chunks).await.collect().await.is_err(),
            "a client must not mistake a partial list for a complete one"
        );
    }

    #[tokio::test]
    async fn sending_ends_after_the_client_has_disconnected() {
        let (guard, dropped) = oneshot::channel::<()>();
        let body = stream_chunks(|_| async move {
            let _guard = guard;
            pending().await
        });
        drop(body);
        assert!(dropped.await.is_err());
    }
}
