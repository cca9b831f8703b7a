//! The table of a node's settings.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::RangeInclusive;
use core::time::Duration;

use super::setting::{Number, Setting};
use super::{RepairMechanisms, STORAGE_WAITS_PER_TIMEOUT};
use crate::io::read_policy::ReadPolicy;
use crate::io::storage::HINT_PAGE_BYTES_MAX;
use crate::model::bucket::quorum::Quorum;
use crate::model::flaw::Flaw;
use crate::model::id::NodeId;
use crate::model::limits::ReapLimits;
use crate::model::membership::{Contact, Share};
use crate::model::ring::Ring;
use crate::model::version::Policy;

/// A `background_rate_max` that no machine reaches, and that stands for no limit.
pub const UNLIMITED_RATE: u32 = 1_000_000_000;
/// The largest value or data type that a node can be set to accept. A record can hold eight times this much,
/// because coordinators that are unaware of each other may each accept the limit.
pub const VALUE_BYTES_MAX: u64 = 63 << 20;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Anything over an hour was probably meant in another unit.
const TIME_LIMIT_MS: u64 = 3_600_000;
const DAY_MS: u64 = 86_400_000;
const POSITIVE: RangeInclusive<u64> = 1..=u64::MAX;

/// The usual range of a duration.
pub const TIME_MS: RangeInclusive<u64> = 1..=TIME_LIMIT_MS;
/// The range of a duration that 0 turns off.
pub const TIME_MS_OR_ZERO: RangeInclusive<u64> = 0..=TIME_LIMIT_MS;

/// Each line has a setting's name, its type, and its default in production. A number, duration or flag also has its
/// field number in `startup.proto`, and can have a range. That is in milliseconds for a duration.
macro_rules! settings {
    (
        fn new($node:ident, $ring:ident);
        $($(#[$doc:meta])+ $name:ident: $type:ty = $default:expr $(, tag $tag:literal $(, in $range:expr)?)?;)+
    ) => {
        /// The configuration of a node.
        ///
        /// The names of limits end in `_max` and include the unit. A client request that would exceed a limit is
        /// rejected with an error that reports the limit.
        #[derive(Clone, Debug)]
        pub struct Config {
            $($(#[$doc])+ pub $name: $type,)+
        }

        impl Config {
            /// The settings that have a tag.
            pub const SETTINGS: &[Setting] = &[$($(Setting {
                name: stringify!($name),
                tag: $tag,
                is_optional: <$type>::IS_OPTIONAL,
                range: &[$($range)?],
                get: |config| config.$name.to_number(),
                set: |config, number| config.$name = Number::from_number(number),
            },)?)+];

            /// Returns the defaults of a production node. Where Riak has a default, it is the same: N = 3, majority
            /// quorums, and siblings are kept.
            #[allow(clippy::redundant_field_names, reason = "every line has a default")]
            pub fn new($node: NodeId, $ring: Ring) -> Self {
                Self { $($name: $default,)+ }
            }
        }
    };
}

settings! {
    fn new(node, ring);

    /// This node's ID. Must stay the same across restarts, even after the loss of the disk.
    node: NodeId = node;
    /// The name and address at which other nodes reach this node.
    contact: Contact = Contact::default();
    /// The founding members of the cluster, which must all have the same settings. Any other node is a
    /// joining node, and asks them to admit it.
    founders: Vec<NodeId> = ring.members().to_vec();
    /// The ring with which the cluster was bootstrapped. The current ring is part of the cluster state.
    ring: Ring = ring;
    /// The weights and zones of the founding members. A member without an entry has weight 1 and no zone.
    shares: BTreeMap<NodeId, Share> = BTreeMap::new();
    /// N, the number of homes (primary replicas) of a key.
    n: u8 = 3;
    /// R, if neither the get nor its bucket sets it.
    r: Quorum = Quorum::Majority;
    /// W, if neither the put nor its bucket sets it.
    w: Quorum = Quorum::Majority;
    /// The policy for concurrent versions, if the bucket does not set one.
    policy: Policy = Policy::KeepSiblings;
    /// How a get chooses the homes to contact first.
    read_policy: ReadPolicy = ReadPolicy::AllAtOnce;
    /// Whether to allow sloppy reads. If homes are unreachable, fallbacks without the key then complete the
    /// quorum of a get, provided that a caught-up home or a node with a copy has replied. Otherwise, such a
    /// get fails.
    fallbacks_fill_reads: bool = true, tag 46;
    /// The time limit of a client request that does not set one.
    request_timeout: Duration = REQUEST_TIMEOUT, tag 11, in TIME_MS;
    /// How long to wait for a replica's reply before another node stands in for it.
    replica_timeout: Duration = Duration::from_millis(250), tag 12, in TIME_MS;
    /// How long a coordinator has to accept a forwarded put before the next one is tried. A store that
    /// completes no update for four times as long is considered hung, and other nodes coordinate its puts.
    forward_timeout: Duration = Duration::from_millis(250), tag 13, in TIME_MS;
    /// The number of consecutive requests without a reply after which a peer is suspected.
    suspect_after: u32 = 3, tag 14, in 1..=1 << 20;
    /// The interval at which this node probes one other member on behalf of all members (the protocol period
    /// of SWIM).
    swim_interval: Duration = Duration::from_secs(1), tag 15, in 10..=TIME_LIMIT_MS;
    /// The interval at which this node pings suspected peers.
    probe_interval: Duration = Duration::from_millis(500), tag 16, in TIME_MS;
    /// The interval at which this node looks for hints and delivers them.
    hint_interval: Duration = Duration::from_secs(1), tag 17, in TIME_MS;
    /// The maximum number of hints in flight to one home.
    hint_batch_max: u32 = 64, tag 18, in POSITIVE;
    /// The maximum total size of the values for which this node stores hints, per home. A tombstone or an
    /// empty value counts as one byte. Beyond the limit, the node rejects hints, and the home has to wait for
    /// anti-entropy.
    hint_bytes_max: u64 = 1 << 30, tag 19, in 1..=u64::MAX >> 1;
    /// The maximum total size of the values of one key's siblings. Beyond this size, or beyond
    /// [`SIBLINGS_MAX`](crate::model::version::SIBLINGS_MAX) siblings, the node rejects client writes that
    /// would add a sibling. It still accepts writes that leave no siblings, and everything that other nodes
    /// send. Keys whose siblings exceed a quarter of either limit are reported. `None` disables both limits.
    siblings_bytes_max: Option<u64> = Some(16 << 20), tag 34, in 1..=VALUE_BYTES_MAX;
    /// The maximum estimated size of a data type (CRDT), or `None` for no limit. The node rejects operations
    /// that would grow a value beyond it, but accepts everything that other nodes send.
    data_type_bytes_max: Option<u64> = Some(48 << 20), tag 40, in 1..=VALUE_BYTES_MAX;
    /// The minimum size of a key's values at which a home may answer this node's gets with a digest instead.
    /// With `None`, this node neither requests nor sends digests.
    digest_reply_bytes_min: Option<u64> = Some(512), tag 36;
    /// The interval at which this node compares one partition with another home of that partition.
    anti_entropy_interval: Duration = Duration::from_secs(1), tag 20, in TIME_MS;
    /// The interval at which this node sends the digest of the cluster state to one random peer.
    gossip_interval: Duration = Duration::from_secs(1), tag 21, in TIME_MS;
    /// The maximum time that a restarted node waits for its peers before it starts serving. Does not apply to
    /// a new disk.
    start_wait: Duration = Duration::from_secs(1), tag 22, in TIME_MS_OR_ZERO;
    /// How long a founding member with an empty disk listens for later members before it bootstraps a cluster,
    /// in case it has merely lost its disk. Must exceed the longest gap between a peer's connection attempts,
    /// which depends on the driver.
    // Peers redial an unresponsive member at least every two seconds. A request that arrives during
    // this wait still succeeds, because the default request timeout is longer.
    founding_wait: Duration = Duration::from_millis(4_500), tag 51, in TIME_MS_OR_ZERO;
    /// Whether the driver knows that the cluster has never existed. A majority of the founding members then
    /// bootstraps it at once.
    is_new_cluster: bool = false, tag 54;
    /// How long a leaving member goes on serving clients once it is no longer a home, so that load balancers
    /// can drop it first.
    // Longer than the six seconds in which HAProxy's default checks drop a server, and the second
    // that the node takes to fail them.
    leave_wait: Duration = Duration::from_secs(10), tag 53, in TIME_MS_OR_ZERO;
    /// Whether the node lists its complete copies of partitions in the cluster state, which reveals when all
    /// copies of one are lost.
    keeps_inventory: bool = true, tag 52;
    /// The interval at which this node looks for records that belong to other nodes.
    handoff_interval: Duration = Duration::from_secs(1), tag 23, in TIME_MS;
    /// The maximum number of records in flight during ownership handoff, while clients use the node.
    handoff_batch_max: u32 = 64, tag 24, in 1..=1 << 16;
    /// The maximum number of records that one step of a transfer sends to a peer.
    step_records_max: u32 = u32::MAX;
    /// The size of values at which such a step is full.
    step_bytes_max: u64 = HINT_PAGE_BYTES_MAX;
    /// The delay before a node asks all members whether a tombstone can be reaped, and again before it asks
    /// them to confirm. Safety does not depend on it, but members do not agree while a request for the key is
    /// in flight. With `None`, tombstones are kept forever.
    reap_after: Option<Duration> = Some(Duration::from_secs(10)), tag 25;
    /// The sizes of the reaper's batches and queues. Only the simulator lowers them.
    reap_limits: ReapLimits = ReapLimits::default();
    /// How long tombstones are kept after all members have agreed on them, so that a disk snapshot younger
    /// than that can be merged. With `None`, they are reaped immediately.
    ///
    /// Requires an `expiry_interval`, and a store that scans by
    /// [`Record::is_reapable`](crate::Record::is_reapable) and
    /// [`Record::is_due`](crate::Record::is_due). In such a store, shortening the retention affects
    /// only later tombstones.
    tombstone_retention: Option<Duration> = Some(Duration::from_hours(7 * 24)), tag 50, in 0..=3_650 * DAY_MS;
    /// The interval at which this node looks for expired values and frees their space. With `None`, they stay
    /// on disk, but reads still do not return them.
    expiry_interval: Option<Duration> = Some(Duration::from_secs(1)), tag 45, in TIME_MS;
    /// Whether values expire by the majority's clock rather than this node's. The driver must then pass
    /// [readings](crate::ClockReading) of the peers' clocks.
    compares_clocks: bool = true, tag 49;
    /// The target for the 99th percentile of the time that foreground requests wait for a replica. The node
    /// throttles background work while the percentile exceeds it. Must be longer than a network round trip.
    /// With `None`, background work is never throttled.
    background_latency_target: Option<Duration> = Some(Duration::from_millis(50)), tag 26, in TIME_MS_OR_ZERO;
    /// The trailing window over which that percentile is calculated. The node adjusts the rate sixty times
    /// per window.
    background_window: Duration = Duration::from_secs(60), tag 27, in TIME_MS;
    /// The rate below which background work is never throttled, in records per second. It ensures that hints
    /// are delivered even when the cluster is overloaded.
    background_rate_min: u32 = 100, tag 28, in 1..=UNLIMITED_RATE as u64;
    /// The rate of background work when it is not throttled, in records per second.
    background_rate_max: u32 = UNLIMITED_RATE, tag 29, in 1..=UNLIMITED_RATE as u64;
    /// While the node is serving requests, background work pauses after each step for this multiple of the
    /// step's duration, up to 50 ms. There are no pauses without a latency target.
    background_pause_factor: u32 = 3, tag 37, in 0..=100;
    /// The number of entries beyond which a version's causal history (its version vector) is pruned, once every
    /// member has answered that it does not need them. Each restart of a home can add an entry. The Dynamo
    /// paper suggests 10, but there a restart does not add entries.
    // The range ends far below what records and contexts can hold.
    past_entries_max: u32 = 256, tag 30, in 1..=1_000;
    /// Whether histories are pruned without asking the members, as in the paper. **Replaced and deleted values
    /// can then return**, so this is only for studies.
    truncates_histories: bool = false;
    /// Whether the disk is known to be no old copy, whatever its age. Only a simulator can know that.
    has_original_disk: bool = false;
    /// The maximum number of client requests that this node coordinates or forwards at a time.
    requests_max: u32 = 10_000, tag 31, in 1..=1 << 24;
    /// The maximum number of storage requests in flight.
    storage_inflight_max: u32 = 50_000, tag 32, in POSITIVE;
    /// The limit on the expected wait for the store. The node rejects new requests at half of it, and the
    /// replication of other nodes' writes at the full limit. With `None`, only the number and size of waiting
    /// requests are limited.
    storage_wait_max: Option<Duration> = Some(REQUEST_TIMEOUT / STORAGE_WAITS_PER_TIMEOUT), tag 47, in TIME_MS_OR_ZERO;
    /// The maximum number of completed requests that this node remembers, so that it does not execute a retry
    /// again. A request is forgotten after a minute, unless it is among the last 4,096.
    request_memory_max: u32 = 250_000, tag 33;
    /// The repair mechanisms to use. Real nodes use all of them, and the simulator switches some off.
    repair: RepairMechanisms = RepairMechanisms::default();
    /// How many gets per million repair the stale homes that they find. Only the simulator lowers this.
    read_repairs_per_million: u32 = 1_000_000;
    /// A bug to inject deliberately, to test that it is detected. Only the simulator sets this.
    flaw: Option<Flaw> = None;
}
