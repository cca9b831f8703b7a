//! The arrival times of an open loop.

use crate::scenario::{Latency, RateChange, Span};
use crate::streams::Stream;

/// A Poisson process: visits arrive as if many independent users made them, whatever the cluster does.
#[derive(Debug)]
pub struct Arrivals {
    periods: Vec<Period>,
    last_ns: Option<u64>,
    stream: Stream,
}

/// A period during which the combined rate of all clients changes linearly from `rates[0]` to `rates[1]`.
#[derive(Clone, Copy, Debug)]
struct Period {
    from_ns: u64,
    until_ns: u64,
    rates: [f64; 2],
    divisor: f64,
}

impl Arrivals {
    /// Creates a process that has the given rates, divided by `divisor`.
    pub fn new(mut rate: f64, changes: &[RateChange], divisor: f64, stream: Stream) -> Self {
        let mut periods = Vec::new();
        let mut from_ns = 0;
        let mut add = |until_ns, rates| {
            periods.push(Period {
                from_ns,
                until_ns,
                rates,
                divisor,
            });
            from_ns = until_ns;
        };

        for change in changes {
            add(change.at.ns(), [rate; 2]);
            add(
                change.at.ns().saturating_add(change.over.ns()),
                [rate, change.rate],
            );
            rate = change.rate;
        }
        add(u64::MAX, [rate; 2]);

        Self {
            periods,
            last_ns: None,
            stream,
        }
    }

    /// Returns the time of the next arrival, which may be before `now_ns`. The first call starts the process.
    pub fn next(&mut self, now_ns: u64) -> Option<u64> {
        let after_ns = self.last_ns.unwrap_or(now_ns);
        let current = self.periods.partition_point(|period| period.until_ns <= after_ns);
        for period in &self.periods[current..] {
            if let Some(at_ns) = period.first_arrival(after_ns, &mut self.stream) {
                self.last_ns = Some(at_ns);
                return Some(at_ns);
            }
        }

        // No period lasts beyond this time, so later calls find no arrival either.
        self.last_ns = Some(u64::MAX);
        None
    }
}

impl Period {
    /// Samples the next arrival by thinning: generates arrivals at the higher rate, and keeps each with
    /// probability current rate / higher rate.
    fn first_arrival(&self, after_ns: u64, stream: &mut Stream) -> Option<u64> {
        let [first, last] = self.rates;
        let highest = first.max(last);
        let has_arrivals = highest > 0.0;
        if !has_arrivals {
            return None;
        }

        let mean = Span::from_ns((self.divisor / highest * 1e9) as u64);
        let gap = Latency::Exponential {
            min: Span::default(),
            mean,
        };

        let mut at_ns = after_ns.max(self.from_ns);
        loop {
            at_ns = at_ns.saturating_add(gap.sample(stream));
            if at_ns >= self.until_ns {
                return None;
            }
            let progress = (at_ns - self.from_ns) as f64 / (self.until_ns - self.from_ns) as f64;
            if first == last || stream.unit() * highest <= first + (last - first) * progress {
                return Some(at_ns);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::streams::{Component, Streams};

    /// Counts the arrivals of one of five queues in each of the first `N` periods of 100 seconds.
    fn counts<const N: usize>(changes: &[RateChange]) -> [u32; N] {
        let stream = Streams::new(1).stream(Component::Client { client: 0 });
        let mut arrivals = Arrivals::new(100.0, changes, 5.0, stream);
        let mut counts = [0; N];
        let mut free_ns = 0;
        while let Some(arrival_ns) = arrivals.next(free_ns)
            && let Some(count) = counts.get_mut((arrival_ns / 100_000_000_000) as usize)
        {
            *count += 1;
            // Each visit takes twice the average time between two arrivals.
            free_ns = arrival_ns.max(free_ns) + 100_000_000;
        }
        counts.map(|count| (count + 250) / 500 * 500)
    }

    #[test]
    fn an_open_loop_keeps_its_rate_whatever_its_visits_take() {
        assert_eq!(counts(&[]), [2_000; 3]);
    }

    #[test]
    fn a_rate_can_jump_rise_evenly_and_stop() {
        let change = |at_s: u64, rate, over_s: u64| {
            RateChange::new(Span::from_ms(at_s * 1_000), rate, Span::from_ms(over_s * 1_000))
        };
        let changes = [change(100, 0.0, 0), change(200, 400.0, 200), change(500, 0.0, 0)];
        assert_eq!(counts(&changes), [2_000, 0, 2_000, 6_000, 8_000, 0, 0]);
    }
}
