//! Serves the requests for keys of both APIs, in the steps that each needs. The production node and the simulator of applications
//! run the same functions, each on its own [`Node`].

pub mod http;
pub mod pb;

use std::time::Duration;

use ::http::StatusCode;
use cartwheel_core::datatype::{DEPTH_MAX, Refusal};
use cartwheel_core::id::RequestId;
use cartwheel_core::version::{Context, Policy};
use cartwheel_core::{Answer, ClientError, ClientOp, Key, Quorum, ReadOptions};

use crate::http::Defaults;
use crate::props::{Owner, OwnerProps};

/// The node behind an API.
#[expect(async_fn_in_trait, reason = "each caller knows its node, and so whether the futures are `Send`")]
pub trait Node {
    fn defaults(&self) -> &Defaults;

    fn value_bytes_max(&self) -> usize;

    /// Creates an id for a request without one. Riak's own clients never send an id.
    fn new_request_id(&self) -> RequestId;

    /// Passes a request to the core, and returns what [`Answer::shown_to_client`] makes of its answer.
    async fn submit(
        &self,
        request: RequestId,
        key: &Key,
        op: ClientOp,
        timeout: Option<Duration>,
    ) -> Result<Answer, ClientError>;

    /// Returns `None` if the bucket type does not exist.
    async fn props(&self, owner: &Owner) -> Result<Option<OwnerProps>, Unavailable>;
}

/// The node cannot answer a question about its cluster now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unavailable {
    pub status: StatusCode,
    pub message: String,
}

/// Reads the versions that a delete without a context must replace. A delete is a write, so it must not fail because R nodes
/// do not have the key. Unless the client insists on a quorum, one copy is enough then.
async fn read_for_delete(
    node: &impl Node,
    request: RequestId,
    key: &Key,
    read: ClientOp,
    timeout: Option<Duration>,
) -> Result<Answer, ClientError> {
    let result = node.submit(request, key, read.clone(), timeout).await;
    let (Err(ClientError::QuorumUnmet { got: 1.., .. }), ClientOp::Get(options)) = (&result, read) else {
        return result;
    };
    if options.r != Quorum::Default {
        return result;
    }
    // One home without the key does not prove that there is nothing to delete.
    let options = ReadOptions { r: Quorum::One, notfound_ok: Some(false), ..options };
    node.submit(request, key, ClientOp::Get(options), timeout).await.or(result)
}

/// Changes a data type. With `returns_value`, the answer has its new value. The coordinator of the change may have missed
/// earlier changes while it was down, so that value also includes what a get finds.
pub async fn update(
    node: &impl Node,
    request: RequestId,
    key: &Key,
    change: ClientOp,
    timeout: Option<Duration>,
    returns_value: bool,
) -> Result<Answer, ClientError> {
    let ClientOp::Update { op, options, .. } = &change else {
        return node.submit(request, key, change, timeout).await;
    };
    // The core checks this, too. But the flight recorder could not read back a deeper operation.
    if op.depth() > DEPTH_MAX {
        return Err(ClientError::Refused(Refusal::TooDeep { max: DEPTH_MAX }));
    }
    let read = ClientOp::Get(ReadOptions { n: options.n, ..ReadOptions::default() });
    let changed = node.submit(request, key, change, timeout).await?;
    if !returns_value {
        return Ok(changed);
    }
    let Ok(found) = node.submit(node.new_request_id(), key, read, timeout).await else {
        // An error would say that the change has failed.
        return Ok(changed);
    };
    let mut seen = changed.context().0;
    seen.join(&found.context().0);
    let siblings = changed.siblings.merge(&found.siblings, Policy::KeepSiblings);
    Ok(Answer { siblings, seen: Some(Context(seen)), ..changed })
}
