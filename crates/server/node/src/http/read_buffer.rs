//! Keeps hyper's read buffer small. It grows with the largest read or request head, and never shrinks.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, ReadBuf};

use crate::clients::memory::{COPIES, MemoryBudget, Reservation};

/// hyper doubles its buffer when a read fills it, so this stops it at 16 KiB.
const READ_BYTES_MAX: usize = (16 << 10) - 1;

pub(super) struct ReadBuffer {
    head_bytes: usize,
    reserved: Reservation,
}

impl ReadBuffer {
    pub fn new(budget: &Arc<MemoryBudget>) -> Self {
        Self {
            head_bytes: 0,
            reserved: budget.nothing(),
        }
    }

    /// Reads from `stream`. Fails if a long request head needs more memory than is free.
    pub fn poll_fill(
        &mut self,
        stream: Pin<&mut impl AsyncRead>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
        is_head: bool,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        if buffer.remaining() > READ_BYTES_MAX {
            let mut part = ReadBuf::new(buffer.initialize_unfilled_to(READ_BYTES_MAX));
            ready!(stream.poll_read(cx, &mut part))?;
            let bytes = part.filled().len();
            buffer.advance(bytes);
        } else {
            ready!(stream.poll_read(cx, buffer))?;
        }

        self.head_bytes = if is_head {
            self.head_bytes + buffer.filled().len() - before
        } else {
            0
        };
        let needed = COPIES * self.head_bytes;
        if self.head_bytes > READ_BYTES_MAX
            && needed > self.reserved.bytes()
            && !self.reserved.try_resize(needed)
        {
            return Poll::Ready(Err(io::ErrorKind::OutOfMemory.into()));
        }
        Poll::Ready(Ok(()))
    }

    pub fn on_response(&mut self) {
        self.head_bytes = 0;
    }
}
