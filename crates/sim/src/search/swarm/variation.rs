//! Re-randomizing some settings of an existing scenario. Every value of these settings is valid in any
//! scenario.

use super::cluster::{draw_digest_replies, settle};
use super::small_limits::{self, is_light};
use super::{coincidences, faults, pick, reaping, tenths, workload};
use crate::scenario::Span;
use crate::scenario::file::ScenarioFile;
use crate::streams::Stream;

/// Changes one or two aspects of the settings, the workload or the nemesis.
pub(crate) fn vary(stream: &mut Stream, scenario: &mut ScenarioFile) {
    if !is_light(scenario) {
        return;
    }

    let mut varied = scenario.clone();
    for _ in 0..=stream.below(2) {
        vary_subject(stream, &mut varied);
    }

    varied.settle = varied.settle.max(settle(&varied.cluster));
    if varied.check().is_ok() {
        *scenario = varied;
    }
}

fn vary_subject(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let has_random_faults = scenario.nemesis.is_some_and(|nemesis| nemesis.has_weights());
    match stream.below(9) {
        0 => small_limits::draw_limits(stream, scenario),
        1 => draw_digest_replies(stream, scenario),
        2 => scenario.cluster.suspect_after = stream.between(1, 4) as u32,
        3 => workload::draw_conditions(stream, scenario),
        4 => {
            scenario.workload.retries = stream.between(1, 3) as u32;
            scenario.workload.strict = tenths(pick(stream, &[0, 0, 3]));
            scenario.workload.primary = tenths(pick(stream, &[0, 0, 3]));
        }
        5 if has_random_faults => reaping::draw_limits(stream, scenario),
        6 if has_random_faults => faults::draw_follow_ups(stream, scenario),
        7 if has_random_faults => {
            let nemesis = scenario.nemesis.get_or_insert_default();
            let every_ms = nemesis.every.ns() / 1_000_000;
            nemesis.every = Span::from_ms(pick(stream, &[every_ms / 2, 2 * every_ms]).clamp(200, 5_000));
        }
        _ => coincidences::draw(stream, scenario),
    }
}
