//! A random nemesis: how often it injects each kind of fault.

use super::{pick, tenths};
use crate::scenario::Span;
use crate::scenario::file::ScenarioFile;
use crate::scenario::nemesis::NemesisSpec;
use crate::streams::Stream;

/// A nemesis weight, and the values from which it is picked uniformly.
pub(super) struct Weight(fn(&mut NemesisSpec) -> &mut u32, &'static [u32]);

// Faults that stop processes.
pub(super) const KILL: Weight = Weight(|nemesis| &mut nemesis.kill, &[0, 0, 1, 3]);
pub(super) const RESTART: Weight = Weight(|nemesis| &mut nemesis.restart, &[0, 1, 3]);
pub(super) const PAUSE: Weight = Weight(|nemesis| &mut nemesis.pause, &[0, 0, 1, 2]);
pub(super) const SUSPEND: Weight = Weight(|nemesis| &mut nemesis.suspend, &[0, 0, 1, 2]);
pub(super) const CRASH_LOOP: Weight = Weight(|nemesis| &mut nemesis.crash_loop, &[0, 0, 1]);
pub(super) const ROLLING_RESTART: Weight = Weight(|nemesis| &mut nemesis.rolling_restart, &[0, 0, 0, 1]);
pub(super) const POWER_CUT: Weight = Weight(|nemesis| &mut nemesis.power_cut, &[0, 0, 0, 1, 2]);

// Faults that disturb links.
pub(super) const FLAPPING: Weight = Weight(|nemesis| &mut nemesis.flapping, &[0, 0, 1]);
pub(super) const LATE_LINK: Weight = Weight(|nemesis| &mut nemesis.late_link, &[0, 1, 3]);

// Faults that make disks fail.
pub(super) const READ_ERRORS: Weight = Weight(|nemesis| &mut nemesis.read_errors, &[0, 0, 1, 2]);
pub(super) const WRITE_ERRORS: Weight = Weight(|nemesis| &mut nemesis.write_errors, &[0, 0, 1, 2]);
pub(super) const SYNC_ERRORS: Weight = Weight(|nemesis| &mut nemesis.sync_errors, &[0, 0, 1, 2]);
pub(super) const LYING_SYNC: Weight = Weight(|nemesis| &mut nemesis.lying_sync, &[0, 0, 1, 2]);
pub(super) const DISK_FULL: Weight = Weight(|nemesis| &mut nemesis.disk_full, &[0, 0, 1]);
pub(super) const DISK_STALL: Weight = Weight(|nemesis| &mut nemesis.disk_stall, &[0, 0, 1, 3]);
pub(super) const CORRUPT_RECORD: Weight = Weight(|nemesis| &mut nemesis.corrupt_record, &[0, 0, 1, 2]);
pub(super) const DAMAGE_DISK: Weight = Weight(|nemesis| &mut nemesis.damage_disk, &[0, 0, 1, 3]);

// Faults that bring back stale copies of disks.
pub(super) const RESTORE_DISK: Weight = Weight(|nemesis| &mut nemesis.restore_disk, &[0, 0, 1, 2]);
pub(super) const START_COPY: Weight = Weight(|nemesis| &mut nemesis.start_copy, &[0, 0, 1, 3]);
pub(super) const COPY_BESIDE: Weight = Weight(|nemesis| &mut nemesis.copy_beside, &[0, 0, 1, 2]);
pub(super) const RESTORE_CLUSTER: Weight = Weight(|nemesis| &mut nemesis.restore_cluster, &[0, 0, 0, 0, 1]);

// Faults that act on the protocol.
pub(super) const SET_PROPS: Weight = Weight(|nemesis| &mut nemesis.set_props, &[0, 0, 1, 2]);
pub(super) const AFTER: Weight = Weight(|nemesis| &mut nemesis.after, &[0, 0, 3, 12]);

/// The weights that are picked from a separate stream. Append new ones, so that they change no other random
/// choice.
pub(super) const FURTHER_WEIGHTS: &[Weight] = &[];

/// Returns the scenario's nemesis, after adding one without any weights if there is none.
pub(super) fn ensure_nemesis(scenario: &mut ScenarioFile) -> &mut NemesisSpec {
    let pace = Span::from_ms(300);
    scenario.nemesis.get_or_insert(NemesisSpec {
        every: pace,
        lasts: pace,
        ..NemesisSpec::default()
    })
}

pub(super) fn draw_weights(stream: &mut Stream, scenario: &mut ScenarioFile, weights: &[Weight]) {
    let nemesis = ensure_nemesis(scenario);
    for Weight(field, values) in weights {
        *field(nemesis) = pick(stream, values);
    }
}

/// Generates the pace of the nemesis, and the weights that share one distribution.
pub(super) fn draw(stream: &mut Stream) -> NemesisSpec {
    let mut weight = || {
        if stream.below(2) == 0 {
            0
        } else {
            1 + stream.below(3) as u32
        }
    };
    NemesisSpec {
        crash: 1 + weight(),
        partition: weight(),
        one_way: weight(),
        wipe_disk: weight(),
        wipe_key: weight(),
        partial_partition: weight(),
        drop_acks: weight(),
        slow_node: weight(),
        clock_jump: weight(),
        join: weight(),
        leave: weight(),
        replace: weight(),
        every: Span::from_ms(stream.between(200, 1_400)),
        lasts: Span::from_ms(stream.between(100, 2_200)),
        ..NemesisSpec::default()
    }
}

/// Sometimes enables rollbacks. A rollback needs a copy, so the two kinds of fault are enabled together.
pub(super) fn draw_rollbacks(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let nemesis = ensure_nemesis(scenario);
    nemesis.copy_stopped = pick(stream, &[0, 0, 0, 0, 2]);
    nemesis.roll_back = 2 * nemesis.copy_stopped;
}

pub(super) fn draw_follow_ups(stream: &mut Stream, scenario: &mut ScenarioFile) {
    ensure_nemesis(scenario).follow_up = tenths(pick(stream, &[0, 0, 3, 7]));
}

pub(super) fn draw_losses_after_healing(stream: &mut Stream, scenario: &mut ScenarioFile) {
    ensure_nemesis(scenario).losses_after_healing = stream.below(2) == 0;
}
