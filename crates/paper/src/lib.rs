//! Reproduces published results about Dynamo-like stores, and compares them with the printed numbers.
//!
//! Wherever the protocol core can make a number, it does, and a closed form or a Monte Carlo model stands beside it as a check.
//! `docs/lab/papers.md` has the sources, and the errors in them.

mod comparison;
pub mod fig8;
pub mod jepsen;
pub mod pbs;
mod scripts;
pub mod siblings;

use std::sync::Mutex;

use cartwheel_sim::streams::{Draws, mix};

pub use comparison::{Comparison, Row, Section, Source};

/// The results depend only on the seed, not on the number of threads.
#[derive(Clone, Copy)]
pub struct Lab<'a> {
    pub seed: u64,
    pub threads: usize,
    /// This gets the name of the present step, the number of its finished parts, and that of all its parts.
    pub progress: &'a (dyn Fn(&str, usize, usize) + Sync),
}

impl Lab<'_> {
    /// Returns the result of `work` for each number below `parts`, in order.
    fn in_parallel<T: Send>(&self, step: &str, parts: usize, work: impl Fn(usize) -> T + Sync) -> Vec<T> {
        let next = Mutex::new(0..parts);
        let done = Mutex::new(Vec::new());
        let take = || next.lock().expect("no thread panics with the lock").next();
        let worker = || {
            while let Some(part) = take() {
                let result = work(part);
                let mut done = done.lock().expect("no thread panics with the lock");
                done.push((part, result));
                (self.progress)(step, done.len(), parts);
            }
        };
        std::thread::scope(|scope| (0..self.threads.max(1)).for_each(|_| _ = scope.spawn(worker)));
        let mut done = done.into_inner().expect("no thread has panicked");
        done.sort_by_key(|(part, _)| *part);
        done.into_iter().map(|(_, result)| result).collect()
    }

    /// Each combination of `labels` has random numbers of its own.
    fn draws(&self, labels: &[usize]) -> Draws {
        Draws::from(labels.iter().fold(self.seed, |seed, label| mix(seed, *label as u64)))
    }
}

#[cfg(test)]
const TEST_LAB: Lab<'static> = Lab { seed: 1, threads: 2, progress: &|_, _, _| () };
