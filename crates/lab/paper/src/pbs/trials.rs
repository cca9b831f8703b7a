//! Sampling of trial delays, and summaries of trial outcomes.

use cartwheel_sim::scenario::Latency;
use cartwheel_sim::streams::Draws;

use super::cluster::Cluster;
use super::{Latencies, Model};
use crate::Lab;

const TRIALS_PER_PART: usize = 25_000;

/// The delays of the four messages between a coordinator and one replica, in nanoseconds.
#[derive(Clone, Copy, Debug, Default)]
pub struct Delays {
    pub write: u64,
    pub ack: u64,
    pub read: u64,
    pub response: u64,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Outcome {
    pub write_ns: u64,
    pub read_ns: u64,
    /// The shortest time after the acknowledgement at which a read returns the write.
    pub visible_ns: u64,
}

/// The outcomes of many trials. Each list is sorted.
pub struct Trials {
    write_ns: Vec<u64>,
    read_ns: Vec<u64>,
    visible_ns: Vec<u64>,
}

struct Network {
    wars: [Latency; 4],
    between_sites: Option<Latency>,
    delays: Vec<Delays>,
}

impl Network {
    fn new(Model { n, latencies, .. }: Model) -> Self {
        let between_sites = if let Latencies::Published(set) = latencies {
            set.between_sites()
        } else {
            None
        };
        Self {
            wars: latencies.wars(),
            between_sites,
            delays: vec![Delays::default(); n.into()],
        }
    }

    /// Samples the delays for one trial. In a WAN, the writer and the reader are each at the site of a random
    /// replica.
    fn sample(&mut self, draws: &mut Draws) -> &[Delays] {
        let writer_site = draws.index(self.delays.len());
        let reader_site = draws.index(self.delays.len());
        let distance = match &self.between_sites {
            Some(latency) => latency.sample(draws),
            None => 0,
        };

        for (replica, delays) in self.delays.iter_mut().enumerate() {
            let [write, ack, read, response] = self.wars.each_ref().map(|latency| latency.sample(draws));
            let from_writer = if replica == writer_site { 0 } else { distance };
            let from_reader = if replica == reader_site { 0 } else { distance };
            *delays = Delays {
                write: write + from_writer,
                ack: ack + from_writer,
                read: read + from_reader,
                response: response + from_reader,
            };
        }
        &self.delays
    }
}

/// Applies the WARS model of section 4.1.
fn by_formula(Model { r, w, .. }: Model, delays: &mut [Delays]) -> Outcome {
    // A write takes as long as its Wth fastest round trip, and a read as long as its Rth fastest.
    let (_, last, _) = delays.select_nth_unstable_by_key(usize::from(w) - 1, |delay| delay.write + delay.ack);
    let write_ns = last.write + last.ack;
    let (_, last, _) =
        delays.select_nth_unstable_by_key(usize::from(r) - 1, |delay| delay.read + delay.response);
    let read_ns = last.read + last.response;

    // The first R replicas are now those that the read waits for. One of them must have the write.
    let visible_ns = delays[..r.into()]
        .iter()
        .map(|delay| delay.write.saturating_sub(write_ns + delay.read))
        .min();
    Outcome {
        write_ns,
        read_ns,
        visible_ns: visible_ns.unwrap_or(0),
    }
}

impl Trials {
    pub fn by_core(model: Model, count: usize, step: &str, lab: Lab<'_>) -> Self {
        Self::collect(count, step, lab, |part, count| {
            let mut network = Network::new(model);
            let mut cluster = Cluster::new(model);
            let mut draws = lab.draws(&[0, part]);
            let mut outcomes = Vec::with_capacity(count);
            for _ in 0..count {
                outcomes.push(cluster.trial(network.sample(&mut draws)));
            }
            outcomes
        })
    }

    pub fn by_formula(model: Model, count: usize, step: &str, lab: Lab<'_>) -> Self {
        Self::collect(count, step, lab, |part, count| {
            let mut network = Network::new(model);
            let mut draws = lab.draws(&[1, part]);
            let mut outcomes = Vec::with_capacity(count);
            for _ in 0..count {
                network.sample(&mut draws);
                outcomes.push(by_formula(model, &mut network.delays));
            }
            outcomes
        })
    }

    /// Runs `count` trials in parallel parts. `run` gets the index of a part and its number of trials.
    fn collect(
        count: usize,
        step: &str,
        lab: Lab<'_>,
        run: impl Fn(usize, usize) -> Vec<Outcome> + Sync,
    ) -> Self {
        let run_part = |part| run(part, TRIALS_PER_PART.min(count - part * TRIALS_PER_PART));
        let parts = lab.in_parallel(step, count.div_ceil(TRIALS_PER_PART), run_part);

        let sorted = |of: fn(&Outcome) -> u64| {
            let mut all: Vec<u64> = parts.iter().flatten().map(of).collect();
            all.sort_unstable();
            all
        };
        Self {
            write_ns: sorted(|outcome| outcome.write_ns),
            read_ns: sorted(|outcome| outcome.read_ns),
            visible_ns: sorted(|outcome| outcome.visible_ns),
        }
    }

    pub fn write_p999_ms(&self) -> f64 {
        quantile_ms(&self.write_ns, 0.999)
    }

    pub fn read_p999_ms(&self) -> f64 {
        quantile_ms(&self.read_ns, 0.999)
    }

    /// Returns the standard errors of the 99.9th percentiles: of reads, of writes, and of the time until
    /// reads are consistent.
    pub fn p999_errors_ms(&self) -> [f64; 3] {
        [&self.read_ns, &self.write_ns, &self.visible_ns].map(|sorted| {
            // The number of trials below the true percentile is binomially distributed.
            let error = (0.999 * 0.001 / sorted.len() as f64).sqrt().min(0.0003);
            (quantile_ms(sorted, 0.999 + 3.0 * error) - quantile_ms(sorted, 0.999 - 3.0 * error)) / 6.0
        })
    }

    /// Returns the time after which this share of the reads is consistent.
    pub fn visible_ms(&self, share: f64) -> f64 {
        quantile_ms(&self.visible_ns, share)
    }

    pub fn consistent_after(&self, ms: f64) -> f64 {
        self.visible_ns.partition_point(|ns| *ns as f64 <= ms * 1e6) as f64 / self.visible_ns.len() as f64
    }

    /// Returns the `share` quantile of the authors' estimator. They run 50,000 trials at each time on a grid
    /// and take the first time at which at most 50 are stale, which is itself a random variable.
    pub fn first_crossing_ms(&self, grid_ms: f64, share: f64) -> f64 {
        let mut not_yet = 1.0;
        let mut step = 0;
        loop {
            let ms = f64::from(step) * grid_ms;
            let stale = 50_000.0 * (1.0 - self.consistent_after(ms));
            // The number of stale trials has a Poisson distribution.
            not_yet *= 1.0 - poisson_at_most(50, stale);
            if 1.0 - not_yet >= share {
                return ms;
            }
            step += 1;
        }
    }
}

fn poisson_at_most(max: u32, mean: f64) -> f64 {
    let mut term = libm::exp(-mean);
    let mut sum = 0.0;
    for count in 0..=max {
        sum += term;
        term *= mean / f64::from(count + 1);
    }
    sum
}

fn quantile_ms(sorted_ns: &[u64], share: f64) -> f64 {
    sorted_ns[(share * sorted_ns.len() as f64).ceil() as usize - 1] as f64 / 1e6
}

#[cfg(test)]
mod tests {
    use cartwheel_sim::scenario::PublishedLatencies;

    use super::*;

    #[test]
    fn each_trial_of_the_core_has_the_outcome_of_the_formula() {
        let quorums = [
            (1, 1, 1),
            (3, 1, 1),
            (3, 2, 1),
            (3, 1, 3),
            (5, 2, 2),
            (10, 1, 1),
            (31, 3, 2),
        ];
        for ((n, r, w), set) in quorums
            .into_iter()
            .zip(PublishedLatencies::ALL.into_iter().cycle())
        {
            let model = Model {
                n,
                r,
                w,
                latencies: Latencies::Published(set),
            };
            let mut network = Network::new(model);
            let mut cluster = Cluster::new(model);
            let mut draws = Draws::from(7);
            for _ in 0..100 {
                let by_core = cluster.trial(network.sample(&mut draws));
                assert_eq!(by_core, by_formula(model, &mut network.delays), "{model:?}");
            }
        }
    }

    #[test]
    fn the_error_of_a_percentile_is_that_of_its_distribution() {
        // For an exponential tail, the error is the mean divided by the square root of the number of trials
        // beyond the percentile.
        let exponential = |rank| (-1e8 * libm::log(1.0 - f64::from(rank) / 1e6)) as u64;
        let sorted: Vec<u64> = (0..1_000_000).map(exponential).collect();
        let trials = Trials {
            write_ns: sorted.clone(),
            read_ns: vec![5; 1000],
            visible_ns: sorted,
        };
        let [read, write, _] = trials.p999_errors_ms();
        assert!(
            read == 0.0 && (write - 100.0 / 1000f64.sqrt()).abs() < 0.05,
            "{read}, {write}"
        );
    }
}
