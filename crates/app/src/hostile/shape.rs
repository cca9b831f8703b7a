//! Divides a campaign's budget among runs of different shapes.

/// The order of the shapes that are not long. Its length and [`LONG_EVERY`] are prime, so that each shard gets all
/// shapes.
const CYCLE: [Shape; 7] = [
    Shape::OnlyOutages,
    Shape::Short,
    Shape::EndsInOutage,
    Shape::Recovers,
    Shape::Short,
    Shape::EndsInOutage,
    Shape::Recovers,
];
const LONG_EVERY: u64 = 19;
/// The number of long runs among the default 100 seeds.
const TURNS: usize = 5;
/// Enough for 100 entries in each of three keys.
const LONG_VISITS: u32 = 450;

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Shape {
    /// Like `Recovers`, but no visit crashes or loses a request.
    OnlyOutages,
    /// Visits follow each outage, and meet what it has left behind.
    Recovers,
    /// No visit follows the last outage, so none can overwrite half-done work before the check.
    EndsInOutage,
    /// A few visits without an outage. The visits that this saves go to the long runs.
    Short,
    /// Many visits let the data grow before an outage. `turn` selects their [`favourites`].
    Long { visits: u32, turn: u64 },
}

impl Shape {
    pub fn ends_with_faulty_visits(self) -> bool {
        !matches!(self, Self::OnlyOutages | Self::EndsInOutage)
    }

    pub fn of(seed: u64, visits_per_run: Option<u32>) -> Self {
        match visits_per_run {
            Some(visits) => Self::Long { visits, turn: seed },
            None if seed % LONG_EVERY == LONG_EVERY - 1 => Self::Long {
                visits: LONG_VISITS,
                turn: seed / LONG_EVERY,
            },
            None => CYCLE[(seed % CYCLE.len() as u64) as usize],
        }
    }
}

/// Returns the indexes of the kinds of visits that dominate a long run. In an even mix, those that remove data
/// would keep it from growing. Each kind is a favourite once in [`TURNS`] turns, or more often.
pub fn favourites(kinds: usize, turn: u64) -> Vec<usize> {
    let groups = kinds.min(TURNS);
    Vec::from_iter(((turn % groups as u64) as usize..kinds).step_by(groups))
}
