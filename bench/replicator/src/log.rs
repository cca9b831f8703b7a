//! An on-disk log of puts with group commit: puts that arrive during a sync are batched for the next one.

use std::fs::File;
use std::io::Write;
use std::sync::{Arc, Condvar, Mutex};

use bytes::BufMut;
use tokio::sync::mpsc::UnboundedSender;

use crate::node::Waiter;

#[derive(Default)]
struct Batch {
    bytes: Vec<u8>,
    waiters: Vec<Waiter>,
}

#[derive(Default)]
struct SharedBatch {
    batch: Mutex<Batch>,
    filled: Condvar,
}

pub struct Log(Arc<SharedBatch>);

impl Log {
    /// Starts the thread that writes the log. After each sync, it sends the requests that are now durable to
    /// `synced`.
    pub fn start(file: File, synced: UnboundedSender<Vec<Waiter>>) -> Self {
        let shared = Arc::new(SharedBatch::default());
        let writer = Arc::clone(&shared);
        std::thread::spawn(move || write(&writer, file, &synced));
        Self(shared)
    }

    pub fn add(&self, key: &[u8], value: &[u8], waiter: Waiter) {
        let mut batch = self
            .0
            .batch
            .lock()
            .expect("the writer does not panic while it holds the lock");
        batch.bytes.put_u32(value.len() as u32);
        batch.bytes.put_u8(key.len() as u8);
        batch.bytes.extend_from_slice(key);
        batch.bytes.extend_from_slice(value);
        batch.waiters.push(waiter);

        // The writer only waits while the batch is empty.
        if batch.waiters.len() == 1 {
            self.0.filled.notify_one();
        }
    }
}

fn write(shared: &SharedBatch, mut file: File, synced: &UnboundedSender<Vec<Waiter>>) {
    loop {
        let batch = shared.batch.lock().expect("no thread panics while it appends");
        let mut batch = shared
            .filled
            .wait_while(batch, |batch| batch.waiters.is_empty())
            .expect("no thread panics while it appends");
        let Batch { bytes, waiters } = std::mem::take(&mut *batch);
        drop(batch);

        if let Err(error) = file.write_all(&bytes).and_then(|()| file.sync_data()) {
            // Nothing is acknowledged after a failed write, so client requests time out.
            eprintln!("failed to write the log: {error}");
            return;
        }
        if synced.send(waiters).is_err() {
            return;
        }
    }
}
