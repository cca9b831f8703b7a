//! Reading of client frames, with limits on the size and pace of each. Frames share a memory limit with HTTP
//! request bodies.

use bytes::BytesMut;
use cartwheel_riak::pb::frame::{self, Frame, LENGTH_BYTES};
use cartwheel_riak::pb::{Refusal, list_memory};
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::sync::OwnedSemaphorePermit;

use crate::clients::api::{BodyLimits, NoMemory};
use crate::clients::pace::{Pace, TooSlow};
use crate::tls::describe_io_error;

/// The buffer's initial capacity. It only grows as bytes arrive.
const CHUNK_BYTES: usize = 16 << 10;

pub(super) struct FrameReceiver<'a> {
    bodies: &'a BodyLimits,
    buffer: BytesMut,
    /// The memory reserved for the bytes in `buffer`.
    reserved: OwnedSemaphorePermit,
    /// `None` between frames.
    pace: Option<Pace>,
}

/// A frame that holds a memory reservation, for its bytes and its decoded lists, until dropped.
pub(super) struct ReceivedFrame {
    pub frame: Frame,
    _reserved: OwnedSemaphorePermit,
}

#[derive(Debug)]
pub(super) enum ReceiveError {
    Closed,
    /// The connection broke or was closed in the middle of a frame.
    Broken(String),
    TimedOut(TooSlow),
    Refused(Refusal),
}

impl From<Refusal> for ReceiveError {
    fn from(refusal: Refusal) -> Self {
        Self::Refused(refusal)
    }
}

impl<'a> FrameReceiver<'a> {
    pub fn new(bodies: &'a BodyLimits) -> Self {
        let reserved = bodies
            .reserve(0, 0)
            .expect("a reservation of 0 bytes always succeeds");
        Self {
            bodies,
            buffer: BytesMut::new(),
            reserved,
            pace: None,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.buffer.is_empty()
    }

    /// Reads the next frame, failing if it exceeds `max` bytes. Cancel-safe: no bytes are lost.
    pub async fn next(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
        max: usize,
    ) -> Result<ReceivedFrame, ReceiveError> {
        loop {
            if let Some(received) = self.take(max)? {
                return Ok(received);
            }

            let read = stream.read_buf(&mut self.buffer);
            let read = match &self.pace {
                None => read.await,
                Some(pace) => pace.wait(read).await.map_err(ReceiveError::TimedOut)?,
            };

            match read {
                Ok(0) if self.buffer.is_empty() => return Err(ReceiveError::Closed),
                Ok(0) => return Err(ReceiveError::Broken("closed in the middle of a frame".to_owned())),
                Ok(bytes) => {
                    self.pace
                        .get_or_insert_with(|| Pace::new(self.bodies.timeout))
                        .count(bytes);
                    let received = self.reserve(bytes)?;
                    self.reserved.merge(received);
                }
                Err(error) => return Err(ReceiveError::Broken(describe_io_error(&error))),
            }
        }
    }

    /// Takes a complete frame from the buffer, or else makes room for more of it.
    fn take(&mut self, max: usize) -> Result<Option<ReceivedFrame>, Refusal> {
        let missing = match frame::announced(&self.buffer, max)? {
            None => CHUNK_BYTES,
            Some(size) => (LENGTH_BYTES + size).saturating_sub(self.buffer.len()),
        };
        let Some(frame) = frame::take(&mut self.buffer, max)? else {
            // Grow the buffer as bytes arrive, so that a client that announces a large frame but sends
            // nothing uses no memory.
            self.buffer
                .reserve(missing.min(self.buffer.len().max(CHUNK_BYTES)));
            return Ok(None);
        };

        // Any bytes that are left belong to the next frame, whose time starts now.
        self.pace = if self.buffer.is_empty() {
            None
        } else {
            Some(Pace::new(self.bodies.timeout))
        };

        // The frame takes over the reservation for its bytes: the length, the code and the body.
        let size = LENGTH_BYTES + 1 + frame.body.len();
        let mut reserved = self.reserve(list_memory(&frame))?;
        if let Some(read) = self.reserved.split(size) {
            reserved.merge(read);
        }
        Ok(Some(ReceivedFrame {
            frame,
            _reserved: reserved,
        }))
    }

    fn reserve(&self, bytes: usize) -> Result<OwnedSemaphorePermit, Refusal> {
        self.bodies
            .reserve(bytes, self.reserved.num_permits())
            .map_err(|error| match error {
                NoMemory::Now { limit } => Refusal::Overloaded { limit },
                NoMemory::Ever { limit } => Refusal::NeedsTooMuchMemory { limit },
            })
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use cartwheel_riak::pb::code;
    use tokio::io::AsyncWriteExt;

    use super::*;
    use crate::clients::pace::STEP_BYTES;
    use crate::tls::Stream;

    const TIMEOUT: Duration = Duration::from_secs(1);

    fn pair() -> (tokio::io::DuplexStream, Stream) {
        let (client, node) = tokio::io::duplex(1 << 20);
        (client, Box::new(node))
    }

    #[tokio::test(start_paused = true)]
    async fn pipelined_frames_wait_and_an_incomplete_frame_times_out() {
        let bodies = BodyLimits::new(100, 1_000, TIMEOUT);
        let (mut client, mut node) = pair();
        let mut incoming = FrameReceiver::new(&bodies);
        client
            .write_all(&[0, 0, 0, 1, 1, 0, 0, 0, 1, 7, 0, 0])
            .await
            .expect("the write succeeds");
        for expected in [code::PING_REQ, code::GET_SERVER_INFO_REQ] {
            let received = incoming.next(&mut node, 100).await.expect("a frame");
            assert_eq!(received.frame.code, expected);
        }
        assert!(!incoming.is_empty());
        assert!(matches!(
            incoming.next(&mut node, 100).await,
            Err(ReceiveError::TimedOut(TooSlow(TIMEOUT)))
        ));
    }

    #[tokio::test(start_paused = true)]
    async fn a_frame_may_take_long_but_not_trickle() {
        for (bytes, arrives) in [(STEP_BYTES, true), (10, false)] {
            let bodies = BodyLimits::new(1 << 20, 1 << 20, TIMEOUT);
            let (mut client, mut node) = pair();
            crate::tasks::spawn_for_test(async move {
                _ = client.write_u32(8 * bytes as u32).await;
                while client.write_all(&vec![1; bytes]).await.is_ok() {
                    tokio::time::sleep(TIMEOUT / 2).await;
                }
            });
            assert_eq!(
                FrameReceiver::new(&bodies).next(&mut node, 1 << 20).await.is_ok(),
                arrives
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_idle_client_does_not_time_out() {
        let bodies = BodyLimits::new(100, 1_000, TIMEOUT);
        let (client, mut node) = pair();
        let mut incoming = FrameReceiver::new(&bodies);
        let waited = tokio::time::timeout(1_000 * TIMEOUT, incoming.next(&mut node, 100)).await;
        assert!(waited.is_err());
        drop(client);
        assert!(matches!(
            incoming.next(&mut node, 100).await,
            Err(ReceiveError::Closed)
        ));
    }

    #[tokio::test]
    async fn a_frame_reserves_memory_until_it_is_dropped() {
        let bodies = BodyLimits::new(20, 30, TIMEOUT);
        let (mut client, mut node) = pair();
        let mut incoming = FrameReceiver::new(&bodies);
        let frame = [[0, 0, 0, 16].as_slice(), &[9; 16]].concat();
        client.write_all(&frame).await.expect("the write succeeds");
        let first = incoming.next(&mut node, 20).await.expect("a frame");
        client.write_all(&frame).await.expect("the write succeeds");
        let Err(ReceiveError::Refused(refusal)) = incoming.next(&mut node, 20).await else {
            panic!("expected a refusal for lack of memory")
        };
        assert_eq!(refusal, Refusal::Overloaded { limit: 30 });
        drop((first, incoming));
        assert!(bodies.reserve(30, 0).is_ok(), "all reserved memory is released");
    }

    #[tokio::test]
    async fn an_oversized_frame_is_refused_by_its_length() {
        let bodies = BodyLimits::new(100, 1_000, TIMEOUT);
        let (mut client, mut node) = pair();
        client
            .write_all(&(1_u32 << 30).to_be_bytes())
            .await
            .expect("the write succeeds");
        let refused = FrameReceiver::new(&bodies).next(&mut node, 100).await;
        assert!(matches!(refused, Err(ReceiveError::Refused(Refusal::Frame(_)))));
    }
}
