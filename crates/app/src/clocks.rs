//! Randomly generated offsets for the clients' wall clocks.

use cartwheel_sim::ScenarioFile;
use cartwheel_sim::streams::Draws;
use serde::Serialize;

const JUMPS_MAX: usize = 1_000;

/// One client's wall clock. Each entry is a simulated time and the clock's offset from then on, both in
/// nanoseconds.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Clock(Vec<(u64, i64)>);

impl Clock {
    pub fn draw(scenario: &ScenarioFile, seed: u64, client: usize) -> Self {
        let keys = &scenario.clock;
        let Some(max_ns) = keys.client_offset_max.map(|max| max.ns()) else {
            return Self::default();
        };

        let mut draws = Draws::from(Draws::from(seed).bits().wrapping_add(client as u64));
        let mut errors = Vec::new();
        let mut at_ns = 0;
        while at_ns <= scenario.duration.ns() && errors.len() <= JUMPS_MAX {
            let error_ns = draws.between(0, 2 * max_ns).cast_signed() - max_ns.cast_signed();
            errors.push((at_ns, error_ns));

            let Some(every) = keys.client_jump_every else {
                break;
            };
            at_ns = at_ns.saturating_add(draws.between(1, every.ns().saturating_mul(2)));
        }
        Self(errors)
    }

    /// Returns how far ahead the clock is at `now_ns`.
    pub fn error_ns(&self, now_ns: u64) -> i64 {
        let count = self.0.partition_point(|(at_ns, _)| *at_ns <= now_ns);
        self.0[..count].last().map_or(0, |(_, error_ns)| *error_ns)
    }

    /// Returns the times in the given interval at which the clock jumps.
    pub fn jumps(&self, after_ns: u64, until_ns: u64) -> impl Iterator<Item = u64> {
        self.0
            .iter()
            .map(|(at_ns, _)| *at_ns)
            .filter(move |at_ns| after_ns < *at_ns && *at_ns <= until_ns)
    }
}

/// Formats an offset, for example as `1.250 s ahead`.
pub fn error_in_words(error_ns: i64) -> String {
    let seconds = error_ns.unsigned_abs() as f64 / 1e9;
    let direction = if error_ns < 0 { "behind" } else { "ahead" };
    format!("{seconds:.3} s {direction}")
}
