//! A cluster with some history, in which several rare events happen at the same time.

use cartwheel_core::Quorum;

use super::faults::ensure_nemesis;
use super::pick;
use super::service::draw_plain_cluster;
use super::shapes::{keep_harmless_faults, speed_up};
use crate::scenario::faults::{DiskDamage, Fault, FaultKind};
use crate::scenario::file::ScenarioFile;
use crate::scenario::{QuorumSpec, Span};
use crate::streams::Stream;

/// The time of the changes that make up the cluster's history.
const EARLY: Span = Span::from_ms(300);

/// A node that has left rejoins under the same name. Meanwhile N is raised, an operator may cancel that, and
/// W - 1 nodes lose data.
pub(super) fn draw(stream: &mut Stream, scenario: &mut ScenarioFile) {
    if stream.below(80) != 0 || scenario.workload.keys > 150 || scenario.disk.device.is_some() {
        return;
    }

    // `draw_plain_cluster` clears these two, but they should take part.
    let listing = scenario.listing;
    let expiry = scenario.expiry.take();
    draw_plain_cluster(stream, scenario, Span::from_ms(1_000));
    scenario.listing = listing;
    scenario.expiry = expiry;

    let cluster = &mut scenario.cluster;
    speed_up(cluster);
    cluster.nodes = 6;
    cluster.spares = 1;
    cluster.n = 4;
    cluster.w = QuorumSpec(Quorum::Count(4));
    cluster.anti_entropy_interval = Span::from_ms(100);
    cluster.reap_after = Span::from_ms(pick(stream, &[50, 1_500]));

    let lasts = Span::from_ms(stream.between(10, 400));
    let at = Span::from_ms(5_000);
    let mut faults = vec![
        Fault::on(EARLY, 6, FaultKind::Leave),
        Fault::on(at, 7, FaultKind::Join),
        Fault::once(at, FaultKind::RaiseN { n: 5 }),
    ];
    let mut cancels_at = None;
    if stream.below(2) == 0 {
        let at = Span::from_ms(stream.between(5_000, 5_600));
        faults.push(Fault::once(at, FaultKind::Cancel { dead: Vec::new() }));
        cancels_at = Some(at);
    }

    let at = Span::from_ms(stream.between(4_700, 5_800));
    faults.extend(draw_losses(stream, at, lasts));

    let kind = stream.below(3);
    let is_careful = stream.below(2) == 0;
    faults.push(match kind {
        // A careful operator runs `ok-to-stop` just as the ring change is being reverted.
        0 => Fault::new(
            if is_careful { cancels_at.unwrap_or(at) } else { at },
            lasts,
            5,
            FaultKind::Restart,
        ),
        1 => Fault::new(at, lasts, 5, FaultKind::WriteErrors { one_in: 2 }),
        _ => Fault::on(
            at,
            5,
            FaultKind::SetProps {
                bucket: 0,
                of_type: false,
                n_val: None,
                node_confirms: Some(1),
                allow_mult: None,
                last_write_wins: None,
            },
        ),
    });

    faults.sort_by_key(|fault| fault.at);
    scenario.fault = faults;
    scenario.duration = Span::from_ms(9_000);
    scenario.cluster.reuses_names = Some(true);
    scenario.cluster.careful_operators = Some(is_careful);
    keep_harmless_faults(scenario);
    ensure_nemesis(scenario).every = Span::from_ms(2_500);
}

/// Gives nodes 2 and 3 stale disks. Node 4 loses data too, or else a bucket has had only three homes from
/// early on.
fn draw_losses(stream: &mut Stream, at: Span, lasts: Span) -> Vec<Fault> {
    let mut faults = Vec::new();
    for node in [2, 3] {
        let back = Span::from_ms(stream.between(200, 4_500));
        faults.push(Fault::new(at, lasts, node, FaultKind::RestoreDisk { back }));
    }

    let node = 4;
    faults.push(match stream.below(3) {
        0 => Fault::new(at, lasts, node, FaultKind::WipeDisk),
        1 => Fault::new(
            at,
            lasts,
            node,
            FaultKind::DamageDisk {
                what: DiskDamage::Block,
            },
        ),
        _ => Fault::on(
            EARLY,
            node,
            FaultKind::SetProps {
                bucket: 0,
                of_type: false,
                n_val: Some(3),
                node_confirms: None,
                allow_mult: None,
                last_write_wins: None,
            },
        ),
    });
    faults
}
