//! Reproductions of published results about Dynamo-like stores.
//!
//! Wherever possible, a number is measured on the protocol core and checked against a closed form or a Monte
//! Carlo model. `docs/lab/papers.md` lists the sources and their errata.

mod comparison;
pub mod fig8;
pub mod jepsen;
pub mod pbs;
mod scripts;
pub mod siblings;

use parking_lot::Mutex;

use cartwheel_sim::parallel;
use cartwheel_sim::streams::{Draws, mix};

pub use comparison::{Comparison, Row, Section, Source};

/// The settings for running a comparison. Results depend only on the seed, not on the number of threads.
#[derive(Clone, Copy)]
pub struct Lab<'a> {
    pub seed: u64,
    pub threads: usize,
    /// Called with the current step's name, its finished parts, and its total parts.
    pub progress: &'a (dyn Fn(&str, usize, usize) + Sync),
}

impl Lab<'_> {
    /// Returns the result of `work` for each number below `parts`, in order.
    fn in_parallel<T: Send>(&self, step: &str, parts: usize, work: impl Fn(usize) -> T + Sync) -> Vec<T> {
        let done = Mutex::new(0);
        parallel::map(self.threads, 0..parts, |part| {
            let result = work(part);
            let mut done = done.lock();
            *done += 1;
            (self.progress)(step, *done, parts);
            result
        })
    }

    /// Returns an independent random stream for each combination of `labels`.
    fn draws(&self, labels: &[usize]) -> Draws {
        Draws::from(
            labels
                .iter()
                .fold(self.seed, |seed, label| mix(seed, *label as u64)),
        )
    }
}

fn check_limit(option: &str, value: u32, max: u32) -> Result<(), String> {
    if !(1..=max).contains(&value) {
        return Err(format!("{option}: {value}; allowed: 1 to {max}"));
    }
    Ok(())
}

#[cfg(test)]
const TEST_LAB: Lab<'static> = Lab {
    seed: 1,
    threads: 2,
    progress: &|_, _, _| (),
};
