//! The table of the kinds of fault.

use serde::{Deserialize, Serialize};

use super::Trait::{
    self, BringsOldData, ChangesMembers, DestroysNodes, FailsAtRandom, FailsSyncs, ForcesRecovery, LosesData,
    Pauses, RollsBack, SetsProps, SetsType, StopsCluster, StopsNodes,
};
use super::wording::{cut_off, jump, links, names, names_or_all, names_with_verb};
use super::{DiskDamage, Fault, Stall, Trigger, TypeStep};
use crate::scenario::count;
use crate::scenario::units::{QuorumSpec, Span};
use crate::util::words::{counted, join};

/// Each row has a kind's name, which of the fields of a [`Fault`] it uses besides `at`, its own fields, its traits, and its
/// wording. The wording can use its own fields, the `fault`, and the names of all its nodes as `node`.
macro_rules! fault_kinds {
    (
        |$fault:ident, $names:ident|
        $(
            $(#[doc = $doc:literal])+
            $(#[serde $alias:tt])?
            $kind:ident $(for $lasts:ident)? $(on $node:ident)?
            $({ $($(#[$attribute:meta])* $field:ident: $type:ty),+ $(,)? })?:
            [$($trait:ident),*], $wording:expr;
        )+
    ) => {
        /// What a [`Fault`] does. Nodes are numbered from 1, and keys from 0.
        ///
        /// - `back` is the age of a disk snapshot, rounded up to whole seconds and capped at the age of the run.
        /// - `every` is the period of a repeating fault.
        /// - `one_in` makes one in this many disk operations fail, at random.
        #[allow(missing_docs, reason = "the fields are described above")]
        #[derive(Clone, Debug, PartialEq, Eq, strum::IntoStaticStr)]
        #[strum(serialize_all = "snake_case")]
        pub enum FaultKind {
            $($(#[doc = $doc])+ $kind $({ $($field: $type),+ })?,)+
        }

        /// A fault as a scenario file has it.
        #[derive(Serialize, Deserialize)]
        #[serde(rename = "Fault", rename_all = "snake_case", deny_unknown_fields)]
        pub(super) enum Written {
            $(
                $(#[serde $alias])?
                $kind { at: Span, $($lasts: Span,)? $($node: u32,)? $($($(#[$attribute])* $field: $type,)+)? },
            )+
        }

        impl From<Written> for Fault {
            fn from(written: Written) -> Self {
                match written {
                    $(Written::$kind { at, $($lasts,)? $($node,)? $($($field,)+)? } => Self {
                        $($lasts,)?
                        $($node: Some($node),)?
                        ..Self::once(at, FaultKind::$kind $({ $($field),+ })?)
                    },)+
                }
            }
        }

        impl From<Fault> for Written {
            fn from(fault: Fault) -> Self {
                match fault.kind.clone() {
                    $(FaultKind::$kind $({ $($field),+ })? => Self::$kind {
                        at: fault.at,
                        $($lasts: fault.lasts,)?
                        $($node: fault.target(),)?
                        $($($field,)+)?
                    },)+
                }
            }
        }

        impl FaultKind {
            pub(super) const fn traits(&self) -> &'static [Trait] {
                match self {
                    $(Self::$kind { .. } => &[$($trait),*],)+
                }
            }

            /// Returns whether it has an end, unlike a clock jump or `join`.
            pub(crate) const fn is_lasting(&self) -> bool {
                match self {
                    $(Self::$kind { .. } => !stringify!($($lasts)?).is_empty(),)+
                }
            }
        }

        impl Fault {
            /// Returns a short description, such as `n2 crashes`.
            #[allow(unused_variables, reason = "a wording needs only some fields")]
            pub fn clause(&self) -> String {
                let $fault = self;
                let $names = names(&self.nodes());
                match &self.kind {
                    $(FaultKind::$kind $({ $($field),+ })? => $wording,)+
                }
            }
        }
    };
}

fault_kinds! {
    |fault, node|

    /// A power failure: the node loses its memory and everything that it has not synced.
    Crash for lasts on node: [StopsNodes], format!("{node} crashes");
    /// The process is killed, as by `kill -9`. The node loses its memory, but the disk keeps everything that
    /// was written, synced or not. A later power failure can still lose the part that was not synced.
    Kill for lasts on node: [StopsNodes], format!("{node} is killed");
    /// A clean restart: the node drops its in-flight requests, syncs everything, and stops.
    Restart for lasts on node: [StopsNodes], format!("{node} restarts");
    /// A crash after which the node has a stale copy of its disk.
    RestoreDisk for lasts on node { back: Span }: [StopsNodes, LosesData, ForcesRecovery, BringsOldData],
        format!("{node} gets a stale disk");
    /// Like `restore_disk`, but the copy has been started `starts` times, so it may have a higher boot count.
    StartCopy for lasts on node { back: Span, starts: u32 }: [StopsNodes, LosesData, ForcesRecovery, BringsOldData],
        format!("{node} gets a stale disk");
    /// While the node runs, a second process runs under the same name, on a copy of the node's disk.
    CopyBeside for lasts on node { back: Span }: [LosesData, BringsOldData], format!("a copy of {node} runs");
    /// A crash after which the node has an empty disk.
    WipeDisk for lasts on node: [StopsNodes, LosesData, ForcesRecovery], format!("{node} loses its disk");
    /// Keys vanish from the disk of a running node, and the node does not notice.
    WipeKey on node {
        #[serde(alias = "keys")]
        carts: Vec<u32>,
    }: [LosesData], format!("{node} loses {}", counted(carts.len(), "record"));
    /// Records on the disk of a running node are damaged, so that their checksums fail from then on.
    CorruptRecord on node {
        #[serde(alias = "keys")]
        carts: Vec<u32>,
    }: [LosesData], format!("records on {node} are corrupted");
    /// The nodes in `side` cannot communicate with any of the others.
    Partition for lasts { side: Vec<u32> }: [], cut_off(side);
    /// Messages in one direction are lost. The other direction works.
    OneWay for lasts { from: Vec<u32>, to: Vec<u32> }: [], format!("{} cannot reach {}", names(from), names(to));
    /// The nodes of each pair cannot communicate with each other, but may both reach a third node.
    PartialPartition for lasts {
        #[serde(deserialize_with = "pairs")]
        pairs: Vec<[u32; 2]>,
    }: [], format!("{} is cut", links(pairs));
    /// Replies to reads and writes are lost. All other messages arrive.
    DropAcks for lasts { from: Vec<u32>, to: Vec<u32> }: [],
        format!("replies from {} to {} are lost", names(from), names(to));
    /// Messages to and from this node take `factor` times as long.
    SlowNode for lasts on node { factor: u32 }: [], format!("the links of {node} are slow");
    /// `percent` of the messages are delayed by `by` on average, as on a connection that has to retransmit.
    LateLink for lasts {
        from: Vec<u32>,
        to: Vec<u32>,
        #[serde(default = "count::<100>")]
        percent: u32,
        by: Span,
    }: [], format!("messages from {} to {} are late", names(from), names(to));
    /// The links from the nodes in `from` to those in `to` carry only `kib` KiB per second.
    NarrowLink for lasts { from: Vec<u32>, to: Vec<u32>, kib: u32 }: [],
        format!("the links from {} to {} are narrow", names(from), names(to));
    /// The process is paused while its clocks keep running, as after `SIGSTOP`. Messages to it are queued
    /// until it resumes.
    Pause for lasts on node: [Pauses], format!("{node} pauses");
    /// The machine sleeps. Like `pause`, but the monotonic clock stops too. The wall clock keeps running.
    Suspend for lasts on node: [Pauses], format!("{node} is suspended");
    /// The power fails repeatedly, and is off for half of each interval.
    CrashLoop for lasts on node { every: Span }: [], format!("{node} crashes repeatedly");
    /// A network partition that comes and goes, and is active for half of each interval.
    Flapping for lasts { side: Vec<u32>, every: Span }: [], format!("{} cut off repeatedly", names_with_verb(side));
    /// An operator restarts the members one at a time, as for an upgrade. Each is down for `lasts`.
    RollingRestart for lasts { every: Span }: [], "all nodes restart in turn".into();
    /// The disk acknowledges syncs without performing them. If the power fails before a later sync succeeds,
    /// some of that data is lost. The disk is not empty afterwards, so the node has no obvious sign of the
    /// loss.
    LyingSync for lasts on node: [LosesData, ForcesRecovery, BringsOldData],
        format!("the disk of {node} skips syncs");
    /// A crash that damages data the disk had already synced.
    DamageDisk for lasts on node { what: DiskDamage }: [StopsNodes, LosesData, ForcesRecovery, BringsOldData],
        format!("the disk of {node} is damaged");
    /// Some syncs fail. The disk still returns the data, and later syncs succeed, but the data never becomes
    /// durable.
    SyncErrors for lasts on node {
        #[serde(default = "count::<1>")]
        one_in: u32,
    }: [FailsSyncs, FailsAtRandom], format!("{node} cannot sync its disk");
    /// Some reads fail. The errors are transient, and the records stay intact on disk.
    ReadErrors for lasts on node {
        #[serde(default = "count::<1>")]
        one_in: u32,
    }: [FailsAtRandom], format!("{node} cannot read from its disk");
    /// Some writes fail with an I/O error, and have no effect.
    WriteErrors for lasts on node {
        #[serde(default = "count::<1>")]
        one_in: u32,
    }: [FailsAtRandom], format!("{node} cannot write to its disk");
    /// Reads work, but all writes fail, even deletions.
    DiskFull for lasts on node: [FailsSyncs], format!("the disk of {node} is full");
    /// A wall clock jumps by this many milliseconds. A negative value sets the clock back.
    #[serde(alias = "clock_skew")]
    ClockJump on node {
        #[serde(alias = "by", deserialize_with = "crate::scenario::units::signed_ms")]
        by_ms: i64,
    }: [], format!("{node}'s clock jumps {}", jump(*by_ms));
    /// An operator starts a spare node and adds it to the cluster.
    Join on node: [ChangesMembers], format!("{node} joins");
    /// An operator removes a running member from the cluster.
    Leave on node: [ChangesMembers], format!("{node} leaves");
    /// An operator replaces a member with the spare node `with`. A member that is down is declared dead.
    Replace on node { with: u32 }: [ChangesMembers, DestroysNodes, LosesData],
        format!("n{with} replaces n{}", fault.target());
    /// An operator sets properties of a bucket, retrying until that succeeds. `allow_mult = false` and
    /// `last_write_wins = true` lose acknowledged writes.
    SetProps on node {
        #[serde(default)]
        bucket: u32,
        /// Whether the properties are those of `workload.bucket_type`, and so of all buckets.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        of_type: bool,
        #[serde(default, skip_serializing_if = "Option::is_none")]
        n_val: Option<u8>,
        node_confirms: Option<u8>,
        allow_mult: Option<bool>,
        last_write_wins: Option<bool>,
    }: [SetsProps], format!("{node} changes the properties of bucket {bucket}");
    /// A member and its disk are destroyed, and an operator declares the member dead.
    Remove on node: [ChangesMembers, DestroysNodes, LosesData], format!("{node} is removed permanently");
    /// An operator changes a bucket type, retrying until that succeeds.
    SetType on node {
        name: String,
        step: TypeStep,
        node_confirms: Option<u8>,
        write_once: Option<bool>,
    }: [SetsType], format!("{node} changes a bucket type");
    /// All nodes lose power at the same moment.
    PowerCut for lasts: [StopsCluster], "all nodes crash".into();
    /// All nodes lose power, and an operator restores each from its backup. The nodes in `empty` have no
    /// backup. If `back` is 0, the backups are complete and no write is undone.
    RestoreCluster for lasts {
        #[serde(default)]
        back: Span,
        #[serde(default)]
        empty: Vec<u32>,
    }: [StopsCluster, LosesData, ForcesRecovery, RollsBack], "the cluster is restored".into();
    /// An operator stops `nodes` cleanly, and copies their disks. An empty list means all nodes.
    CopyStopped for lasts {
        #[serde(default)]
        nodes: Vec<u32>,
    }: [StopsNodes], format!("the disk of {} is copied", names_or_all(nodes));
    /// An operator stops `nodes` cleanly, and restores their last `copy_stopped` copies. An empty list means
    /// all nodes.
    RollBack for lasts {
        #[serde(default)]
        nodes: Vec<u32>,
    }: [StopsNodes, LosesData, ForcesRecovery, BringsOldData, RollsBack],
        format!("the disk of {} is rolled back", names_or_all(nodes));
    /// Disk operations block until the fault ends, while the process keeps running.
    DiskStall for lasts on node {
        #[serde(default)]
        what: Stall,
    }: [], format!("the disk of {node} hangs");
    /// An operator changes a member's weight and zone. Zones are numbered from 1, and 0 means no zone.
    Reshare on node {
        weight: u16,
        #[serde(default)]
        zone: u32,
    }: [ChangesMembers], format!("{node} gets a different share");
    /// An operator sets the quorums of a bucket, and how its gets treat "not found".
    SetQuorums on node {
        #[serde(default)]
        bucket: u32,
        /// Whether the properties are those of `workload.bucket_type`, and so of all buckets.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        of_type: bool,
        r: Option<QuorumSpec>,
        w: Option<QuorumSpec>,
        pr: Option<QuorumSpec>,
        pw: Option<QuorumSpec>,
        dw: Option<QuorumSpec>,
        notfound_ok: Option<bool>,
        basic_quorum: Option<bool>,
    }: [SetsProps], format!("{node} changes the properties of bucket {bucket}");
    /// An operator removes all properties of a bucket, so that the defaults apply again.
    ResetProps on node {
        #[serde(default)]
        bucket: u32,
    }: [SetsProps], format!("{node} changes the properties of bucket {bucket}");
    /// The faults in `then` wait for the first `event` after `at`, on `node` if given and on any node
    /// otherwise. Their own `at` is the delay after the event.
    After { event: Trigger, node: Option<u32>, then: Vec<Fault> }: [],
        format!("after an event, {}", join(then.iter().map(Fault::clause), ", "));
    /// An operator raises N, as soon as the cluster has enough members.
    RaiseN { n: u8 }: [ChangesMembers], format!("N is raised to {n}");
    /// An operator cancels the next ring change that copies data. The nodes it was adding leave again, except
    /// that those in `dead` are destroyed.
    Cancel {
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        dead: Vec<u32>,
    }: [ChangesMembers, DestroysNodes, LosesData], "a change is cancelled".into();
}

/// TOML would ignore the excess items of an array.
fn pairs<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Vec<[u32; 2]>, D::Error> {
    let pair = |nodes: Vec<u32>| {
        <[u32; 2]>::try_from(nodes)
            .map_err(|nodes| serde::de::Error::invalid_length(nodes.len(), &"two nodes"))
    };
    Vec::deserialize(deserializer)?.into_iter().map(pair).collect()
}
