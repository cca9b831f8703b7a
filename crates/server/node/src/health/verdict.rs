//! The logic and thresholds of all health checks. This module has no side effects.

use std::time::Duration;

use cartwheel_runtime::reload::FileFacts;

use super::Check;
use super::links::Blocked;
use cartwheel_driver::peers::clock_offset::ClockReport;

/// A disk is considered hung if it has not completed a write for this long.
const DISK_WAIT_MAX: Duration = Duration::from_secs(3);
/// A disk is nearly full if the space left for writes is less than its size divided by this.
const NEARLY_FULL_DIVISOR: u64 = 10;
/// The maximum offset at which clocks still agree. One second is the resolution of a time to live.
const OFFSET_US_MAX: u64 = 1_000_000;

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Outcome {
    Passed,
    Failed(String),
    /// The check could not run, for the given reason.
    Unknown(&'static str),
}

impl Outcome {
    pub fn is_failed(&self) -> bool {
        matches!(self, Self::Failed(_))
    }
}

#[derive(Clone, Debug)]
pub(crate) enum Facts {
    /// The node is starting, and this step takes long.
    Starting(&'static str),
    /// The store has failed or cannot be opened, for the given reason.
    Degraded(String),
    /// `node` is `None` if the server task is unresponsive.
    Running {
        node: Option<NodeFacts>,
        disk: DiskFacts,
        files: Box<FileFacts>,
    },
}

/// The facts that come from the server task.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeFacts {
    /// Why the node is not serving client requests.
    pub not_serving: Option<String>,
    /// Whether the node has left its cluster or was removed, or is only waiting to leave.
    pub is_departing: bool,
    /// The number of nodes that a get or put needs with the default quorums.
    pub quorum: usize,
    /// The other active members.
    pub peers: Vec<PeerFacts>,
    /// How long updates have been pending without the store applying or syncing any.
    pub store_wait: Duration,
    /// The number of updates that the store has rejected or failed since the previous sample.
    pub store_failures: u64,
    pub partitions_recovering: usize,
    /// The number of exchanges still needed to fetch the node's missing data.
    pub fetches: usize,
    /// The number of partitions in the ring.
    pub partitions: usize,
    /// The number of partitions of which no home has a complete copy.
    pub partitions_lost: usize,
    /// A member of another cluster with the same name, which takes this node for one of its own.
    pub namesake_caller: Option<String>,
}

#[derive(Clone, Debug)]
pub(crate) struct PeerFacts {
    pub name: String,
    pub is_reachable: bool,
    pub blocked: Option<Blocked>,
    pub clock: Option<ClockReport>,
    /// How its settings differ from this node's, or `None` if they were not compared.
    pub differences: Option<Vec<String>>,
}

/// The results of the disk probe.
#[derive(Clone, Debug, Default)]
pub(crate) struct DiskFacts {
    /// How long the running probe has taken so far.
    pub probe_wait: Duration,
    /// The result of the last completed probe.
    pub write: Option<Result<(), WriteError>>,
    pub space: Option<Space>,
}

#[derive(Clone, Debug)]
pub(crate) enum WriteError {
    NoSpace,
    Other(String),
}

#[derive(Clone, Copy, Debug)]
pub(crate) struct Space {
    pub disk_bytes: u64,
    pub free_bytes: u64,
    /// The free space below which the store rejects writes.
    pub needed_bytes: u64,
}

impl Space {
    fn left_for_writes(self) -> u64 {
        self.free_bytes.saturating_sub(self.needed_bytes)
    }

    fn is_nearly_full(self) -> bool {
        self.left_for_writes() < self.disk_bytes / NEARLY_FULL_DIVISOR
    }
}

/// Returns the outcome of `check`. Without an open store or an answer from the server task, most are unknown.
pub(super) fn verdict(check: Check, facts: &Facts) -> Outcome {
    let (node, disk, files) = match (facts, check) {
        (Facts::Running { node, disk, files }, _) => (node.as_ref(), disk, files),
        (Facts::Starting(step), Check::NotServing) => return Outcome::Failed(format!("it is {step}")),
        (Facts::Degraded(why), Check::NotServing | Check::DiskFailing) => {
            return Outcome::Failed(format!("degraded: {why}"));
        }
        _ => return Outcome::Unknown("the store is not open"),
    };

    let store_failures = node.map_or(0, |node| node.store_failures);
    match (check, node) {
        (Check::DiskHung, _) => disk_hung(disk, node),
        (Check::DiskFailing, _) => disk_failing(disk, store_failures),
        (Check::DiskFull, _) => disk_full(disk, store_failures),
        (Check::DiskNearlyFull, _) => disk_nearly_full(disk),
        (Check::NotServing, None) => Outcome::Failed(NO_ANSWER.to_owned()),
        (_, None) => Outcome::Unknown(NO_ANSWER),
        (Check::NotServing, Some(node)) => node.not_serving.clone().map_or(Outcome::Passed, Outcome::Failed),
        (Check::NoQuorum, Some(node)) => no_quorum(node),
        (Check::ClockOff, Some(node)) => clock_off(&node.peers),
        (Check::CatchingUp, Some(node)) => catching_up(node),
        (Check::CertificateInvalid, _) => fail_if_any(&files.invalid),
        (Check::CertificateExpiring, _) => fail_if_any(&files.expiring),
        (Check::ReloadFailed, _) => fail_if_any(&files.not_reloaded),
        (Check::SettingsDiffer, Some(node)) => settings_differ(&node.peers),
        (Check::DataLost, Some(node)) => data_lost(node),
        (Check::LinkBroken, Some(node)) => link_broken(node),
    }
}

const NO_ANSWER: &str = "the node's main task is not responding";
const NOT_SERVING: Outcome = Outcome::Unknown("the node is not serving requests");
const NOT_PROBED: Outcome = Outcome::Unknown("no disk probe has finished yet");
const NO_SIZE: Outcome = Outcome::Unknown("the free space is not known");

fn disk_hung(disk: &DiskFacts, node: Option<&NodeFacts>) -> Outcome {
    // A store that rejects updates applies none, but is not hung.
    let store_wait = node
        .filter(|node| node.store_failures == 0)
        .map(|node| node.store_wait);
    let wait = disk.probe_wait.max(store_wait.unwrap_or_default());

    if wait >= DISK_WAIT_MAX {
        Outcome::Failed(format!("a write has waited {} s for the disk", wait.as_secs()))
    } else if disk.write.is_none() {
        NOT_PROBED
    } else {
        Outcome::Passed
    }
}

fn disk_failing(disk: &DiskFacts, store_failures: u64) -> Outcome {
    match &disk.write {
        Some(Err(WriteError::Other(error))) => Outcome::Failed(format!("a write has failed: {error}")),
        _ if store_failures > 0 && !disk_full(disk, store_failures).is_failed() => {
            Outcome::Failed("writes to the store are failing, although the disk has free space".to_owned())
        }
        Some(_) => Outcome::Passed,
        None => NOT_PROBED,
    }
}

fn disk_full(disk: &DiskFacts, store_failures: u64) -> Outcome {
    if matches!(disk.write, Some(Err(WriteError::NoSpace))) {
        return Outcome::Failed("the disk is full, or its quota is used up".to_owned());
    }

    let Some(space) = disk.space else { return NO_SIZE };
    let free = mebibytes(space.free_bytes);
    if space.left_for_writes() == 0 {
        let needed = mebibytes(space.needed_bytes);
        Outcome::Failed(format!(
            "the disk is full, so writes are refused: {free} are free, {needed} needed"
        ))
    } else if store_failures > 0 && space.is_nearly_full() {
        // Near the limit, merges briefly free some space many times a second, so a single measurement can
        // miss the shortage.
        Outcome::Failed(format!(
            "the disk is full, so writes are refused: only {free} are free"
        ))
    } else {
        Outcome::Passed
    }
}

fn disk_nearly_full(disk: &DiskFacts) -> Outcome {
    let Some(space) = disk.space else { return NO_SIZE };
    if space.is_nearly_full() {
        let left = mebibytes(space.left_for_writes());
        Outcome::Failed(format!(
            "{left} of {} are left for writes",
            mebibytes(space.disk_bytes)
        ))
    } else {
        Outcome::Passed
    }
}

fn mebibytes(bytes: u64) -> String {
    format!("{} MiB", bytes >> 20)
}

/// Any member counts, because fallbacks stand in for homes.
fn no_quorum(node: &NodeFacts) -> Outcome {
    if node.not_serving.is_some() {
        return NOT_SERVING;
    }

    let unreachable = node.peers.iter().filter(|peer| !peer.is_reachable);
    let unreachable: Vec<&str> = unreachable.map(|peer| peer.name.as_str()).collect();
    let reachable = 1 + node.peers.len() - unreachable.len();
    if reachable >= node.quorum {
        return Outcome::Passed;
    }

    Outcome::Failed(format!(
        "requests need {} nodes, but it can only reach {reachable}, including itself; no answer from {}",
        node.quorum,
        unreachable.join(", ")
    ))
}

fn link_broken(node: &NodeFacts) -> Outcome {
    if node.not_serving.is_some() {
        return NOT_SERVING;
    }

    let mut problems = Vec::new();
    for PeerFacts { name, blocked, .. } in &node.peers {
        let Some(blocked) = blocked else { continue };
        problems.push(match blocked {
            Blocked::Outgoing => format!("one way only: it hears {name}, but cannot reach {name}"),
            Blocked::Incoming => format!("one way only: it reaches {name}, but hears nothing from {name}"),
            Blocked::Both => format!("it cannot reach {name}, although other members can"),
            Blocked::Stalling => format!("its connections to {name} keep stalling; check the MTU"),
        });
    }
    fail_if_any(&problems)
}

/// A clock is correct if it agrees with more than half of the known clocks, including itself. One wrong clock
/// out of three thus fails only its own node, while two clocks that disagree fail both.
fn clock_off(peers: &[PeerFacts]) -> Outcome {
    let clocks: Vec<_> = peers
        .iter()
        .filter_map(|peer| Some((&peer.name, peer.clock?)))
        .collect();
    if clocks.is_empty() {
        return Outcome::Unknown("no other member has reported its time");
    }

    let differing = clocks.iter().filter(|(_, clock)| differs(*clock));
    let differences: Vec<String> = differing.map(|(name, clock)| difference(name, *clock)).collect();
    // `clocks` excludes this node's own, which breaks a tie among the peers in its favour.
    if 2 * differences.len() <= clocks.len() {
        return Outcome::Passed;
    }
    Outcome::Failed(format!("its clock is {}; check NTP", differences.join(", ")))
}

/// Returns whether the offset is too large even allowing for the measurement error, so a slow reply alone
/// never counts.
fn differs(clock: ClockReport) -> bool {
    clock.offset_us.unsigned_abs().saturating_sub(clock.error_us) > OFFSET_US_MAX
}

fn difference(peer: &str, clock: ClockReport) -> String {
    let seconds = Duration::from_micros(clock.offset_us.unsigned_abs()).as_secs_f64();
    let direction = if clock.offset_us > 0 { "behind" } else { "ahead of" };
    format!("{seconds:.1} s {direction} {peer}")
}

fn catching_up(node: &NodeFacts) -> Outcome {
    if node.partitions_recovering > 0 {
        Outcome::Failed(format!(
            "it is missing data; partitions to recover: {}",
            node.partitions_recovering
        ))
    } else if node.fetches > 0 {
        Outcome::Failed(format!(
            "it is fetching data from other homes; exchanges left: {}",
            node.fetches
        ))
    } else {
        Outcome::Passed
    }
}

fn data_lost(node: &NodeFacts) -> Outcome {
    if node.not_serving.is_some() {
        return NOT_SERVING;
    }
    if let Some(caller) = &node.namesake_caller {
        return Outcome::Failed(format!(
            "{caller} calls it as a member of another cluster with the same name; one of the two was founded anew and \
             lacks the data: export its keys, stop and empty all its nodes, and start them while the other is up"
        ));
    }
    describe_loss(node.partitions_lost, node.partitions).map_or(Outcome::Passed, Outcome::Failed)
}

/// Returns what an operator must know if any of the ring's `partitions` are `lost`.
pub(crate) fn describe_loss(lost: usize, partitions: usize) -> Option<String> {
    if lost == 0 {
        return None;
    }
    Some(format!(
        "keys may be missing from {lost} of {partitions} partitions, because all their homes started empty, \
         were damaged or were removed; bring the keys back from a backup or give them up, then run \
         `cartwheel cluster accept-loss`"
    ))
}

/// Both sides of a difference fail, because the majority need not be right.
fn settings_differ(peers: &[PeerFacts]) -> Outcome {
    match fail_if_any(peers.iter().flat_map(|peer| &peer.differences).flatten()) {
        Outcome::Passed if peers.iter().any(|peer| peer.differences.is_none()) => {
            Outcome::Unknown("not all members have reported their settings")
        }
        outcome => outcome,
    }
}

fn fail_if_any<'a>(problems: impl IntoIterator<Item = &'a String>) -> Outcome {
    let problems: Vec<&str> = problems.into_iter().map(String::as_str).collect();
    if problems.is_empty() {
        Outcome::Passed
    } else {
        Outcome::Failed(problems.join("; "))
    }
}

#[cfg(test)]
mod tests;
