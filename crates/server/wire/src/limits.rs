//! Size limits. They apply to both writing and reading, so that nothing is stored that could not be read
//! back.

/// The maximum size of a message, which must hold the merged state of a key. Coordinators that are unaware of
/// each other can each accept up to the client-facing limits, so this is ten times the highest default among
/// those.
pub const MESSAGE_BYTES_MAX: usize = 512 << 20;

/// The maximum size of a record. It is below that of a message, so that every stored state fits in one.
pub const RECORD_BYTES_MAX: usize = MESSAGE_BYTES_MAX - (1 << 20);

/// The maximum size of a context. A data type's context takes about 40 bytes for each actor that has ever
/// changed it.
pub(crate) const CONTEXT_BYTES_MAX: usize = 1 << 20;

/// The maximum total size of the bucket type, bucket and key, in bytes. Even when escaped and prefixed with a
/// hint's target node, such a key fits in the storage engine's longest key (65,535 bytes).
pub const KEY_BYTES_MAX: usize = 32_000;

/// The maximum size of an index term or index name, in bytes. Together with the key, it must also fit in the
/// storage engine's longest key: see [`index_key_fits`](crate::index_key_fits).
pub const TERM_BYTES_MAX: usize = 32_000;

/// The maximum total [size](crate::index_entry_bytes) of the index entries that a client writes with one value.
/// Each entry repeats the key, so the size of the request does not bound them.
pub const INDEX_BYTES_MAX: u64 = 16 << 20;

/// The longest key that the storage engine can hold.
pub(crate) const DISK_KEY_BYTES_MAX: usize = 65_535;

/// The maximum number of siblings. It exceeds a single coordinator's limit, because the versions accepted by
/// coordinators that were unaware of each other must all fit in one record. Otherwise their records could
/// never be merged.
pub const SIBLINGS_MAX: usize = 16 * cartwheel_core::version::SIBLINGS_MAX;

/// The maximum number of actors in a causal history or in a data type's clock. A clock gains at most one for
/// each start of a primary replica.
pub const VECTOR_ENTRIES_MAX: usize = 1 << 21;

/// The maximum number of elements in a set, or fields in a map. The size limit of a record is reached first.
pub const ELEMENTS_MAX: usize = 1 << 25;

/// The maximum number of recent requests that one actor remembers for a counter.
pub(crate) const RECENT_REQUESTS_MAX: usize = cartwheel_core::datatype::KEPT_REQUESTS_MAX;

/// The entries in the request log of a data type: the most that one node keeps, for 256 nodes.
pub(crate) const LOGGED_REQUESTS_MAX: usize = 256 * 4 * RECENT_REQUESTS_MAX;

/// The maximum number of contexts that a value's deferred removals are waiting for. It exceeds a single
/// replica's limit, because the deferred removals of several replicas are merged.
pub(crate) const DEFERRED_CONTEXTS_MAX: usize = 64 * cartwheel_core::datatype::DEFERRED_MAX;

/// The maximum number of deferred removals that wait for the same context.
pub(crate) const DEFERRED_REMOVALS_MAX: usize = 64 * cartwheel_core::datatype::DEFERRED_MAX;

/// The maximum number of nodes in a list, such as the targets of a key's hints or the nodes that made up a
/// quorum.
pub const NODES_MAX: usize = 4_096;

/// The maximum size of an encoded cluster state.
pub const CLUSTER_BYTES_MAX: usize = 4 << 20;

/// The maximum number of members that a cluster has ever had, including former ones. The same limit applies
/// to staged changes.
pub const MEMBERS_MAX: usize = NODES_MAX;

/// The maximum number of buckets with properties. It exceeds the core's limit, because during a network
/// partition each side can set properties, and all of them are kept afterwards.
pub const BUCKETS_MAX: usize = 4 * cartwheel_core::bucket::PROPS_BUCKETS_MAX;

/// The maximum number of bucket types. It exceeds the core's limit for the same reason as [`BUCKETS_MAX`].
pub const TYPES_MAX: usize = 4 * cartwheel_core::bucket::TYPES_MAX;

/// The maximum number of opaque entries that the cluster stores for the nodes. It exceeds the core's limit
/// for the same reason as [`BUCKETS_MAX`].
pub(crate) const METADATA_MAX: usize = 4 * cartwheel_core::membership::METADATA_ENTRIES_MAX;

/// The maximum size of a failure-detection message, in bytes. The core encodes these messages itself.
pub const SWIM_BYTES_MAX: usize = 1_400;

/// The maximum number of operations in one link report.
pub const OPS_IN_TRANSIT_MAX: usize = 4_096;

/// The maximum size of a member or zone name, in bytes.
pub const NAME_BYTES_MAX: usize = 255;

pub const ADDRESS_BYTES_MAX: usize = 1_024;

/// The maximum number of stores that a member has ever had.
pub const STORES_MAX: usize = 1_024;

/// The maximum number of boot IDs for one store and boot count. There is more than one only if the store was
/// copied.
pub const NONCES_MAX: usize = 1_024;

/// The maximum number of partitions in a list, which is that of the largest ring.
pub const PARTITIONS_MAX: usize = 1 << 16;

/// The maximum number of keys in one step of an exchange.
pub const KEYS_PER_STEP_MAX: usize = 65_536;

/// The maximum number of differing keys in one step, which can be all the keys of both sides.
pub(crate) const KEYS_DIFFERING_MAX: usize = 2 * KEYS_PER_STEP_MAX;
