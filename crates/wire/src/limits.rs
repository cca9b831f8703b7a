//! All limits apply both when writing and when reading, so that nothing is stored that could not be read again.

/// A message must hold the merged state of a key. Coordinators that do not know of each other can each accept as much as the limits
/// for clients allow, and this is ten times the default of the highest one.
pub const MESSAGE_BYTES_MAX: usize = 512 << 20;

/// A record is smaller than a message, so that every stored state fits into a message.
pub const RECORD_BYTES_MAX: usize = MESSAGE_BYTES_MAX - (1 << 20);

/// The context of a data type has some 40 bytes for each actor that has ever changed it.
pub const CONTEXT_BYTES_MAX: usize = 1 << 20;

/// The maximum total size of the bucket type, the bucket and the key, in bytes. With escapes, and after the home of a hint,
/// every such key fits into the longest key of the storage engine (65,535 bytes).
pub const KEY_BYTES_MAX: usize = 32_000;

/// The maximum size of an index term or the name of an index, in bytes. Together with the key, it must also fit into the
/// longest key of the storage engine: see [`index_key_fits`](crate::index_key_fits).
pub const TERM_BYTES_MAX: usize = 32_000;

/// The storage engine cannot hold a longer key.
pub const DISK_KEY_BYTES_MAX: usize = 65_535;

/// This is larger than the limit of one coordinator, because all versions of coordinators that did not know of each
/// other must fit into one record. Otherwise these records could never be merged.
pub const SIBLINGS_MAX: usize = 16 * cartwheel_core::version::SIBLINGS_MAX;

/// The maximum number of actors in a causal past, or in the clock of a data type. A clock gains at most one for each start of a home.
pub const VECTOR_ENTRIES_MAX: usize = 1 << 21;

/// The maximum number of elements in a set, and of fields in a map. The limit of a record in bytes comes first.
pub const ELEMENTS_MAX: usize = 1 << 25;

/// The maximum number of recent requests that one actor remembers for a counter.
pub const RECENT_REQUESTS_MAX: usize = cartwheel_core::internal::KEPT_REQUESTS_MAX;

/// The maximum number of contexts for which the deferred removals of a value wait. It is larger than the limit of one replica,
/// because the deferred removals of several replicas are merged.
pub const DEFERRED_CONTEXTS_MAX: usize = 64 * cartwheel_core::datatype::DEFERRED_MAX;

/// The maximum number of deferred removals that wait for the same context.
pub const DEFERRED_REMOVALS_MAX: usize = 64 * cartwheel_core::datatype::DEFERRED_MAX;

/// The maximum number of nodes in a list, for example the homes with a hint for a key, or the nodes that met a quorum.
pub const NODES_MAX: usize = 4_096;

pub const CLUSTER_BYTES_MAX: usize = 4 << 20;

/// The maximum number of members that a cluster has ever had, including former ones. The same limit applies to staged
/// changes.
pub const MEMBERS_MAX: usize = NODES_MAX;

/// The maximum number of buckets with properties. It is larger than the limit of the core: during a network partition, each
/// side can set properties, and after it all of them are kept.
pub const BUCKETS_MAX: usize = 4 * cartwheel_core::bucket::PROPS_BUCKETS_MAX;

/// This limit for bucket types is larger than the limit of the core for the same reason as [`BUCKETS_MAX`].
pub const TYPES_MAX: usize = 4 * cartwheel_core::bucket::TYPES_MAX;

/// The maximum number of entries that the cluster stores for the nodes without interpreting them. It is larger than the limit
/// of the core for the same reason as [`BUCKETS_MAX`].
pub const METADATA_MAX: usize = 4 * cartwheel_core::membership::METADATA_ENTRIES_MAX;

/// The maximum size of a failure-detection message, in bytes. The core encodes these messages itself.
pub const SWIM_BYTES_MAX: usize = 1_400;

/// The maximum number of operations in one report of a link.
pub const OPS_IN_TRANSIT_MAX: usize = 4_096;

/// The maximum size of the name of a member or a zone, in bytes.
pub const NAME_BYTES_MAX: usize = 255;

pub const ADDRESS_BYTES_MAX: usize = 1_024;

/// The maximum number of stores that a member has ever had.
pub const STORES_MAX: usize = 1_024;

/// The maximum number of known boots of one store with the same number. There is more than one only if the store was copied.
pub const LIVES_MAX: usize = 1_024;

pub const PARTITIONS_MAX: usize = 1 << 16;

/// The maximum number of keys in one step of an exchange.
pub const KEYS_PER_STEP_MAX: usize = 65_536;

/// All keys of both sides can differ.
pub const KEYS_DIFFERING_MAX: usize = 2 * KEYS_PER_STEP_MAX;
