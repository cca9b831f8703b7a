//! The messages with which a node passes a put to its coordinator.

use core::time::Duration;

use crate::io::boundary::Answer;
use crate::io::boundary::reply::ClientError;
use crate::io::quorum::Needs;
use crate::model::datatype::RemovedCounts;
use crate::model::id::{OpId, RequestId};
use crate::model::key::Key;
use crate::model::record::{Condition, WriteContent};
use crate::model::time::WallTime;
use crate::model::version::{Context, Dot, Expiry};

/// A message between the node that received a client's put and the coordinator that it chose. The coordinator
/// echoes the forwarder's `op` in its replies.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum ForwardMessage {
    /// Asks the receiver to coordinate a put immediately. Only planted bugs send this.
    Request {
        op: OpId,
        /// The client's request ID, which stays the same however often the put is forwarded.
        request: RequestId,
        key: Key,
        /// The versions that the client had seen.
        context: Context,
        /// The timestamp from the forwarder. The write keeps it, so that a delay does not make it look newer.
        written_at: WallTime,
        value: WriteContent,
        needs: Needs,
        time_left: Duration,
        expiry: Expiry,
        read_counts: Option<RemovedCounts>,
        condition: Option<Condition>,
        keeps_expiry: bool,
    },
    /// The sender is coordinating the put, and has no result yet.
    Accepted { op: OpId },
    /// The put has succeeded or failed.
    Reply {
        op: OpId,
        result: Result<Answer, ClientError>,
    },
    /// Asks whether the receiver is ready to coordinate a put. It has the same fields as `Request`.
    Offer {
        op: OpId,
        request: RequestId,
        key: Key,
        context: Context,
        written_at: WallTime,
        value: WriteContent,
        needs: Needs,
        time_left: Duration,
        expiry: Expiry,
        read_counts: Option<RemovedCounts>,
        condition: Option<Condition>,
        keeps_expiry: bool,
    },
    /// The sender will execute the offered put when it gets `ticket` back, and not before.
    Ready { op: OpId, ticket: OpId },
    /// The sender declines the offer.
    Declined { op: OpId, error: ClientError },
    /// Tells the receiver, and no other node, to execute the put. The sender repeats this until it has a
    /// result. The reply is `Accepted`, `Reply` or `Ended`.
    Proceed { op: OpId, ticket: OpId, key: Key },
    /// The sender will never use this ticket.
    Withdraw { op: OpId, ticket: OpId },
    /// The sender is not working on the put, and has no result for it. It may have executed the put, in which
    /// case it may remember the dot.
    Ended { op: OpId, dot: Option<Dot> },
}
