//! The numbers of the fields that are encoded by hand, each named after its message and field.

/// The only field of each list message, such as `VersionList`.
pub const LIST_ITEMS: u32 = 1;

// common.proto
pub const KEY_BUCKET_TYPE: u32 = 1;
pub const KEY_BUCKET: u32 = 2;
pub const KEY_KEY: u32 = 3;
pub const VERSION_VECTOR_LATEST: u32 = 2;
pub const VERSION_VECTOR_RECEIPTS: u32 = 3;

// datatype.proto
pub const ELEMENT_VALUE: u32 = 1;
pub const ELEMENT_DOTS: u32 = 2;

// forward.proto
pub const FORWARD_REQUEST: u32 = 2;
pub const FORWARDED_PUT_DATA: u32 = 8;

// input.proto
pub const INPUT_CLIENT: u32 = 1;
pub const INPUT_PEER: u32 = 2;
pub const INPUT_STORAGE: u32 = 3;
pub const CLIENT_REQUEST_PUT: u32 = 7;
pub const PUT_DATA: u32 = 8;
pub const PEER_FROM: u32 = 1;
pub const PEER_MESSAGE: u32 = 2;
pub const COMPLETION_TICKET: u32 = 1;
pub const COMPLETION_READ: u32 = 2;
pub const COMPLETION_APPLIED: u32 = 3;
pub const STATE_CHANGE_SIBLINGS: u32 = 1;
pub const STATE_CHANGE_DOT: u32 = 2;
pub const STATE_CHANGE_NEW_HINTS: u32 = 3;

// message.proto
pub const ENVELOPE_REPLICA: u32 = 1;
pub const ENVELOPE_FORWARD: u32 = 2;
pub const ENVELOPE_LIVENESS: u32 = 3;
pub const ENVELOPE_ANTI_ENTROPY: u32 = 4;
pub const ENVELOPE_MEMBERSHIP: u32 = 5;
pub const ENVELOPE_REAP: u32 = 6;
pub const ENVELOPE_SWIM: u32 = 7;
pub const ENVELOPE_LISTING: u32 = 8;
pub const ENVELOPE_LEASE: u32 = 9;
pub const ENVELOPE_LINK: u32 = 10;
pub const ENVELOPE_DOTS: u32 = 11;
pub const REPLICA_OP: u32 = 1;
pub const REPLICA_READ: u32 = 2;
pub const REPLICA_READ_REPLY: u32 = 3;
pub const REPLICA_WRITE: u32 = 4;
pub const REPLICA_WRITE_REPLY: u32 = 5;
pub const REPLICA_CONFIRM: u32 = 6;
pub const REPLICA_DIGEST_REPLY: u32 = 7;
pub const READ_DIGEST_REPLY_BYTES_MIN: u32 = 4;
pub const READ_REPLY_SIBLINGS: u32 = 1;
pub const READ_REPLY_ERROR: u32 = 2;
pub const READ_REPLY_IS_BEHIND: u32 = 3;
pub const WRITE_KEY: u32 = 1;
pub const WRITE_SIBLINGS: u32 = 2;
pub const WRITE_HINT: u32 = 3;
pub const WRITE_FENCE: u32 = 4;
pub const WRITE_PUT_AT: u32 = 5;
pub const WRITE_IS_CONDITIONAL: u32 = 6;
pub const WRITE_REPLY_HELD: u32 = 1;
pub const WRITE_REPLY_ERROR: u32 = 2;
pub const WRITE_REPLY_FENCED: u32 = 3;

// record.proto
pub const RECORD_SIBLINGS: u32 = 1;
pub const VERSION_DOT: u32 = 1;
pub const VERSION_PAST: u32 = 2;
pub const VERSION_REQUEST_HIGH: u32 = 3;
pub const VERSION_REQUEST_LOW: u32 = 4;
pub const VERSION_WRITTEN_AT: u32 = 5;
pub const VERSION_DATA: u32 = 6;
pub const VERSION_TOMBSTONE: u32 = 7;
pub const VERSION_DATA_TYPE: u32 = 8;
pub const VERSION_EXPIRY: u32 = 9;
pub const VERSION_REMOVED: u32 = 10;
