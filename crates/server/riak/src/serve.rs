//! Serves keys and properties for both APIs, in a sequence of steps. The production node and the application
//! simulator run the same functions, each with its own [`Node`].

pub mod http;
pub mod pb;
#[cfg(test)]
mod tests;

use std::time::Duration;

use ::http::StatusCode;
use cartwheel_core::bucket::Bucket;
use cartwheel_core::datatype::{DEPTH_MAX, Refusal};
use cartwheel_core::id::RequestId;
use cartwheel_core::membership::PlanError;
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Expiry, Policy};
use cartwheel_core::{AdminOp, Answer, ClientError, ClientOp, Key, Quorum, ReadOptions};

use crate::http::Defaults;
use crate::props::{Owner, OwnerProps};
use crate::{ErrorCode, Fill, node_confirms};

/// The node behind an API.
#[expect(
    async_fn_in_trait,
    reason = "each caller knows its node, and so whether the futures are `Send`"
)]
pub trait Node {
    fn defaults(&self) -> &Defaults;

    fn value_bytes_max(&self) -> usize;

    /// Generates an ID for a request without one. Riak's own clients never send an ID.
    fn new_request_id(&self) -> RequestId;

    /// Passes a request to the core, and returns its answer as filtered by [`Answer::shown_to_client`].
    async fn execute(&self, step: Step) -> Result<Reply, Failure>;

    /// Returns `None` if the bucket type does not exist.
    async fn props(&self, owner: &Owner) -> Result<Option<OwnerProps>, Unavailable>;

    /// Runs `op`, which sets or resets the properties of `owner`.
    async fn change_props(&self, owner: &Owner, op: AdminOp) -> Result<(), ChangeError>;
}

/// The reason why properties were not changed.
#[derive(Debug)]
pub struct ChangeError {
    /// The core's error, if the request reached it.
    pub cause: Option<Box<PlanError>>,
    /// The response to use if Riak has none for `cause`.
    pub fallback: Unavailable,
}

/// One request to the core. A client request can take several steps.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    pub request: RequestId,
    pub key: Key,
    pub op: ClientOp,
    pub timeout: Option<Duration>,
    /// Whether this is a read that the client has not asked for, so that its success is not that of a request.
    pub is_part_of_write: bool,
}

impl Step {
    pub fn new(request: RequestId, key: &Key, op: ClientOp, timeout: Option<Duration>) -> Self {
        Self {
            request,
            key: key.clone(),
            op,
            timeout,
            is_part_of_write: false,
        }
    }

    fn part_of_write(self) -> Self {
        Self {
            is_part_of_write: true,
            ..self
        }
    }

    /// Forbids a sloppy read: if this is a get, fallbacks that do not have the key do not count towards the
    /// quorum.
    #[must_use]
    pub fn without_sloppy_read(mut self) -> Self {
        if let ClientOp::Get(options) = &mut self.op {
            options.is_for_write = true;
        }
        self
    }

    /// Sets the [`bytes_max`](ReadOptions::bytes_max) of a get.
    #[must_use]
    pub fn reading_at_most(mut self, bytes: usize) -> Self {
        if let ClientOp::Get(options) = &mut self.op {
            options.bytes_max = u32::try_from(bytes).ok();
        }
        self
    }

    fn after_attempts(self, earlier: u32) -> Self {
        Self {
            op: after_attempts(self.op, self.request, earlier),
            ..self
        }
    }

    /// Fixes the expiry of a put, in microseconds since 1970.
    fn expiring_at(mut self, time_us: Option<u64>) -> Self {
        if let ClientOp::Put { options, .. } = &mut self.op {
            options.expires_at = time_us.map(|time_us| Expiry(WallTime(time_us)));
        }
        self
    }

    async fn execute(mut self, node: &impl Node) -> Result<Reply, Failure> {
        if let Some(word) = node_confirms::take_word(&mut self.op) {
            let props = Box::pin(node.props(&Owner::Bucket(Bucket::of(&self.key)))).await;
            let props = props
                .or(Err(ClientError::NotAMember))?
                .ok_or(ClientError::NoType)?;
            node_confirms::apply_word(&mut self.op, word, &props.effective_props);
        }
        node.execute(self).await
    }

    /// Executes the step. A get applies no write, so its failure always counts as not applied.
    pub async fn run(self, node: &impl Node) -> Result<Answer, Failure> {
        let is_get = matches!(self.op, ClientOp::Get(_));
        match self.execute(node).await {
            Ok(reply) => Ok(reply.answer),
            Err(failure) => Err(Failure {
                is_not_applied: is_get || failure.is_not_applied,
                ..failure
            }),
        }
    }
}

/// Marks a write as a retry after `earlier` attempts that may have been executed.
fn after_attempts(mut op: ClientOp, request: RequestId, earlier: u32) -> ClientOp {
    if earlier == 0 {
        return op;
    }

    match &mut op {
        ClientOp::Put { context, .. } => *context = std::mem::take(context).with_attempt(request, earlier),
        // An update with an empty context stays unmarked. The attempt is carried in the context, and if that
        // has nothing else, the core assumes that the client sent no context at all.
        ClientOp::Update { context, .. } if context.as_ref().is_none_or(|context| !context.0.is_empty()) => {
            *context = Some(context.take().unwrap_or_default().with_attempt(request, earlier));
        }
        _ => {}
    }
    op
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reply {
    pub answer: Answer,
    /// The number of the key's homes in [`Answer::by`].
    pub homes: u8,
}

/// The error of a step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    pub error: ClientError,
    /// Whether the step is known to have had no effect, whatever the kind of `error`.
    pub is_not_applied: bool,
}

impl Failure {
    /// Returns whether the response must say that nothing was applied, because the error's code leaves that
    /// open.
    fn needs_mark(&self) -> bool {
        self.is_not_applied && ErrorCode::from(&self.error).may_be_done()
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        Self {
            error,
            is_not_applied: false,
        }
    }
}

impl From<Failure> for crate::pb::Refusal {
    fn from(failure: Failure) -> Self {
        if failure.needs_mark() {
            Self::NotApplied(failure.error)
        } else {
            Self::Failed(failure.error)
        }
    }
}

/// The node cannot currently provide information about its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unavailable {
    pub status: StatusCode,
    pub code: ErrorCode,
    pub message: String,
}

impl From<Unavailable> for crate::pb::Refusal {
    fn from(why: Unavailable) -> Self {
        Self::Other(why.code, why.message)
    }
}

/// Runs a get whose result the client sees.
async fn read(node: &impl Node, get: Step, fill: Fill) -> Result<Reply, Failure> {
    match fill {
        Fill::Default => get.execute(node).await,
        Fill::Never => get.without_sloppy_read().execute(node).await,
        Fill::WithSiblings => {
            let reply = get.clone().execute(node).await?;
            if usize::from(reply.homes) == reply.answer.by.len() {
                return Ok(reply);
            }

            // A fallback has answered, so the read may have missed a value. Unless the bucket keeps siblings,
            // the client's next write would discard that value.
            match node.props(&Owner::Bucket(Bucket::of(&get.key))).await {
                Ok(Some(props)) if props.effective_props.policy == Policy::KeepSiblings => Ok(reply),
                _ => get.without_sloppy_read().execute(node).await,
            }
        }
    }
}

/// Reads the versions that a delete without a context must replace. A delete is a write, so it must not fail
/// just because fewer than R nodes have the key. In that case one replica is enough, unless the client set a
/// quorum explicitly.
async fn read_for_delete(node: &impl Node, read: Step) -> Result<Answer, Failure> {
    let result = read.clone().without_sloppy_read().run(node).await;
    let Err(Failure {
        error: ClientError::QuorumUnmet { got: 1.., .. },
        ..
    }) = &result
    else {
        return result;
    };
    let ClientOp::Get(options) = &read.op else {
        return result;
    };
    if options.r != Quorum::Default {
        return result;
    }

    // One home without the key does not prove that there is nothing to delete.
    let options = ReadOptions {
        r: Quorum::One,
        notfound_ok: Some(false),
        ..*options
    };
    let retry = Step {
        op: ClientOp::Get(options),
        ..read
    };
    // If the retry fails too, the client gets the original error.
    retry.without_sloppy_read().run(node).await.or(result)
}

/// Updates a data type. With `returns_value`, the key's first home applies the update, so that concurrent callers each
/// get the value with their own update and the earlier ones.
pub async fn update(
    node: &impl Node,
    request: RequestId,
    key: &Key,
    mut change: ClientOp,
    timeout: Option<Duration>,
    returns_value: bool,
) -> Result<Answer, Failure> {
    if let ClientOp::Update { op, options, .. } = &mut change {
        // The core checks this too, but the flight recorder could not read back a deeper operation.
        if op.depth() > DEPTH_MAX {
            return Err(ClientError::Refused(Refusal::TooDeep { max: DEPTH_MAX }).into());
        }
        options.is_ordered = returns_value;
    }
    Step::new(request, key, change, timeout).run(node).await
}
