//! Throttling of background work in favour of client requests (section 6.5 of the Dynamo paper).
//!
//! Hint delivery, handoff, anti-entropy and reaping have to happen, but no client waits for them. All other
//! work is *foreground* work. Both kinds share the same disks, so a feedback loop limits how much background
//! work a node may do:
//!
//! - **Measure.** The loop times every replica access, from request to reply, made by a get or put that this
//!   node coordinates ("the behavior of resource accesses while executing a foreground put/get operation").
//!   That includes accesses to its own replica. An access that gets no reply, or that an overloaded replica
//!   rejects, counts as far too slow.
//! - **Compare.** The 99th percentile over a trailing window is compared with a target. The paper uses 60 s
//!   and 50 ms. The window is cleared whenever the rate is lowered, so that latencies measured at the old
//!   rate do not count against the new one, and the rate does not keep falling for a whole window after the
//!   problem has passed.
//! - **Decide.** Sixty times per window, the loop applies additive increase and multiplicative decrease
//!   ([`next_rate`]). Several nodes that send to one home thus share its disk, as network flows share a link.
//!   The rate never falls below a floor, because hints must be delivered even when the cluster is overloaded.
//!   By default there is no ceiling. The loop then works below the highest rate that the node has reached, and
//!   lifts the limit when it is back there, or when the clients have gone.
//! - **Limit.** A [token bucket](token_bucket) limits the records per second, first come, first served. The
//!   disk cost of small records depends on their number, and that of large records on their size, so each
//!   record counts once, plus once for every full [`RECORD_BYTES`]. Batches shrink with the rate, because a
//!   batch is a burst of I/O that foreground requests have to queue behind.
//!
//! These latencies cover both disks that this node's background work can slow down: its own, and that of the
//! peer it sends data to. Client response times would hide the peer's disk, because a quorum does not wait
//! for the slowest home. Requests served for peers are not measured: a replica cannot distinguish a peer's
//! hint from a client's write, and background work must not throttle itself when there are no client
//! requests. The round trip to a peer is subtracted, because distance is not load. And the rate is only
//! lowered while there is background work that could be the cause.
//!
//! Expiry and reaping must keep up with the writes that cause them, however busy the node is. So each such
//! write earns *credit*, and the limit applies only to the cleanup beyond that.
//!
//! Within that limit, work also [pauses](pause) between steps while the node is serving foreground requests.
//!
//! The loop needs no timer. Whenever an access is measured or background work asks for admission, the loop
//! first catches up on all overdue decisions, each as of the time it was due.

mod controller;
mod latencies;
mod pause;
mod token_bucket;

use core::time::Duration;

pub(crate) use self::controller::{LatencySummary, Limits};
use self::controller::{STEPS, next_rate};
use self::latencies::Latencies;
pub(crate) use self::pause::{IDLE_SCALE, LastStep, RejectionPause};
use self::token_bucket::TokenBucket;
use crate::io::config::{BackgroundLimits, Config, UNLIMITED_RATE};
use crate::model::time::Instant;

const DECISIONS_PER_WINDOW: u32 = 60;

/// A node with more requests than this between two decisions, which are a second apart by default, is not quiet.
const QUIET_REQUESTS_MAX: u64 = 100;
/// A record counts once more for every full multiple of this size.
const RECORD_BYTES: u64 = 4_096;

/// The credit, in records, that a delete or an expiring write earns for its cleanup. It is more than one,
/// because removing a tombstone takes several scans and rounds of messages.
const CLEANUP_PER_WRITE: usize = 32;

/// Credit piles up while tombstones are retained. This cap limits the burst of cleanup once they are due.
const CLEANUP_CREDIT_MAX: usize = 1 << 20;

/// Returns the extra cost, in records, of a record with `bytes` of values.
pub(crate) fn surcharge(bytes: u64) -> u32 {
    u32::try_from(bytes / RECORD_BYTES).unwrap_or(u32::MAX)
}

/// The throttle on a node's background work. Without a latency target there is no limit.
#[derive(Debug)]
pub(crate) struct Background(Option<Control>);

#[derive(Debug)]
struct Control {
    limits: Limits,
    interval: Duration,
    latencies: Latencies,
    summary: LatencySummary,
    /// The current limit, in records per second.
    rate: u32,
    bucket: TokenBucket,
    next_decision: Instant,
    was_throttled: bool,
    pause_factor: u32,
    /// The number of foreground requests so far.
    requests: u64,
    /// The records of background work since the last decision.
    work: u64,
    /// The most records per second between any two decisions.
    peak_rate: u32,
    /// The value of `requests` at the last decision.
    decided_requests: u64,
    /// The number of requests between the last two decisions.
    recent_requests: u64,
    cleanup_credit: usize,
}

/// The permission to work on a number of `records`, starting at the time `at`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Admission {
    pub records: u32,
    pub at: Instant,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ThrottleChange {
    Throttled { rate: u32, p99: Duration },
    Recovered,
}

/// The current limit on a node's background work, and the measurements behind it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BackgroundStatus {
    /// The number of records per second that the node may process in the background.
    pub rate: u32,
    /// The 99th percentile of foreground latencies when the rate was last evaluated, or zero if there were no
    /// replica accesses.
    pub p99: Duration,
    /// The number of replica accesses from which `p99` was computed.
    pub accesses: u64,
}

impl Background {
    pub fn new(config: &Config) -> Self {
        let mut background = Self(None);
        background.set_limits(BackgroundLimits::of(config));
        background
    }

    /// Starts the feedback loop again from the new maximum rate. Work that has been admitted keeps its time.
    pub fn set_limits(&mut self, new: BackgroundLimits) {
        let before = self.0.take();
        let Some(target) = new.latency_target else {
            return;
        };

        let limits = Limits {
            target,
            floor: new.rate_min,
            ceiling: new.rate_max,
        };
        let mut control = Control::new(limits, new.window);
        control.pause_factor = new.pause_factor;
        if let Some(before) = before {
            control.was_throttled = before.was_throttled;
            control.requests = before.requests;
            control.decided_requests = before.decided_requests;
            control.cleanup_credit = before.cleanup_credit;
        }
        self.0 = Some(control);
    }

    pub fn observe(&mut self, now: Instant, latency: Duration) {
        if let Some(control) = &mut self.0 {
            control.advance(now);
            control.latencies.record(now, latency);
        }
    }

    /// Records an access that a replica rejected or did not answer, as taking at least twice the target.
    pub fn observe_failure(&mut self, now: Instant, latency: Duration) {
        if let Some(Control { limits, .. }) = &self.0 {
            self.observe(now, latency.max(limits.target * 2));
        }
    }

    /// Admits work on `least` to `most` records, now or later. The budget is reserved immediately, so the
    /// caller does not ask again.
    pub fn admit(&mut self, now: Instant, least: u32, most: u32) -> Admission {
        let Some(control) = &mut self.0 else {
            return Admission {
                records: most.max(1),
                at: now,
            };
        };

        control.advance(now);
        let admission = control.bucket.take(now, control.rate, least, most);
        control.work += u64::from(admission.records);
        admission
    }

    /// Admits the next step with a peer at `distance`, of at most `most` records, and stores it in `last`.
    /// The step is preceded by a pause if foreground requests arrived during the previous step or the wait
    /// before it.
    pub fn admit_step(
        &mut self,
        now: Instant,
        most: u32,
        distance: Duration,
        last: &mut Option<LastStep>,
    ) -> Admission {
        let Some(Control {
            rate,
            requests,
            pause_factor,
            limits,
            ..
        }) = self.0
        else {
            return self.admit(now, 1, most);
        };

        // Each step waits for a round trip, so small steps to a distant peer could not reach the rate. A step
        // therefore covers what the rate allows in two round trips: 200 records, at 1,000 a second and 100
        // ms.
        let least = distance
            .saturating_mul(rate)
            .saturating_mul(2)
            .as_secs()
            .min(most.into()) as u32;
        let mut admission = self.admit(now, least, most);

        if let Some(last) = *last {
            // Pauses never slow the work below the minimum rate.
            let period_max = Duration::from_secs(admission.records.into()) / limits.floor;
            let pause = last.pause(now, pause_factor, period_max);
            admission.at = admission.at.max(now + pause.min(last.demand(requests)));
        }

        *last = Some(LastStep {
            requests,
            began: admission.at,
        });
        admission
    }

    /// Returns whether clients leave most of the node's time, and no limit applies.
    pub fn is_quiet(&self) -> bool {
        self.0.as_ref().is_some_and(|control| {
            let requests = control
                .recent_requests
                .max(control.requests - control.decided_requests);
            control.rate >= UNLIMITED_RATE && requests <= QUIET_REQUESTS_MAX
        })
    }

    /// Returns how many times the usual number of records the step after `last` may have.
    pub fn step_scale(&self, now: Instant, last: Option<LastStep>) -> u32 {
        match (&self.0, last) {
            // Even under load, a short step can fall between two requests.
            (Some(control), Some(last)) if self.is_quiet() => last.next_scale(now, control.requests),
            _ => 1,
        }
    }

    /// Records the arrival of a request that a client is probably waiting for.
    pub fn note_request(&mut self) {
        if let Some(control) = &mut self.0 {
            control.requests += 1;
        }
    }

    pub fn earn_cleanup(&mut self) {
        if let Some(control) = &mut self.0 {
            control.cleanup_credit = CLEANUP_CREDIT_MAX.min(control.cleanup_credit + CLEANUP_PER_WRITE);
        }
    }

    pub fn has_cleanup_credit(&self) -> bool {
        self.0.as_ref().is_some_and(|control| control.cleanup_credit > 0)
    }

    /// Returns how many of the `records` the credit does not cover.
    pub fn spend_cleanup_credit(&mut self, records: usize) -> usize {
        let Some(control) = &mut self.0 else {
            return records;
        };
        let paid = records.min(control.cleanup_credit);
        control.cleanup_credit -= paid;
        records - paid
    }

    /// Charges for work that bypassed admission. Other background work waits until the bucket has refilled.
    pub fn charge(&mut self, now: Instant, cost: u32) {
        if let Some(control) = &mut self.0 {
            control.advance(now);
            control.bucket.charge(control.rate, cost);
            control.work += u64::from(cost);
        }
    }

    /// Returns whether throttling has started or stopped since the last call.
    pub fn take_throttle_change(&mut self) -> Option<ThrottleChange> {
        let control = self.0.as_mut()?;
        let is_throttled = control.rate < control.limits.ceiling;
        let was_throttled = core::mem::replace(&mut control.was_throttled, is_throttled);

        match (was_throttled, is_throttled) {
            (false, true) => Some(ThrottleChange::Throttled {
                rate: control.rate,
                p99: control.summary.p99,
            }),
            (true, false) => Some(ThrottleChange::Recovered),
            _ => None,
        }
    }

    pub fn status(&self) -> Option<BackgroundStatus> {
        let Control { rate, summary, .. } = self.0.as_ref()?;
        Some(BackgroundStatus {
            rate: *rate,
            p99: summary.p99,
            accesses: summary.count,
        })
    }
}

impl Control {
    fn new(limits: Limits, window: Duration) -> Self {
        Self {
            limits,
            interval: (window / DECISIONS_PER_WINDOW).max(Duration::from_millis(1)),
            latencies: Latencies::new(window),
            summary: LatencySummary::default(),
            rate: limits.ceiling,
            bucket: TokenBucket::full(limits.ceiling),
            next_decision: Instant::default(),
            was_throttled: false,
            pause_factor: 0,
            requests: 0,
            work: 0,
            peak_rate: 0,
            decided_requests: 0,
            recent_requests: 0,
            cleanup_credit: 0,
        }
    }

    /// Catches up on overdue decisions, each as of the time it was due, with the same result as a timer would
    /// give.
    fn advance(&mut self, now: Instant) {
        // After this much idle time, the window is empty and the rate is back at its ceiling.
        let idle = || self.interval * (DECISIONS_PER_WINDOW + STEPS + 1);
        if now > self.next_decision && now.since(self.next_decision) > idle() {
            self.latencies.clear();
            self.summary = LatencySummary::default();
            self.rate = self.limits.ceiling;
            self.next_decision = now + self.interval;
        }

        while self.next_decision <= now {
            let at = self.next_decision;
            self.bucket.refill(at, self.rate);
            self.decide(at);
            self.next_decision = at + self.interval;
        }
        self.bucket.refill(now, self.rate);
    }

    fn is_unlimited(&self) -> bool {
        self.limits.ceiling >= UNLIMITED_RATE
    }

    fn next_rate_without_ceiling(&mut self) -> u32 {
        let reached = u128::from(self.work) * 1_000 / self.interval.as_millis();
        self.peak_rate = self.peak_rate.max(reached.min(UNLIMITED_RATE.into()) as u32);
        self.recent_requests = self.requests - self.decided_requests;
        self.decided_requests = self.requests;
        let is_idle = self.recent_requests == 0;

        let ceiling = self.peak_rate.max(self.limits.floor);
        let next = next_rate(
            self.rate.min(ceiling),
            self.summary,
            Limits {
                ceiling,
                ..self.limits
            },
        );
        if next == ceiling || (is_idle && !self.summary.is_too_slow(self.limits.target)) {
            self.limits.ceiling
        } else {
            next
        }
    }

    fn decide(&mut self, at: Instant) {
        self.latencies.remove_expired(at);
        self.summary = LatencySummary {
            p99: self.latencies.quantile(99, 100),
            count: self.latencies.count(),
        };

        let next = if self.is_unlimited() {
            self.next_rate_without_ceiling()
        } else {
            next_rate(self.rate, self.summary, self.limits)
        };
        // Lower the rate only if background work could be the cause of the latency. If there was no more of
        // it than the lowest rate allows, no rate would have slowed it down.
        let work = core::mem::take(&mut self.work);
        let has_work = work > self.interval.saturating_mul(self.limits.floor).as_secs();
        self.rate = if has_work { next } else { next.max(self.rate) };

        // Latencies that were measured at the old rate must not count against the new one.
        if self.summary.is_too_slow(self.limits.target) {
            self.latencies.clear();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;
    const LIMITS: Limits = Limits {
        target: Duration::from_millis(50),
        floor: 100,
        ceiling: 10_000,
    };

    #[test]
    fn new_limits_apply_at_once() {
        let limits = BackgroundLimits {
            latency_target: Some(LIMITS.target),
            window: Duration::from_secs(60),
            rate_min: 10,
            rate_max: 10_000,
            pause_factor: 3,
        };
        let mut background = Background(None);
        let mut last = None;
        let mut records_of_step = |limits| {
            background.set_limits(limits);
            let admission = background.admit_step(Instant(MS), 1_000, Duration::ZERO, &mut last);
            background.note_request();
            admission.records
        };

        // A step is a fiftieth of a second's work.
        assert_eq!(records_of_step(limits), 200);
        assert_eq!(
            records_of_step(BackgroundLimits {
                rate_max: 500,
                ..limits
            }),
            10
        );
        assert_eq!(
            records_of_step(BackgroundLimits {
                latency_target: None,
                ..limits
            }),
            1_000
        );
        assert_eq!(records_of_step(limits), 200);
    }

    #[test]
    fn a_gap_between_the_requests_of_a_busy_node_allows_no_large_step() {
        for (requests, scale) in [(QUIET_REQUESTS_MAX, IDLE_SCALE), (QUIET_REQUESTS_MAX + 1, 1)] {
            let limits = Limits {
                ceiling: UNLIMITED_RATE,
                ..LIMITS
            };
            let mut background = Background(Some(Control::new(limits, Duration::from_secs(60))));
            for _ in 0..requests {
                background.note_request();
            }

            let last = LastStep {
                requests,
                began: Instant(0),
            };
            assert_eq!(background.step_scale(Instant(MS), Some(last)), scale);
        }
    }

    #[test]
    fn without_a_ceiling_the_limit_follows_the_speed_of_the_machine_until_the_clients_are_gone() {
        for speed in [2_000, 200_000] {
            let limits = Limits {
                ceiling: UNLIMITED_RATE,
                ..LIMITS
            };
            let mut background = Background(Some(Control::new(limits, Duration::from_secs(60))));
            for step in 0..100 {
                let now = Instant(step * 10 * MS);
                assert_eq!(
                    background.admit(now, 1, speed / 100),
                    Admission {
                        records: speed / 100,
                        at: now
                    }
                );
                background.note_request();
                background.observe(now, 2 * LIMITS.target);
            }

            for (second, rate) in [(1, speed / 2), (2, UNLIMITED_RATE)] {
                background.charge(Instant(second * 1_000 * MS), 0);
                assert_eq!(background.status().unwrap().rate, rate);
            }
        }
    }

    fn background() -> Background {
        Background(Some(Control::new(LIMITS, Duration::from_secs(60))))
    }

    fn rate(background: &Background) -> u32 {
        background.status().unwrap().rate
    }

    /// Records 100 accesses per second that take `ms` each, for `seconds` starting at `from`, beside some
    /// background work. Returns the end time.
    fn run_foreground(background: &mut Background, from: u64, seconds: u64, ms: u64) -> u64 {
        for at in (0..seconds * 100).map(|i| from + i * 10 * MS) {
            background.observe(Instant(at), Duration::from_millis(ms));
            background.charge(Instant(at), 2);
        }
        from + seconds * 1_000 * MS
    }

    #[test]
    fn slow_accesses_lower_the_rate_to_the_floor_and_fast_ones_raise_it_again() {
        let mut background = background();
        let at = run_foreground(&mut background, 0, 3, 10);
        assert_eq!(
            (rate(&background), background.take_throttle_change()),
            (10_000, None)
        );
        let at = run_foreground(&mut background, at, 2, 200);
        assert!(rate(&background) < 10_000);
        assert!(matches!(
            background.take_throttle_change(),
            Some(ThrottleChange::Throttled { .. })
        ));
        let at = run_foreground(&mut background, at, 20, 200);
        assert_eq!(rate(&background), 100);
        let at = run_foreground(&mut background, at, 10, 10);
        assert!(
            (1_000..3_000).contains(&rate(&background)),
            "{}",
            rate(&background)
        );
        assert_eq!(background.take_throttle_change(), None);
        run_foreground(&mut background, at, 60, 10);
        assert_eq!(
            (rate(&background), background.take_throttle_change()),
            (10_000, Some(ThrottleChange::Recovered))
        );
    }

    #[test]
    fn background_work_continues_at_the_rate_of_the_floor() {
        let mut background = background();
        let end = run_foreground(&mut background, 0, 30, 200);
        let mut now = end;
        let mut done = 0;
        while now < end + 10_000 * MS {
            background.observe(Instant(now), Duration::from_millis(200));
            let Admission { records, at } = background.admit(Instant(now), 1, 64);
            done += records;
            now = at.0;
        }
        // If a decision finds no accesses in the window, the rate may rise by one step.
        assert!((900..2_500).contains(&done), "{done}");
    }

    #[test]
    fn the_rate_returns_to_the_ceiling_without_foreground_accesses() {
        let mut background = background();
        let end = run_foreground(&mut background, 0, 30, 200);
        assert_eq!(rate(&background), 100);
        let now = Instant(end + 121_000 * MS);
        assert_eq!(background.admit(now, 1, 1), Admission { records: 1, at: now });
        assert_eq!(rate(&background), 10_000);
    }

    #[test]
    fn late_decisions_have_the_same_result_as_timely_ones() {
        let mut late = background();
        let mut timely = background();
        for background in [&mut late, &mut timely] {
            run_foreground(background, 0, 10, 200);
        }
        for second in 10..70 {
            timely.charge(Instant(second * 1_000 * MS), 0);
        }
        late.charge(Instant(69_000 * MS), 0);
        assert_eq!(late.status(), timely.status());
    }

    #[test]
    fn steps_pause_only_while_requests_arrive() {
        let mut background = background();
        background.0.as_mut().unwrap().pause_factor = 3;
        let mut last = None;
        let mut next_step_ms = |now_ms: u64, requests: u32| {
            (0..requests).for_each(|_| background.note_request());
            background
                .admit_step(Instant(now_ms * MS), 64, Duration::ZERO, &mut last)
                .at
                .0
                / MS
        };
        assert_eq!(next_step_ms(10, 100), 10, "the first step does not wait");
        assert_eq!(next_step_ms(12, 100), 18);
        assert_eq!(next_step_ms(19, 100), 22, "the pause does not count as work");
        assert_eq!(next_step_ms(30, 0), 30);
        assert_eq!(
            next_step_ms(660, 100),
            670,
            "64 records take 640 ms at the lowest rate"
        );
        assert_eq!(next_step_ms(680, 2), 681, "two requests need no long pause");
    }

    #[test]
    fn slow_accesses_do_not_lower_the_rate_without_background_work() {
        let mut background = background();
        for at in 0..1_000 {
            background.observe(Instant(at * 10 * MS), Duration::from_millis(200));
        }
        assert_eq!(rate(&background), 10_000);
    }

    #[test]
    fn steps_with_a_distant_peer_are_large_enough_for_the_lowest_rate() {
        let mut background = background();
        let end = run_foreground(&mut background, 0, 30, 200);
        assert_eq!(
            background
                .admit_step(Instant(end), 64, Duration::from_millis(70), &mut None)
                .records,
            14
        );
    }

    #[test]
    fn without_a_target_all_work_is_admitted() {
        let mut background = Background(None);
        background.charge(Instant(1), u32::MAX);
        assert_eq!(
            background.admit(Instant(1), 1, 64),
            Admission {
                records: 64,
                at: Instant(1)
            }
        );
    }
}
