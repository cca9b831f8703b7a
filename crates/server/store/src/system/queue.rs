//! A queue of work for a pool of threads.
//!
//! A read takes microseconds if the operating system has cached it, and a channel that wakes a thread for
//! each would cost more than the reads. So only one thread wakes at a time, and wakes the next if work is
//! left. On a slow disk, that soon reaches all threads. The thread that went idle last wakes first, so that
//! under a light load the same few threads do all the work.

use std::collections::VecDeque;
use std::sync::mpsc::TryRecvError;
use std::thread::{self, Thread, ThreadId};

use parking_lot::{Mutex, MutexGuard};

pub struct Queue<T>(Mutex<State<T>>);

struct State<T> {
    items: VecDeque<T>,
    idle: Vec<Thread>,
    /// The thread that was woken, and has not run yet.
    waking: Option<ThreadId>,
    is_closed: bool,
}

impl<T> Default for Queue<T> {
    fn default() -> Self {
        Self(Mutex::new(State {
            items: VecDeque::new(),
            idle: Vec::new(),
            waking: None,
            is_closed: false,
        }))
    }
}

impl<T> Queue<T> {
    pub fn push_all(&self, items: impl IntoIterator<Item = T>) {
        let mut state = self.0.lock();
        state.items.extend(items);
        wake_one(state);
    }

    /// Lets the threads end once the queue is empty.
    pub fn close(&self) {
        let mut state = self.0.lock();
        state.is_closed = true;
        for thread in state.idle.drain(..) {
            thread.unpark();
        }
    }

    pub fn try_pop(&self) -> Result<T, TryRecvError> {
        let mut state = self.0.lock();
        match state.items.pop_front() {
            Some(item) => Ok(item),
            None if state.is_closed => Err(TryRecvError::Disconnected),
            None => Err(TryRecvError::Empty),
        }
    }

    /// Waits for an item. Returns `None` if the queue is closed and empty.
    pub fn pop(&self) -> Option<T> {
        let mut state = self.0.lock();
        while state.items.is_empty() && !state.is_closed {
            let current = thread::current();
            let id = current.id();
            state.idle.push(current);
            // `park` can return although no one has woken this thread.
            while state.waking != Some(id) && !state.is_closed {
                drop(state);
                thread::park();
                state = self.0.lock();
            }
            state.waking = None;
        }

        let item = state.items.pop_front();
        wake_one(state);
        item
    }
}

fn wake_one<T>(mut state: MutexGuard<'_, State<T>>) {
    if !state.items.is_empty()
        && state.waking.is_none()
        && let Some(thread) = state.idle.pop()
    {
        state.waking = Some(thread.id());
        drop(state);
        thread.unpark();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Barrier;

    use super::*;

    #[test]
    fn blocked_work_spreads_to_all_threads() {
        let queue = Queue::default();
        let all_have_work = Barrier::new(9);
        thread::scope(|scope| {
            let work = || {
                std::iter::from_fn(|| queue.pop())
                    .inspect(|_| _ = all_have_work.wait())
                    .count()
            };
            let threads = [(); 8].map(|()| scope.spawn(work));
            for _ in 0..100 {
                queue.push_all(0..8);
                all_have_work.wait();
            }
            queue.close();
            assert_eq!(threads.map(|thread| thread.join().unwrap()), [100; 8]);
        });
    }
}
