//! The arrival times of a client's visits.

use std::sync::Arc;

use crate::scenario::{ArrivalSpec, Latency, RateChange, Span};
use crate::streams::Stream;

/// The schedule of one client's visits.
#[derive(Clone, Debug)]
pub enum Arrivals {
    /// A closed loop: the client pauses after each visit.
    Closed { think: Latency },
    /// An open loop: visits arrive at random times, even if the client is still busy. Inter-arrival times are
    /// exponentially distributed, as if many independent users made the visits.
    Open {
        periods: Arc<[Period]>,
        last_arrival_ns: Option<u64>,
    },
}

/// A period during which the combined rate of all clients changes linearly from `rates[0]` to `rates[1]`.
#[derive(Clone, Copy, Debug)]
pub struct Period {
    from_ns: u64,
    until_ns: u64,
    rates: [f64; 2],
    clients: f64,
}

impl Arrivals {
    /// Creates the schedule of one client. In an open loop, the rate is split among `clients` clients.
    pub fn new(spec: &ArrivalSpec, changes: &[RateChange], clients: u32) -> Self {
        let mut rate = match spec {
            ArrivalSpec::Closed { think } => return Self::Closed { think: think.clone() },
            ArrivalSpec::Open { rate } => *rate,
        };

        let mut periods = Vec::new();
        let mut from_ns = 0;
        let mut add = |until_ns, rates| {
            periods.push(Period {
                from_ns,
                until_ns,
                rates,
                clients: clients.into(),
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

        Self::Open {
            periods: periods.into(),
            last_arrival_ns: None,
        }
    }

    /// Returns the arrival time of the next visit for a client that is free at `now_ns`, or `None` if there
    /// is none. In an open loop, the visit may have arrived before `now_ns`.
    pub fn next(&mut self, now_ns: u64, stream: &mut Stream) -> Option<u64> {
        match self {
            Self::Closed { think } => Some(now_ns.saturating_add(think.sample(stream))),
            Self::Open {
                periods,
                last_arrival_ns,
            } => {
                let after_ns = last_arrival_ns.unwrap_or(now_ns);
                let current = periods.partition_point(|period| period.until_ns <= after_ns);
                for period in &periods[current..] {
                    if let Some(at_ns) = period.first_arrival(after_ns, stream) {
                        *last_arrival_ns = Some(at_ns);
                        return Some(at_ns);
                    }
                }

                // No period lasts beyond this time, so later calls find no arrival either.
                *last_arrival_ns = Some(u64::MAX);
                None
            }
        }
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

        let mean = Span::from_ns((self.clients / highest * 1e9) as u64);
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

    /// Counts the arrivals of one of five clients in each of the first `N` periods of 100 seconds.
    fn counts<const N: usize>(changes: &[RateChange]) -> [u32; N] {
        let mut stream = Streams::new(1).stream(Component::Client { client: 0 });
        let mut arrivals = Arrivals::new(&ArrivalSpec::Open { rate: 100.0 }, changes, 5);
        let mut counts = [0; N];
        let mut free_ns = 0;
        while let Some(arrival_ns) = arrivals.next(free_ns, &mut stream)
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
