//! Determines when a client makes its next visit.

use crate::scenario::{ArrivalSpec, Latency, Span};
use crate::simulator::streams::Stream;

/// The schedule of one client's visits.
#[derive(Clone, Debug)]
pub enum Arrivals {
    /// In a closed loop, the client pauses after each visit.
    Closed { think: Latency },
    /// An open loop: visits arrive at random times, even if the client is still busy. The duration of a visit counts
    /// from its arrival, so it includes the time in the queue. The `gap` between two arrivals is exponentially
    /// distributed, as if many independent people made the visits.
    Open { gap: Latency, last_arrival_ns: Option<u64> },
}

impl Arrivals {
    /// In an open loop, `clients` clients share the rate.
    pub fn new(spec: &ArrivalSpec, clients: u32) -> Self {
        match spec {
            ArrivalSpec::Closed { think } => Self::Closed { think: think.clone() },
            ArrivalSpec::Open { rate } => {
                let mean = Span::from_ns((f64::from(clients) / rate * 1e9) as u64);
                Self::Open { gap: Latency::Exponential { min: Span::default(), mean }, last_arrival_ns: None }
            }
        }
    }

    /// Returns the arrival time of the next visit of a client that is free at `now_ns`. In an open loop, the visit may
    /// have arrived before `now_ns`.
    pub fn next(&mut self, now_ns: u64, stream: &mut Stream) -> u64 {
        match self {
            Self::Closed { think } => now_ns.saturating_add(think.sample(stream)),
            Self::Open { gap, last_arrival_ns } => {
                let next = last_arrival_ns.unwrap_or(now_ns).saturating_add(gap.sample(stream));
                *last_arrival_ns = Some(next);
                next
            }
        }
    }

    pub fn arrival_ns(&self, now_ns: u64) -> u64 {
        match self {
            Self::Closed { .. } => now_ns,
            Self::Open { last_arrival_ns, .. } => last_arrival_ns.unwrap_or(now_ns),
        }
    }

    /// Returns the number of visits that arrive before `end_ns` but never begin. The first of them is the visit that
    /// [`next`](Self::next) returned last. In a closed loop there are none.
    pub fn end(&mut self, end_ns: u64, stream: &mut Stream) -> u64 {
        let (mut arrival_ns, mut count) = (self.arrival_ns(end_ns), 0);
        while arrival_ns < end_ns {
            arrival_ns = self.next(end_ns, stream);
            count += 1;
        }
        count
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::simulator::streams::{Component, Streams};

    #[test]
    fn an_open_loop_keeps_its_rate_whatever_its_visits_take() {
        let mut stream = Streams::new(1).stream(Component::Client { client: 0 });
        let mut arrivals = Arrivals::new(&ArrivalSpec::Open { rate: 100.0 }, 5);
        let mut free_ns = 0;
        for _ in 0..10_000 {
            let arrival_ns = arrivals.next(free_ns, &mut stream);
            let began_ns = arrival_ns.max(free_ns);
            assert_eq!(arrivals.arrival_ns(began_ns), arrival_ns);
            // Each visit takes half of the average time between two arrivals.
            free_ns = began_ns + 25_000_000;
        }
        // Each of the five clients makes 20 visits a second.
        let seconds = arrivals.arrival_ns(0) / 1_000_000_000;
        assert!((490..510).contains(&seconds), "{seconds}");
        // If the client makes no more visits, those of the next hundred seconds are missed.
        let missed = arrivals.end((seconds + 100) * 1_000_000_000, &mut stream);
        assert!((1_800..2_200).contains(&missed), "{missed}");
    }
}
