//! Draws the faults of single visits: pauses, crashes, and lost requests and responses.
//!
//! An outage seldom begins between two given requests of a visit, and then fails all the later ones too. These
//! faults aim at one request.

use std::collections::{BTreeMap, BTreeSet};

use cartwheel_sim::scenario::{AppVisit, Span};
use cartwheel_sim::streams::Draws;

use super::shape::Shape;
use super::{SECOND, pick};

/// The size that is assumed for a kind of visit that has not been measured.
const USUAL: Size = Size {
    requests: 4,
    writes: 2,
};
const LAST_VISITS_MAX: usize = 5;

/// The number of requests that one visit has sent, and of the writes among them.
#[derive(Clone, Copy, Debug)]
pub struct Size {
    pub requests: u64,
    pub writes: u64,
}

/// Samples of the size of each kind of visit.
pub type Sizes = BTreeMap<String, Vec<Size>>;

pub struct VisitFaults<'a> {
    pub draws: Draws,
    pub sizes: Option<&'a Sizes>,
}

impl<'a> VisitFaults<'a> {
    /// Gives some of `visits` a fault.
    pub fn draw(&mut self, shape: Shape, visits: &mut [AppVisit]) {
        self.draw_pauses(visits);

        let percent = match shape {
            Shape::OnlyOutages => return,
            Shape::Long { .. } => 2,
            Shape::Recovers => 10,
            Shape::EndsInOutage => pick(&mut self.draws, &[0, 15]),
            Shape::Short => pick(&mut self.draws, &[10, 40]),
        };

        // The first visit of each kind is spared, because a check may expect some data.
        let mut names = BTreeSet::new();
        for visit in visits {
            if !names.insert(visit.name.clone()) && self.draws.below(100) < percent {
                // The measured visits may have missed a longer path through the code.
                let extra = u64::from(self.draws.below(5) == 0);
                let Size { requests, writes } = pick(&mut self.draws, Self::samples(self.sizes, &visit.name));
                self.aim(
                    visit,
                    Size {
                        requests: requests + 2 * extra,
                        writes: writes + extra,
                    },
                );
            }
        }
    }

    /// Ends a run with one visit of each kind that writes, each with a fault, so that no healthy visit overwrites
    /// what they leave behind. They begin at `start`, in microseconds. Returns when they should have ended.
    pub fn append_last_visits(&mut self, names: &[String], start: u64, visits: &mut Vec<AppVisit>) -> u64 {
        let mut writers = Vec::new();
        for name in names {
            let samples = Self::samples(self.sizes, name).iter().copied();
            let writing = Vec::from_iter(samples.filter(|size| size.writes > 0));
            if !writing.is_empty() {
                writers.push((name, pick(&mut self.draws, &writing)));
            }
        }

        let mut at = start;
        for _ in 0..writers.len().min(LAST_VISITS_MAX) {
            let (name, size) = writers.swap_remove(self.draws.index(writers.len()));
            let mut visit = AppVisit {
                at: Span::from_us(at),
                client: visits[self.draws.index(visits.len())].client,
                name: name.clone(),
                id: visits.len() as u64 + 1,
                seed: self.draws.bits() as u32,
                ..AppVisit::default()
            };
            self.aim(&mut visit, size);
            visits.push(visit);
            at += SECOND;
        }
        at
    }

    fn samples(sizes: Option<&'a Sizes>, name: &str) -> &'a [Size] {
        let samples = sizes.and_then(|sizes| sizes.get(name));
        samples
            .filter(|samples| !samples.is_empty())
            .map_or(&[USUAL], Vec::as_slice)
    }

    /// Picks one of the ways in which a visit of this size can be hit, each with the same probability.
    fn aim(&mut self, visit: &mut AppVisit, Size { requests, writes }: Size) {
        let gaps_between_writes = writes.saturating_sub(1);
        let way = self.draws.between(1, requests + writes + gaps_between_writes);
        if way <= requests {
            visit.lose_request = Some(way as u32);
        } else if way <= requests + writes {
            visit.lose_response = Some((way - requests) as u32);
        } else {
            visit.crash_after_writes = Some((way - requests - writes) as u32);
        }
    }

    /// For one seed in three, makes a few clients stop in the middle of a visit, as for a garbage collection.
    fn draw_pauses(&mut self, visits: &mut [AppVisit]) {
        let draws = &mut self.draws;
        for _ in 0..pick(draws, &[0, 0, 0, 0, 1, 3]) {
            let visit = &mut visits[draws.index(visits.len())];
            visit.pause = Some(Span::from_ms(pick(draws, &[2_000, 15_000, 40_000])));
            visit.pause_after = Some(pick(draws, &[1, 1, 2, 3, 4]));
        }
    }
}
