//! Defines the planted bugs, which are real bugs of Dynamo-family systems. Each one changes the behaviour exactly where
//! the correct code prevents the bug.
//!
//! Only the simulator can set a planted bug, at run time. A real node has no setting for it.
//!
//! The files of the protocol only switch to a planted bug. A longer body is in a child module `planted_bugs`.

use core::fmt;
use core::str::FromStr;

/// The fence of repairs under [`Flaw::RepairTreatsMissingAsStale`]. It passes every node that has this planted bug.
pub(crate) const UNFENCED: u64 = u64::MAX;

/// Defines the enum [`Flaw`], its lists, and the name of each planted bug on the command line and in scenario files.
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
    ALL {
        /// A coordinator that has lost its copy of a key counts from the beginning again under the same actor. Peers
        /// then drop the new write, because they believe that they have seen it (basho/riak_kv#679).
        AmnesiaReusesActor = "amnesia-reuses-actor",
        /// A tombstone is reaped without a check of what fallbacks hold for the key (riak_kv#679, PR 1094).
        ReapIgnoresFallbacks = "reap-ignores-fallbacks",
        /// A tombstone is reaped without the agreement of members that do not answer (Riak's kv679_tombstone2).
        ReapWithHomeDown = "reap-with-home-down",
        /// A tombstone is reaped as soon as a majority of N nodes agrees (riak_kv#311, #1777).
        ReapOnQuorum = "reap-on-quorum",
        /// During a handoff, the old owner of a record mistakes itself for the new home, and deletes the record (Riak's
        /// advisory on 2.1.0).
        HandoffToSelf = "handoff-to-self",
        /// Hints for a node are discarded when it has lost the range or left the cluster (scylladb#19835, #24980;
        /// CASSANDRA-5128).
        HintsBoundToNode = "hints-bound-to-node",
        /// After a restart, a node does not look for the hints in its store (riak_core#154).
        FallbackAsleepAfterRestart = "fallback-asleep-after-restart",
        /// The name of an actor is the clock time in seconds. Stores that start in the same second therefore count
        /// under the same actor (riak_kv PR 1027).
        ActorFromClock = "actor-from-clock",
        /// A store has lost its record of a key, and receives a copy from another node. It continues to count from its
        /// own entry in that copy, and so issues the later dots a second time (riak_kv PR 1643).
        ReceiveKeepsIncarnation = "receive-keeps-incarnation",
        /// If a client has not seen everything that its coordinator holds, its write cannot tell which siblings it has
        /// seen. The write then replaces none of them. Clients that write alternately therefore multiply the siblings
        /// (Riak before 2.0; riak_kv PR 746).
        VectorsWithoutDots = "vectors-without-dots",
        /// A replica prunes the pasts of the versions that it receives. The copies can then no longer be compared, and
        /// repair never ends (riak_kv PR 26, 283, 1864).
        PruneOnReceive = "prune-on-receive",
        /// If two versions have the same time, last-write-wins keeps the one that arrived first (riak_kv PR 100;
        /// CASSANDRA-14592).
        TieByArrival = "tie-by-arrival",
        /// A home that does not hold a key accepts repairs and delivered hints regardless of the fence. But it may have
        /// deleted and reaped the key before (Dynomite 9a62b59; Weaviate #4945).
        RepairTreatsMissingAsStale = "repair-treats-missing-as-stale",
        /// If there is no fallback for a home, the coordinator stores a hint with its own copy. That hint counts as
        /// another replica (riak_kv PR 1663).
        WCountsPartitions = "w-counts-partitions",
        /// If two nodes have set the properties of a bucket equally often, each node keeps its own, and gossip never
        /// ends (riak_core#855).
        MetadataTiePrefersLocal = "metadata-tie-prefers-local",
        /// The number of a boot among the members is the clock time. If the clock was set back, the members mistake a
        /// new boot for an old one (CASSANDRA-8113, CASSANDRA-10969; scylladb#3331).
        IncarnationFromClock = "incarnation-from-clock",
        /// The claim handles the end of the ring differently: a node can become a home of one of the last partitions
        /// twice (riak_core PR 913, 970).
        ClaimIgnoresWrap = "claim-ignores-wrap",
        /// While ownership moves, a home forwards the client's put to the new home, which issues its own dot for it
        /// (riak_kv#1046).
        ForwardRawPut = "forward-raw-put",
        /// When a coordinator does not accept a forwarded put in time, the put goes to another coordinator under a new
        /// request id (riak_kv#1188).
        RetryNewCoordinator = "retry-new-coordinator",
        /// An error reply of a home counts towards R (COUCHDB-3271).
        ErrorsAreVotes = "errors-are-votes",
    }
    /// The planted bugs that only tests use. `cartwheel museum` does not show them.
    NOT_SHOWN {
        /// A forwarded write gets the time of its arrival. Suppose that the forwarder gives up, and another coordinator
        /// executes the write. If the first forward then arrives late, it counts as newer than later writes, and undoes
        /// them.
        LateForwardIsNew = "late-forward-is-new",
        /// A node executes a forwarded put without asking whether the forwarder has given it to another node since.
        ForwardWithoutHandshake = "forward-without-handshake",
        /// A coordinator whose disk hangs gives the put to another node, although its own store will still apply it.
        HungDiskPassesPutOn = "hung-disk-passes-put-on",
        /// Only the first nodes of the ring can replace a home, so a write fails if all of them are unreachable.
        FallbacksEndWithList = "fallbacks-end-with-list",
        /// A put waits for the homes of the ring with which it began, however long that takes, and whoever joins it.
        PutKeepsOldRing = "put-keeps-old-ring",
        /// Pruning removes the actors with the lowest counters, which are the newest ones.
        PruneNewestActor = "prune-newest-actor",
        /// An assignment of a register replaces only the values that its coordinator holds, whatever its client had read.
        AssignmentIgnoresContext = "assignment-ignores-context",
        /// A data type grows until its concurrent versions no longer fit into one record.
        DataTypeWithoutLimit = "data-type-without-limit",
        /// No node stores a hint for a home that does not reply but is not suspected yet (CASSANDRA-2034).
        HintsForSuspectsOnly = "hints-for-suspects-only",
        /// A read repairs other homes only if the coordinator's own copy is up to date (weaviate/weaviate#3762).
        RepairFromOwnCopyOnly = "repair-from-own-copy-only",
        /// Equal copies count as different if they have siblings, so every read repairs them again
        /// (scylladb/scylladb#1165).
        EqualCopiesDiffer = "equal-copies-differ",
        /// The context in the response to a put includes later writes of other clients, which the client has not seen.
        ContextOfLaterWrites = "context-of-later-writes",
        /// If a home has lost its disk, and restarts before it has fetched everything, it considers its data complete.
        RecoveryForgottenByRestart = "recovery-forgotten-by-restart",
        /// Peers remember only how often a store was started, not how much it held. An old copy of a disk can therefore
        /// pass as the latest state, and bring back deleted data.
        CopyTakenForLatest = "copy-taken-for-latest",
        /// The rest of a damaged store passes as the latest state, and brings back deleted data.
        RemainsTakenForLatest = "remains-taken-for-latest",
        /// Only peers that have kept running can tell that a disk is an old copy.
        ReapingForgottenByRestart = "reaping-forgotten-by-restart",
        /// After a restore from backups, a member with an empty disk takes its start for the first one.
        EmptyStoreTakenForFirst = "empty-store-taken-for-first",
        /// Each of several old copies waits until the others have all their data.
        OldCopiesWaitForEachOther = "old-copies-wait-for-each-other",
        /// A node puts an old copy aside together with the writes that it has acknowledged on it.
        OldCopyDropsNewWrites = "old-copy-drops-new-writes",
        /// A node on an old copy waits for the members that this copy knows, even if they have left or were removed.
        OldCopyWaitsForFormerMembers = "old-copy-waits-for-former-members",
        /// In a bucket with one value, listings find a key by versions that a get does not show.
        ListingsFindHiddenVersions = "listings-find-hidden-versions",
        /// Under last-write-wins, a write does not remember the versions that it replaces by its time.
        WinnerForgetsLosers = "winner-forgets-losers",
        /// A store continues its actors after a clean stop, although a copy of it may have continued them before.
        ActorsOutliveStop = "actors-outlive-stop",
        /// Gets take the first `n_val` of a bucket for the only one that its keys ever had.
        FirstHomesTakenForOnly = "first-homes-taken-for-only",
        /// A new home reports a partition as fetched while records that it has compared are not synced yet.
        FetchCountsUnsynced = "fetch-counts-unsynced",
        /// A node whose store has lost a range of keys does not fetch them, and replies that they do not exist.
        GapsIgnored = "gaps-ignored",
        /// A store keeps the deleted values that damage has uncovered.
        RemovalsForgotten = "removals-forgotten",
        /// A node treats any damage like an old copy, and puts all its data aside.
        DamageCostsEverything = "damage-costs-everything",
        /// When a value expires, its node also deletes the siblings that expire later.
        ExpiryTakesSiblings = "expiry-takes-siblings",
        /// Listings find an expired value until its node has deleted it.
        ListingsIgnoreExpiry = "listings-ignore-expiry",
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
        Self::ALL.iter().chain(Self::NOT_SHOWN).copied().find(|flaw| flaw.name() == name).ok_or(UnknownFlaw)
    }
}
