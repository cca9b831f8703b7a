//! Runs with heavy disk damage in which each key keeps a readable copy.

use cartwheel_core::Quorum;

use super::pick;
use super::shapes::{keep_harmless_faults, resize, speed_up};
use crate::scenario::faults::{DiskDamage, Fault, FaultKind};
use crate::scenario::file::ScenarioFile;
use crate::scenario::nemesis::NemesisSpec;
use crate::scenario::{QuorumSpec, Span};
use crate::streams::Stream;

/// Damages a block on every node. One node is cut off for a while, so that many writes have only two copies
/// when the damage occurs.
pub(super) fn draw_blocks_everywhere(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let nodes = stream.between(3, 5) as u32;
    resize(scenario, nodes, pick(stream, &[8, 16]));
    let cluster = &mut scenario.cluster;
    speed_up(cluster);
    let two = QuorumSpec(Quorum::Count(2));
    cluster.n = 3;
    cluster.r = two;
    cluster.w = two;
    cluster.anti_entropy = true;
    cluster.spares = 0;

    let mut at_ms = stream.between(1_500, 3_000);
    let side = vec![stream.between(1, nodes.into()) as u32];
    scenario.fault = vec![Fault::lasting(
        Span::from_ms(at_ms),
        Span::from_ms(2_000),
        FaultKind::Partition { side },
    )];

    at_ms += 1_000;
    for turn in 0..nodes + stream.below(4) as u32 {
        let at = Span::from_ms(at_ms);
        let lasts = Span::from_ms(50);
        scenario.fault.push(Fault::new(
            at,
            lasts,
            turn % nodes + 1,
            FaultKind::DamageDisk {
                what: DiskDamage::Block,
            },
        ));
        at_ms += stream.between(60, 600);
    }

    scenario.duration = Span::from_ms(at_ms + 1_000);
    keep_harmless_faults(scenario);
}

/// For one seed in eight, replaces the other kinds of data loss with disk damage, because they would
/// otherwise use up the fault budget first.
pub(super) fn draw_journals(stream: &mut Stream, scenario: &mut ScenarioFile) {
    let Some(nemesis) = &mut scenario.nemesis else {
        return;
    };

    let may_lose_data = nemesis.wipe_disk + nemesis.damage_disk > 0;
    if may_lose_data && stream.below(8) == 0 {
        let all: u32 = nemesis.weights().iter().map(|(.., weight)| weight).sum();
        *nemesis = NemesisSpec {
            damage_disk: all / 2 + 1,
            losses_after_healing: true,
            wipe_disk: 0,
            wipe_key: 0,
            corrupt_record: 0,
            lying_sync: 0,
            restore_disk: 0,
            start_copy: 0,
            copy_beside: 0,
            replace: 0,
            ..*nemesis
        };
    }
}
