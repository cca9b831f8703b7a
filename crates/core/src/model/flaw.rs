//! Planted bugs: real bugs of Dynamo-family systems that can be switched on to test the simulator. Each one
//! changes behaviour at exactly the point where the correct code prevents it.
//!
//! Only the simulator can enable a planted bug, at run time. A real node has no setting for it.
//!
//! The protocol's modules contain only the branch to a planted bug. Longer bodies live in a child module
//! `planted_bugs`. The simulator plants a few bugs itself, in the settings of nodes and links.

use core::fmt;
use core::str::FromStr;

/// The fence of repairs under [`Flaw::RepairTreatsMissingAsStale`]. Every node that has this bug accepts it.
pub(crate) const UNFENCED: u64 = u64::MAX;

/// Defines the enum [`Flaw`], its lists, and the name of each planted bug on the command line and in scenario
/// files.
macro_rules! flaws {
    ($($(#[$about:meta])* $list:ident { $($(#[$doc:meta])* $flaw:ident = $name:literal,)* })*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
        pub enum Flaw {
            $($($(#[$doc])* $flaw,)*)*
        }

        impl Flaw {
            $($(#[$about])* pub const $list: &'static [Self] = &[$(Self::$flaw),*];)*

            pub const fn name(self) -> &'static str {
                match self {
                    $($(Self::$flaw => $name,)*)*
                }
            }
        }
    };
}

flaws! {
    /// The planted bugs that `cartwheel museum` shows.
    SHOWN {
        /// A coordinator that has lost its copy of a key restarts its counter under the same actor. Peers
        /// then drop the new write as already seen (basho/riak_kv#679).
        AmnesiaReusesActor = "amnesia-reuses-actor",
        /// A tombstone is reaped without checking what fallbacks hold for the key (riak_kv#679, PR 1094).
        ReapIgnoresFallbacks = "reap-ignores-fallbacks",
        /// A tombstone is reaped without the agreement of unresponsive members (Riak's kv679_tombstone2).
        ReapWithHomeDown = "reap-with-home-down",
        /// A tombstone is reaped as soon as a majority of N nodes agrees (riak_kv#311, #1777).
        ReapOnQuorum = "reap-on-quorum",
        /// During a handoff, the old owner of a record mistakes itself for the new home, and deletes the
        /// record (Riak's advisory on 2.1.0).
        HandoffToSelf = "handoff-to-self",
        /// Hints for a node are discarded when it loses the range or leaves the cluster (scylladb#19835,
        /// #24980; CASSANDRA-5128).
        HintsBoundToNode = "hints-bound-to-node",
        /// After a restart, a node does not look for the hints in its store (riak_core#154).
        FallbackAsleepAfterRestart = "fallback-asleep-after-restart",
        /// An actor's ID is the clock time in seconds, so stores that start in the same second share an actor
        /// (riak_kv PR 1027).
        ActorFromClock = "actor-from-clock",
        /// A store that has lost its record of a key receives a copy from another node. It resumes counting
        /// from its own entry in that copy, and so reissues the later dots (riak_kv PR 1643).
        ReceiveKeepsIncarnation = "receive-keeps-incarnation",
        /// If a client has not seen everything that its coordinator holds, its write cannot identify the
        /// siblings that it has seen, and supersedes none of them. Clients that write alternately thus cause
        /// a sibling explosion (Riak before 2.0; riak_kv PR 746).
        VectorsWithoutDots = "vectors-without-dots",
        /// A replica prunes the causal histories of the versions that it receives. The copies then become
        /// incomparable, and repair never finishes (riak_kv PR 26, 283, 1864).
        PruneOnReceive = "prune-on-receive",
        /// If two versions have the same timestamp, last-write-wins keeps the one that arrived first (riak_kv
        /// PR 100; CASSANDRA-14592).
        TieByArrival = "tie-by-arrival",
        /// A home that does not hold a key accepts repairs and delivered hints regardless of the fence,
        /// although it may have deleted and reaped the key (Dynomite 9a62b59; Weaviate #4945).
        RepairTreatsMissingAsStale = "repair-treats-missing-as-stale",
        /// If there is no fallback for a home, the coordinator stores a hint with its own copy, and counts
        /// that hint as another replica (riak_kv PR 1663).
        WCountsPartitions = "w-counts-partitions",
        /// If two nodes have set a bucket's properties the same number of times, each keeps its own, and
        /// gossip never converges (riak_core#855).
        MetadataTiePrefersLocal = "metadata-tie-prefers-local",
        /// A node's incarnation number is the clock time. If the clock was set back, the members mistake a
        /// new run for an old one (CASSANDRA-8113, CASSANDRA-10969; scylladb#3331).
        IncarnationFromClock = "incarnation-from-clock",
        /// The claim mishandles the ring's wraparound, so a node can appear twice among the homes of one of
        /// the last partitions (riak_core PR 913, 970).
        ClaimIgnoresWrap = "claim-ignores-wrap",
        /// While ownership moves, a home forwards the client's put to the new home, which issues its own dot
        /// for it (riak_kv#1046).
        ForwardRawPut = "forward-raw-put",
        /// When a coordinator does not accept a forwarded put in time, the put goes to another coordinator
        /// under a new request ID (riak_kv#1188).
        RetryNewCoordinator = "retry-new-coordinator",
        /// An error reply from a home counts towards R (COUCHDB-3271).
        ErrorsAreVotes = "errors-are-votes",
        /// Nodes admit all work however long their disk queues are, and respond to each slow replica with a
        /// fallback and a hint. After a short stall, that extra work keeps all replicas slow (Cartwheel
        /// a55af26b).
        OverloadFeedsItself = "overload-feeds-itself",
        /// A link sends each message in one piece, so small ones wait behind a large one (Cartwheel 803ff86f).
        LargeValueBlocksLink = "large-value-blocks-link",
        /// A link's queue charges each delta of a large set at the size of the full set, and overflows
        /// (Cartwheel 803ff86f).
        DeltasFillQueue = "deltas-fill-queue",
    }
    /// The planted bugs that only tests use. `cartwheel museum` does not show them.
    NOT_SHOWN {
        /// A forwarded write is timestamped on arrival. If the forwarder times out and another coordinator
        /// executes the write, a late arrival of the first forward counts as newer than later writes, and
        /// undoes them.
        LateForwardIsNew = "late-forward-is-new",
        /// A node executes a forwarded put without checking whether the forwarder has since given it to
        /// another node.
        ForwardWithoutHandshake = "forward-without-handshake",
        /// A coordinator whose disk hangs gives the put to another node, although its own store will still
        /// apply it.
        HungDiskPassesPutOn = "hung-disk-passes-put-on",
        /// Only the first nodes of the ring can stand in for a home, so a write fails if all of them are
        /// unreachable.
        FallbacksEndWithList = "fallbacks-end-with-list",
        /// A put waits for the homes of the ring that it started with, however long that takes and whichever
        /// callers join it.
        PutKeepsOldRing = "put-keeps-old-ring",
        /// Pruning removes the actors with the lowest counters, which are the newest ones.
        PruneNewestActor = "prune-newest-actor",
        /// A register assignment supersedes only the values that its coordinator holds, regardless of what
        /// its client had read.
        AssignmentIgnoresContext = "assignment-ignores-context",
        /// A data type grows until its concurrent versions no longer fit into one record.
        DataTypeWithoutLimit = "data-type-without-limit",
        /// No node stores a hint for a home that does not reply but is not suspected yet (CASSANDRA-2034).
        HintsForSuspectsOnly = "hints-for-suspects-only",
        /// A read repairs other homes only if the coordinator's own copy is up to date
        /// (weaviate/weaviate#3762).
        RepairFromOwnCopyOnly = "repair-from-own-copy-only",
        /// Equal copies count as different if they have siblings, so every read repairs them again
        /// (scylladb/scylladb#1165).
        EqualCopiesDiffer = "equal-copies-differ",
        /// The context in the response to a put includes later writes by other clients, which the client has
        /// not seen.
        ContextOfLaterWrites = "context-of-later-writes",
        /// A home that has lost its disk, and restarts before it has fetched everything, considers its data
        /// complete.
        RecoveryForgottenByRestart = "recovery-forgotten-by-restart",
        /// Peers remember only a store's boot count, not how much it held. A stale copy of a disk can
        /// therefore pass for the latest state, and resurrect deleted data.
        CopyTakenForLatest = "copy-taken-for-latest",
        /// What remains of a damaged store passes for the latest state, and resurrects deleted data.
        RemainsTakenForLatest = "remains-taken-for-latest",
        /// Only peers that have not restarted can detect a stale disk.
        ReapingForgottenByRestart = "reaping-forgotten-by-restart",
        /// After a restore from backups, a member with an empty disk mistakes its start for its first one.
        EmptyStoreTakenForFirst = "empty-store-taken-for-first",
        /// Several nodes with stale disks each wait until the others have all their data.
        OldCopiesWaitForEachOther = "old-copies-wait-for-each-other",
        /// A node serves from a disk of any age before it has heard the members.
        OldCopyServesFirst = "old-copy-serves-first",
        /// A node quarantines a stale disk together with the writes that it has acknowledged on it.
        OldCopyDropsNewWrites = "old-copy-drops-new-writes",
        /// A node on a stale disk waits for the members listed on that disk, even if they have left or were
        /// removed.
        OldCopyWaitsForFormerMembers = "old-copy-waits-for-former-members",
        /// In a single-value bucket, listings match versions that a get does not return.
        ListingsFindHiddenVersions = "listings-find-hidden-versions",
        /// Under last-write-wins, a write does not record the versions that it supersedes by timestamp.
        WinnerForgetsLosers = "winner-forgets-losers",
        /// A store keeps using its actors after a clean shutdown, although a copy of it may already have used
        /// them.
        ActorsOutliveStop = "actors-outlive-stop",
        /// Gets assume that a bucket's first `n_val` is the only one that its keys ever had.
        FirstHomesTakenForOnly = "first-homes-taken-for-only",
        /// A new home reports a partition as fetched while records that it has compared are not synced yet.
        FetchCountsUnsynced = "fetch-counts-unsynced",
        /// A node whose store has lost a range of keys does not fetch them, and replies that they do not
        /// exist.
        GapsIgnored = "gaps-ignored",
        /// A store keeps the deleted values that damage has exposed.
        RemovalsForgotten = "removals-forgotten",
        /// A node treats any damage like a stale disk, and quarantines all its data.
        DamageCostsEverything = "damage-costs-everything",
        /// When a value expires, its node also deletes the siblings that expire later.
        ExpiryTakesSiblings = "expiry-takes-siblings",
        /// Listings include an expired value until its node has deleted it.
        ListingsIgnoreExpiry = "listings-ignore-expiry",
        /// A node changes users and properties on its own, and answers as soon as it has saved them (Cartwheel
        /// 0.2.0).
        SettingsWithoutMajority = "settings-without-majority",
        /// The node that receives a conditional write reads the key, and then writes it (Riak; Cartwheel 0.2.0).
        ConditionOnlyRead = "condition-only-read",
        /// A home accepts a conditional write although it has a rival one.
        HomesIgnoreRivals = "homes-ignore-rivals",
        /// The retry of a conditional write succeeds if it finds its earlier attempt, which may have lost.
        RetryIgnoresRivals = "retry-ignores-rivals",
    }
}

impl fmt::Display for Flaw {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UnknownFlaw;

impl FromStr for Flaw {
    type Err = UnknownFlaw;
    fn from_str(name: &str) -> Result<Self, UnknownFlaw> {
        Self::SHOWN
            .iter()
            .chain(Self::NOT_SHOWN)
            .copied()
            .find(|flaw| flaw.name() == name)
            .ok_or(UnknownFlaw)
    }
}
