//! Reading of client frames, with limits on the size and pace of each. Frames share a memory limit with HTTP
//! request bodies.

use bytes::BytesMut;
use cartwheel_riak::pb::frame::{self, Frame, LENGTH_BYTES};
use cartwheel_riak::pb::{Refusal, list_memory};
use tokio::io::{AsyncRead, AsyncReadExt};

use crate::clients::api::BodyLimits;
use crate::clients::memory::{COPIES, Reservation, UNCHARGED_BYTES};
use crate::clients::pace::{Pace, TooSlow};
use cartwheel_tls::describe_io_error;

/// The buffer's capacity between frames.
const IDLE_BYTES: usize = 4 << 10;

pub(super) struct FrameReceiver<'a> {
    bodies: &'a BodyLimits,
    buffer: BytesMut,
    /// The memory for the first frame in `buffer`.
    reserved: Reservation,
    /// `None` between frames.
    pace: Option<Pace>,
}

/// A frame that holds a memory reservation, for its bytes and its decoded lists, until dropped.
pub(super) struct ReceivedFrame {
    pub frame: Frame,
    pub reserved: Reservation,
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
        Self {
            bodies,
            buffer: BytesMut::new(),
            reserved: bodies.budget.nothing(),
            pace: None,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.buffer.is_empty()
    }

    /// Reads the next frame, failing if it exceeds `max` bytes. If this is cancelled, the connection must end.
    pub async fn next(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
        max: usize,
    ) -> Result<ReceivedFrame, ReceiveError> {
        loop {
            if let Some(received) = self.take(max).await? {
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
                }
                Err(error) => return Err(ReceiveError::Broken(describe_io_error(&error))),
            }
        }
    }

    /// Takes a complete frame from the buffer, or else makes room for more of it.
    async fn take(&mut self, max: usize) -> Result<Option<ReceivedFrame>, Refusal> {
        let announced = frame::announced(&self.buffer, max)?;
        let Some(frame) = frame::take(&mut self.buffer, max)? else {
            self.make_room(announced.map_or(0, |size| LENGTH_BYTES + size))
                .await?;
            return Ok(None);
        };

        let bytes = frame.body.len();
        self.bodies
            .admit(&mut self.reserved, bytes, list_memory(&frame))
            .await?;
        if bytes > IDLE_BYTES {
            // The rest of the buffer would keep the frame's memory.
            self.buffer = BytesMut::from(&self.buffer[..]);
        }

        // Any bytes that are left belong to the next frame, whose time starts now.
        self.pace = (!self.buffer.is_empty()).then(|| Pace::new(self.bodies.timeout));
        Ok(Some(ReceivedFrame {
            frame,
            reserved: self.reserved.take(),
        }))
    }

    /// A large frame gets its memory only once its first bytes have arrived, so a client that sends nothing holds none.
    async fn make_room(&mut self, frame_bytes: usize) -> Result<(), Refusal> {
        let received = self.buffer.len();
        let is_large = COPIES * frame_bytes > UNCHARGED_BYTES;
        let capacity = match &mut self.pace {
            Some(pace) if is_large && received >= IDLE_BYTES => {
                pace.pause(self.bodies.admit(&mut self.reserved, frame_bytes, 0))
                    .await?;
                frame_bytes
            }
            _ if is_large => IDLE_BYTES,
            _ => frame_bytes.max(IDLE_BYTES),
        };
        self.buffer.reserve(capacity - received);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use cartwheel_riak::pb::code;
    use tokio::io::AsyncWriteExt;

    use super::*;
    use crate::clients::pace::STEP_BYTES;
    use cartwheel_tls::Stream;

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
            cartwheel_runtime::tasks::spawn_for_test(async move {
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

    #[tokio::test(start_paused = true)]
    async fn a_frame_reserves_memory_until_it_is_dropped_and_leaves_no_buffer() {
        const LIMIT: usize = 500_000;
        let bodies = BodyLimits::new(LIMIT, LIMIT, TIMEOUT);
        let (mut client, mut node) = pair();
        let mut incoming = FrameReceiver::new(&bodies);
        let frame = [200_000_u32.to_be_bytes().as_slice(), &vec![9; 200_000]].concat();
        client.write_all(&frame).await.expect("the write succeeds");
        let first = incoming.next(&mut node, LIMIT).await.expect("a frame");
        assert!(!incoming.buffer.try_reclaim(2 * IDLE_BYTES));

        client.write_all(&frame).await.expect("the write succeeds");
        let Err(ReceiveError::Refused(refusal)) = incoming.next(&mut node, LIMIT).await else {
            panic!("expected a refusal for lack of memory")
        };
        assert_eq!(refusal, Refusal::Overloaded { limit: LIMIT });
        drop((first, incoming));
        assert_eq!(bodies.budget.used(), 0);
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
