//! Short descriptions of faults.

use crate::scenario::faults::Fault;
use crate::util::words::{counted, join};

/// Returns a short clause, such as `n2 crashes`.
pub fn fault_name(fault: &Fault) -> String {
    let node = names(&fault.nodes());
    match fault {
        Fault::Crash { .. } => format!("{node} crashes"),
        Fault::Kill { .. } => format!("{node} is killed"),
        Fault::Restart { .. } => format!("{node} restarts"),
        Fault::RestoreDisk { .. } | Fault::StartCopy { .. } => format!("{node} gets a stale disk"),
        Fault::CopyBeside { .. } => format!("a copy of {node} runs"),
        Fault::WipeDisk { .. } => format!("{node} loses its disk"),
        Fault::WipeKey { carts, .. } => format!("{node} loses {}", counted(carts.len(), "record")),
        Fault::CorruptRecord { .. } => format!("records on {node} are corrupted"),
        Fault::Partition { side, .. } if side.len() > 2 => {
            format!("the network splits {} from the rest", names(side))
        }
        Fault::Partition { side, .. } => format!("{} cut off", names_with_verb(side)),
        Fault::Flapping { side, .. } => format!("{} cut off repeatedly", names_with_verb(side)),
        Fault::OneWay { from, to, .. } => format!("{} cannot reach {}", names(from), names(to)),
        Fault::PartialPartition { pairs, .. } => {
            let links = join(pairs.iter().map(|[one, other]| format!("n{one}-n{other}")), ", ");
            format!("{links} is cut")
        }
        Fault::DropAcks { from, to, .. } => format!("replies from {} to {} are lost", names(from), names(to)),
        Fault::SlowNode { .. } => format!("the links of {node} are slow"),
        Fault::LateLink { from, to, .. } => {
            format!("messages from {} to {} are late", names(from), names(to))
        }
        Fault::NarrowLink { from, to, .. } => {
            format!("the links from {} to {} are narrow", names(from), names(to))
        }
        Fault::Pause { .. } => format!("{node} pauses"),
        Fault::Suspend { .. } => format!("{node} is suspended"),
        Fault::CrashLoop { .. } => format!("{node} crashes repeatedly"),
        Fault::RollingRestart { .. } => "all nodes restart in turn".into(),
        Fault::LyingSync { .. } => format!("the disk of {node} skips syncs"),
        Fault::DamageDisk { .. } => format!("the disk of {node} is damaged"),
        Fault::SyncErrors { .. } => format!("{node} cannot sync its disk"),
        Fault::ReadErrors { .. } => format!("{node} cannot read from its disk"),
        Fault::WriteErrors { .. } => format!("{node} cannot write to its disk"),
        Fault::DiskFull { .. } => format!("the disk of {node} is full"),
        Fault::DiskStall { .. } => format!("the disk of {node} hangs"),
        Fault::ClockJump { by_ms, .. } => {
            let by = rounded_duration(by_ms.unsigned_abs());
            let direction = if *by_ms < 0 { "back" } else { "ahead" };
            format!("{node}'s clock jumps {by} {direction}")
        }
        Fault::Join { .. } => format!("{node} joins"),
        Fault::Leave { .. } => format!("{node} leaves"),
        Fault::Replace { node, with, .. } => format!("n{with} replaces n{node}"),
        Fault::Remove { .. } => format!("{node} is removed permanently"),
        Fault::Reshare { .. } => format!("{node} gets a different share"),
        Fault::SetProps { bucket, .. }
        | Fault::SetQuorums { bucket, .. }
        | Fault::ResetProps { bucket, .. } => format!("{node} changes the properties of bucket {bucket}"),
        Fault::SetType { .. } => format!("{node} changes a bucket type"),
        Fault::RaiseN { n, .. } => format!("N is raised to {n}"),
        Fault::Cancel { .. } => "a change is cancelled".into(),
        Fault::PowerCut { .. } => "all nodes crash".into(),
        Fault::RestoreCluster { .. } => "the cluster is restored".into(),
        Fault::CopyStopped { nodes, .. } => format!("the disk of {} is copied", names_or_all(nodes)),
        Fault::RollBack { nodes, .. } => format!("the disk of {} is rolled back", names_or_all(nodes)),
        Fault::After { then, .. } => format!("after an event, {}", join(then.iter().map(fault_name), ", ")),
    }
}

/// Lists nodes, as in `n1, n2 and n3`.
fn names(nodes: &[u32]) -> String {
    match nodes {
        [] => String::new(),
        [only] => format!("n{only}"),
        [others @ .., last] => format!("n{} and n{last}", join(others, ", n")),
    }
}

/// Like [`names`], for faults in which an empty list means all nodes.
fn names_or_all(nodes: &[u32]) -> String {
    if nodes.is_empty() {
        "every node".into()
    } else {
        names(nodes)
    }
}

/// Returns `n1 is` or `n1 and n2 are`.
fn names_with_verb(nodes: &[u32]) -> String {
    let verb = if nodes.len() == 1 { "is" } else { "are" };
    format!("{} {verb}", names(nodes))
}

fn rounded_duration(ms: u64) -> String {
    match ms {
        ..2_000 => format!("{ms} ms"),
        2_000..200_000 => format!("{} s", (ms + 500) / 1_000),
        _ => format!("{} min", (ms + 30_000) / 60_000),
    }
}

impl Fault {
    /// Returns [`FaultTrace::cuts`](super::recording::FaultTrace::cuts).
    pub(crate) fn cuts(&self) -> Vec<[Vec<u32>; 2]> {
        match self {
            Self::Partition { side, .. } => vec![[side.clone(), Vec::new()]],
            Self::OneWay { from, to, .. } => vec![[from.clone(), to.clone()]],
            Self::PartialPartition { pairs, .. } => {
                pairs.iter().map(|pair| pair.map(|node| vec![node])).collect()
            }
            _ => Vec::new(),
        }
    }
}
