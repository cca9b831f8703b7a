//! Short descriptions of faults.

use crate::scenario::faults::Fault;
use crate::util::words::{counted, join};

/// Returns a short clause, such as `n2 crashes`.
pub fn fault_name(fault: &Fault) -> String {
    let names = |nodes: &[u32]| match nodes {
        [] => String::new(),
        [only] => format!("n{only}"),
        [others @ .., last] => format!("n{} and n{last}", join(others, ", n")),
    };
    let some = |nodes: &[u32]| {
        if nodes.is_empty() {
            "every node".into()
        } else {
            names(nodes)
        }
    };
    let are = |nodes: &[u32]| format!("{} {}", names(nodes), if nodes.len() == 1 { "is" } else { "are" });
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
        Fault::Partition { side, .. } => format!("{} cut off", are(side)),
        Fault::Flapping { side, .. } => format!("{} cut off repeatedly", are(side)),
        Fault::OneWay { from, to, .. } => format!("{} cannot reach {}", names(from), names(to)),
        Fault::PartialPartition { pairs, .. } => {
            format!(
                "{} is cut",
                join(pairs.iter().map(|[one, other]| format!("n{one}-n{other}")), ", ")
            )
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
            let by = match by_ms.unsigned_abs() {
                ms @ ..2_000 => format!("{ms} ms"),
                ms @ ..200_000 => format!("{} s", (ms + 500) / 1_000),
                ms => format!("{} min", (ms + 30_000) / 60_000),
            };
            format!(
                "{node}'s clock jumps {by} {}",
                if *by_ms < 0 { "back" } else { "ahead" }
            )
        }
        Fault::Join { .. } => format!("{node} joins"),
        Fault::Leave { .. } => format!("{node} leaves"),
        Fault::Replace { node, with, .. } => format!("n{with} replaces n{node}"),
        Fault::Remove { .. } => format!("{node} is removed permanently"),
        Fault::Reshare { .. } => format!("{node} gets a different share"),
        Fault::SetBucketProps { bucket, .. }
        | Fault::SetProps { bucket, .. }
        | Fault::SetQuorums { bucket, .. }
        | Fault::ResetProps { bucket, .. } => format!("{node} changes the properties of bucket {bucket}"),
        Fault::SetType { .. } => format!("{node} changes a bucket type"),
        Fault::RaiseN { n, .. } => format!("N is raised to {n}"),
        Fault::Cancel { .. } => "a change is cancelled".into(),
        Fault::PowerCut { .. } => "all nodes crash".into(),
        Fault::RestoreCluster { .. } => "the cluster is restored".into(),
        Fault::CopyStopped { nodes, .. } => format!("the disk of {} is copied", some(nodes)),
        Fault::RollBack { nodes, .. } => format!("the disk of {} is rolled back", some(nodes)),
        Fault::After { then, .. } => format!("after an event, {}", join(then.iter().map(fault_name), ", ")),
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
