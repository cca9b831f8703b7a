//! Work on several threads.

use std::panic::resume_unwind;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::time::Duration;

use parking_lot::Mutex;

/// Calls `work` for each of `items` on up to `threads` threads, and returns the results in the same order.
///
/// An item is taken only when a thread is free, and is then always finished. To stop early, end the iterator,
/// for example with `take_while`. One thread means the caller's, which also works in WebAssembly.
pub fn map<I: Send, T: Send>(
    threads: usize,
    items: impl Iterator<Item = I> + Send,
    work: impl Fn(I) -> T + Sync,
) -> Vec<T> {
    let threads = threads.min(items.size_hint().1.unwrap_or(usize::MAX));
    if threads <= 1 {
        return items.map(work).collect();
    }

    let items = Mutex::new(items.enumerate().fuse());
    let next = || items.lock().next();
    let work_on_all = || Vec::from_iter(std::iter::from_fn(next).map(|(index, item)| (index, work(item))));

    let mut results = Vec::new();
    std::thread::scope(|scope| {
        let workers = Vec::from_iter((0..threads).map(|_| scope.spawn(work_on_all)));
        for worker in workers {
            results.extend(worker.join().unwrap_or_else(|panic| resume_unwind(panic)));
        }
    });

    results.sort_unstable_by_key(|(index, _)| *index);
    results.into_iter().map(|(_, result)| result).collect()
}

/// Calls `work`, and meanwhile calls `tick` on another thread after each `interval`.
pub fn with_ticker<T>(interval: Duration, tick: impl Fn() + Send, work: impl FnOnce() -> T) -> T {
    let (working, ended) = channel::<()>();
    std::thread::scope(|scope| {
        scope.spawn(move || {
            while ended.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
                tick();
            }
        });

        // Dropping the sender ends the ticker, even if `work` panics.
        let _working = working;
        work()
    })
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;

    #[test]
    fn an_early_stop_leaves_no_gaps() {
        for threads in [0, 1, 4] {
            let is_stopped = AtomicBool::new(false);
            let items = (0..).take_while(|_| !is_stopped.load(Ordering::Relaxed));
            let results = map(threads, items, |item: usize| {
                is_stopped.fetch_or(item >= 100, Ordering::Relaxed);
                item
            });
            assert!((101..=101 + threads).contains(&results.len()));
            assert_eq!(results, Vec::from_iter(0..results.len()));
        }
    }
}
