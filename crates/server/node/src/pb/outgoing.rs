//! Writing of messages to a client that may read slowly or not at all.

use std::future::poll_fn;
use std::io;
use std::pin::pin;
use std::task::Poll;

use bytes::{Buf, BytesMut};
use cartwheel_riak::pb::frame;
use cartwheel_riak::pb::message::CodedMessage;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::clients::admission::ResponseMemory;
use crate::clients::write_timeout::WriteTimeoutStream;

/// The buffer is written to the connection once it reaches this size.
const BATCH_BYTES: usize = 64 << 10;

/// A buffered writer that waits while the client is not reading, so a slow client only delays its own
/// responses. Sending fails if the client reads nothing for too long.
pub(super) struct ResponseWriter<'a> {
    stream: &'a mut WriteTimeoutStream,
    memory: &'a ResponseMemory,
    pub buffer: BytesMut,
}

impl<'a> ResponseWriter<'a> {
    pub fn new(stream: &'a mut WriteTimeoutStream, memory: &'a ResponseMemory) -> Self {
        Self {
            stream,
            memory,
            buffer: BytesMut::new(),
        }
    }

    /// Sends a response, or one message of a streamed response.
    pub async fn send<M: CodedMessage>(&mut self, message: &M) -> io::Result<()> {
        frame::put(&mut self.buffer, message);
        self.write_if_full().await
    }

    pub async fn write_if_full(&mut self) -> io::Result<()> {
        if self.buffer.len() >= BATCH_BYTES {
            self.write().await
        } else {
            Ok(())
        }
    }

    pub fn send_bare(&mut self, code: u8) {
        frame::put_bare(&mut self.buffer, code);
    }

    pub async fn flush(&mut self) -> io::Result<()> {
        self.write().await?;
        self.stream.flush().await
    }

    /// Returns whether the client has sent anything during a streamed response. Consumes one byte of it.
    pub async fn has_new_request(&mut self) -> bool {
        let mut byte = [0];
        let mut read = pin!(self.stream.read(&mut byte));
        // Only look at data that has already arrived. The next write will detect a closed connection.
        poll_fn(|cx| Poll::Ready(matches!(read.as_mut().poll(cx), Poll::Ready(Ok(1))))).await
    }

    async fn write(&mut self) -> io::Result<()> {
        let mut buffer = std::mem::take(&mut self.buffer);
        // Like any lost response, this leaves the client in doubt about a write.
        let no_memory = |_| {
            io::Error::new(
                io::ErrorKind::OutOfMemory,
                "the response exceeds bodies_bytes_max",
            )
        };
        let _reserved = self.memory.hand_over(buffer.len()).map_err(no_memory)?;
        // `write_all_buf` would use `writev`, which costs more than `send`.
        while !buffer.is_empty() {
            match self.stream.write(&buffer).await? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                written => buffer.advance(written),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::clients::memory::MemoryBudget;
    use crate::clients::write_timeout::WriteTimeout;
    use bytes::Bytes;
    use cartwheel_riak::pb::message::RpbListKeysResp;

    const TIMEOUT: Duration = Duration::from_secs(1);

    fn keys() -> RpbListKeysResp {
        RpbListKeysResp {
            keys: vec![Bytes::from(vec![b'k'; 50_000])],
            done: None,
            partial: None,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_slow_client_may_continue_and_one_that_reads_nothing_times_out() {
        let (mut client, node) = tokio::io::duplex(10_000);
        let mut node = WriteTimeoutStream::new(Box::new(node), TIMEOUT);
        let reader = cartwheel_runtime::tasks::spawn_for_test(async move {
            let mut read = 0;
            while read < 150_000 {
                tokio::time::sleep(TIMEOUT / 2).await;
                read += client
                    .read(&mut [0; 10_000])
                    .await
                    .expect("the stream has not ended");
            }
            client
        });
        let memory = ResponseMemory::new(&MemoryBudget::new(1 << 20));
        let mut out = ResponseWriter::new(&mut node, &memory);
        for _ in 0..3 {
            out.send(&keys())
                .await
                .expect("the write succeeds while the other side reads");
        }
        out.flush()
            .await
            .expect("the write succeeds while the other side reads");
        let client = reader.await.expect("no panic");
        let mut result = Ok(());
        while result.is_ok() {
            result = out.send(&keys()).await;
        }
        let error = result.expect_err("the write times out if the other side does not read");
        assert_eq!(WriteTimeout::of(&error), Some(WriteTimeout(TIMEOUT)));
        drop(client);
    }
}
