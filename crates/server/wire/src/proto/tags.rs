//! The numbers of the fields that are encoded by hand, each named after its message and field.

/// The only field of each list message, such as `VersionList`.
pub const LIST_ITEMS: u32 = 1;

// common.proto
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
pub const REPLICA_READ_REPLY: u32 = 3;
pub const REPLICA_WRITE: u32 = 4;
pub const READ_REPLY_SIBLINGS: u32 = 1;
pub const WRITE_SIBLINGS: u32 = 2;

// record.proto
pub const VERSION_DATA: u32 = 6;
