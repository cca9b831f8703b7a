//! Hands out seeds to workers, lowest first. Every seed below the lowest failing one is run, so the result does not
//! depend on the number of workers.

use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use parking_lot::Mutex;

/// What a campaign does when a seed fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailurePolicy {
    /// Stop, and report only the lowest failing seed.
    Stop,
    /// Continue, and report every failing seed.
    KeepGoing,
}

impl FailurePolicy {
    pub fn keep_going_if(keeps_going: bool) -> Self {
        if keeps_going { Self::KeepGoing } else { Self::Stop }
    }
}

pub enum SeedResult<F> {
    Passed,
    Failed(F),
    /// The worker can run no more seeds, and has not finished this one.
    WorkerQuit,
}

/// Calls `run` for each of `seeds`, which ascend, and returns the failures in that order. To stop early, end the
/// iterator.
///
/// `main` works on the caller's thread, and each of `others` on a thread of its own. A seed that made a worker quit
/// could make them all quit, so only `main` tries it again.
pub fn run_seeds<W: Copy + Send, F: Send>(
    seeds: impl Iterator<Item = u64> + Send,
    main: W,
    others: impl IntoIterator<Item = W>,
    on_failure: FailurePolicy,
    run: impl Fn(W, u64) -> SeedResult<F> + Sync,
) -> Vec<F> {
    let queue = Mutex::new(Queue {
        fresh: seeds.fuse(),
        returned: BTreeSet::new(),
        failures: BTreeMap::new(),
        end: None,
    });
    let work = |worker, is_main| {
        let next = || queue.lock().take(is_main);
        while let Some(seed) = next() {
            match catch_unwind(AssertUnwindSafe(|| run(worker, seed))) {
                Ok(SeedResult::Passed) => {}
                Ok(SeedResult::Failed(failure)) => queue.lock().fail(seed, failure, on_failure),
                Ok(SeedResult::WorkerQuit) => {
                    queue.lock().returned.insert(seed);
                    return;
                }
                Err(_) => {
                    queue.lock().end = Some(0);
                    panic!("the run of seed {seed} panicked");
                }
            }
        }
    };

    std::thread::scope(|scope| {
        let spawn = |worker| scope.spawn(move || work(worker, false));
        let threads = Vec::from_iter(others.into_iter().map(spawn));
        work(main, true);
        for thread in threads {
            thread.join().unwrap_or_else(|panic| resume_unwind(panic));
        }
    });
    // A worker may have returned its seed after all the others finished.
    work(main, true);
    queue.into_inner().failures.into_values().collect()
}

struct Queue<I, F> {
    fresh: I,
    returned: BTreeSet<u64>,
    failures: BTreeMap<u64, F>,
    /// Only seeds below this one still matter.
    end: Option<u64>,
}

impl<I: Iterator<Item = u64>, F> Queue<I, F> {
    fn take(&mut self, is_main: bool) -> Option<u64> {
        let returned = is_main.then(|| self.returned.pop_first()).flatten();
        let seed = returned.or_else(|| self.fresh.next())?;
        self.end.is_none_or(|end| seed < end).then_some(seed)
    }

    fn fail(&mut self, seed: u64, failure: F, on_failure: FailurePolicy) {
        if self.end.is_some_and(|end| end < seed) {
            return;
        }
        if on_failure == FailurePolicy::Stop {
            self.failures.clear();
            self.end = Some(seed);
        }
        self.failures.insert(seed, failure);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Worker 1 quits at its first seed. Returns the failures, and the seeds that were finished.
    fn campaign(workers: u8, on_failure: FailurePolicy) -> (Vec<u64>, BTreeSet<u64>) {
        let finished = Mutex::new(BTreeSet::new());
        let failures = run_seeds(0..200, 0, 1..workers, on_failure, |worker, seed| {
            std::thread::yield_now();
            if worker == 1 {
                return SeedResult::WorkerQuit;
            }
            assert!(finished.lock().insert(seed));
            match seed {
                70 | 71 | 150 => SeedResult::Failed(seed),
                _ => SeedResult::Passed,
            }
        });
        (failures, finished.into_inner())
    }

    #[test]
    fn the_failures_do_not_depend_on_the_workers() {
        for workers in 1..6 {
            let (failures, finished) = campaign(workers, FailurePolicy::Stop);
            assert_eq!(failures, [70]);
            assert!((0..70).all(|seed| finished.contains(&seed)));

            let (failures, finished) = campaign(workers, FailurePolicy::KeepGoing);
            assert_eq!(failures, [70, 71, 150]);
            assert_eq!(finished.len(), 200);
        }
    }

    #[test]
    #[should_panic(expected = "the run of seed 9 panicked")]
    fn a_panic_ends_an_endless_campaign_and_names_its_seed() {
        run_seeds(0.., (), [(); 3], FailurePolicy::KeepGoing, |(), seed| {
            assert_ne!(seed, 9);
            SeedResult::<()>::Passed
        });
    }
}
