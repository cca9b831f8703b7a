//! Draws the faults of single visits: pauses, crashes, and lost requests and responses.
//!
//! An outage seldom begins between two given requests of a visit, and then fails all the later ones too. These
//! faults aim at one request.

use std::collections::BTreeSet;

use cartwheel_sim::scenario::{AppVisit, Span};
use cartwheel_sim::streams::Draws;

use super::pick;
use super::shape::Shape;

/// Which write or request a fault hits. Most visits have only a few.
const WRITES: [u32; 12] = [1, 1, 1, 1, 1, 2, 2, 2, 3, 3, 4, 5];
const REQUESTS: [u32; 14] = [1, 1, 2, 2, 2, 3, 3, 3, 4, 4, 5, 6, 7, 8];

#[derive(Clone, Copy)]
enum Kind {
    Crash,
    LostRequest,
    LostResponse,
}

pub fn draw(draws: &mut Draws, shape: Shape, visits: &mut [AppVisit]) {
    draw_pauses(draws, visits);

    let percent = match shape {
        Shape::OnlyOutages => return,
        Shape::Long { .. } => 3,
        Shape::Recovers => 15,
        Shape::EndsInOutage => pick(draws, &[0, 15, 30]),
        Shape::Short => pick(draws, &[30, 60]),
    };
    let kinds: &[Kind] = pick(
        draws,
        &[
            &[Kind::Crash][..],
            &[Kind::LostRequest, Kind::LostResponse],
            &[Kind::Crash, Kind::LostRequest, Kind::LostResponse],
        ],
    );

    // The first visit of each kind is spared, because a check may expect some data.
    let mut names = BTreeSet::new();
    for visit in visits {
        if names.insert(visit.name.clone()) || draws.below(100) >= percent {
            continue;
        }
        match pick(draws, kinds) {
            Kind::Crash => visit.crash_after_writes = Some(pick(draws, &WRITES)),
            Kind::LostRequest => visit.lose_request = Some(pick(draws, &REQUESTS)),
            Kind::LostResponse => visit.lose_response = Some(pick(draws, &WRITES)),
        }
    }
}

/// For one seed in three, makes a few clients stop in the middle of a visit, as for a garbage collection.
fn draw_pauses(draws: &mut Draws, visits: &mut [AppVisit]) {
    for _ in 0..pick(draws, &[0, 0, 0, 0, 1, 3]) {
        let visit = &mut visits[draws.index(visits.len())];
        visit.pause = Some(Span::from_ms(pick(draws, &[2_000, 15_000, 40_000])));
        visit.pause_after = Some(pick(draws, &[1, 1, 2, 3, 4]));
    }
}
