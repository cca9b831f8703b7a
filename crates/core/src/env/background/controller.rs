//! The stateless rule of the feedback loop: additive increase, multiplicative decrease.

use core::time::Duration;

/// The number of decisions that raise the rate from the floor to the ceiling.
pub(super) const STEPS: u32 = 60;
/// The minimum sample size for the percentile to justify lowering the rate.
const ACCESSES_MIN: u64 = 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Limits {
    /// The target for the 99th percentile of foreground latencies.
    pub target: Duration,
    /// The lowest rate, in records per second. Must be positive.
    pub floor: u32,
    /// The highest rate, in records per second. Must be at least `floor`.
    pub ceiling: u32,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LatencySummary {
    pub p99: Duration,
    pub count: u64,
}

impl LatencySummary {
    pub fn is_too_slow(self, target: Duration) -> bool {
        self.count >= ACCESSES_MIN && self.p99 > target
    }
}

/// Returns the rate for the next interval: halved if foreground accesses are too slow, and one step higher if
/// they are comfortably fast or there are none. In between, the rate is unchanged, so that it does not
/// oscillate around the target.
pub(super) fn next_rate(rate: u32, summary: LatencySummary, limits: Limits) -> u32 {
    let Limits {
        target,
        floor,
        ceiling,
    } = limits;
    let step = (ceiling.saturating_sub(floor)).div_ceil(STEPS);

    let next = if summary.is_too_slow(target) {
        rate / 2
    } else if summary.count == 0 || summary.p99 <= target / 4 * 3 {
        rate.saturating_add(step)
    } else {
        rate
    };
    next.min(ceiling).max(floor)
}

#[cfg(test)]
mod tests {
    use super::*;
    use quickcheck::{Arbitrary, Gen};

    #[derive(Clone, Copy, Debug)]
    struct Case {
        rate: u32,
        limits: Limits,
    }

    impl Arbitrary for Case {
        fn arbitrary(g: &mut Gen) -> Self {
            let floor = 1 + u32::arbitrary(g) % 1_000;
            let ceiling = floor + u32::arbitrary(g) % 100_000;
            let target = Duration::from_millis(1 + u64::arbitrary(g) % 200);
            let rate = floor + u32::arbitrary(g) % (ceiling - floor + 1);
            Self {
                rate,
                limits: Limits {
                    target,
                    floor,
                    ceiling,
                },
            }
        }
    }

    impl Arbitrary for LatencySummary {
        fn arbitrary(g: &mut Gen) -> Self {
            let count = u64::arbitrary(g) % 200;
            Self {
                p99: Duration::from_millis(u64::arbitrary(g) % 400),
                count,
            }
        }
    }

    fn law<A: quickcheck::Testable>(holds: A) {
        cartwheel_laws::checker().tests(2_000).quickcheck(holds);
    }

    #[test]
    fn the_rate_stays_between_floor_and_ceiling() {
        law((|case: Case, any: u32, summary: LatencySummary| {
            let next = next_rate(any, summary, case.limits);
            (case.limits.floor..=case.limits.ceiling).contains(&next)
        }) as fn(Case, u32, LatencySummary) -> bool);
    }

    #[test]
    fn slower_accesses_never_lead_to_a_higher_rate() {
        law((|case: Case, summary: LatencySummary, more: u64| {
            let worse = LatencySummary {
                p99: summary.p99 + Duration::from_millis(more % 400),
                ..summary
            };
            next_rate(case.rate, worse, case.limits) <= next_rate(case.rate, summary, case.limits)
        }) as fn(Case, LatencySummary, u64) -> bool);
    }

    #[test]
    fn slow_accesses_lower_the_rate_at_the_next_decision() {
        law((|case: Case, summary: LatencySummary| {
            let next = next_rate(case.rate, summary, case.limits);
            !summary.is_too_slow(case.limits.target) || next < case.rate || case.rate == case.limits.floor
        }) as fn(Case, LatencySummary) -> bool);
    }

    #[test]
    fn without_accesses_the_rate_reaches_the_ceiling_in_the_given_steps() {
        law((|case: Case| {
            let idle = |rate, _| next_rate(rate, LatencySummary::default(), case.limits);
            (0..STEPS).fold(case.rate, idle) == case.limits.ceiling
        }) as fn(Case) -> bool);
    }

    #[test]
    fn near_the_target_the_rate_does_not_change() {
        let limits = Limits {
            target: Duration::from_millis(50),
            floor: 10,
            ceiling: 1_000,
        };
        let near = LatencySummary {
            p99: Duration::from_millis(45),
            count: 1_000,
        };
        assert_eq!(next_rate(500, near, limits), 500);
        let few = LatencySummary {
            p99: Duration::from_secs(5),
            count: ACCESSES_MIN - 1,
        };
        assert_eq!(
            next_rate(500, few, limits),
            500,
            "a few slow requests neither lower nor raise the rate"
        );
    }
}
