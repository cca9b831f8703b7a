//! The retry loop: selects a node for each attempt, and decides whether and when to retry.
//!
//! A write carries a [`RequestId`](crate::RequestId), which a node remembers after applying the write. An
//! attempt that may have been applied is *in doubt*. [`RetryPolicy::after`] has the rule for the next one.

use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
pub(crate) use cartwheel_core::retry::RetryPolicy;
use cartwheel_core::retry::{ATTEMPT_TIMEOUT, FailureKind, NextAttempt};
use cartwheel_riak::ErrorCode;
use cartwheel_riak::pb::code;
use cartwheel_riak::pb::frame::{self, Frame};
use cartwheel_riak::pb::message::{CodedMessage, RpbErrorResp};
use tokio::time::sleep;

use crate::builder::CONNECT_TIMEOUT;
use crate::client::ClientInner;
use crate::connection::{ConnectError, decode_error, encode_empty};
use crate::deadline::{Deadline, Timeouts, instant_after};
use crate::error::{Error, Fate};
use crate::name::nodes_of;
use crate::node::{Lease, Node};
use crate::simulation::random_bytes;

const BACKOFF_DOUBLINGS_MAX: u32 = 8;

/// Encodes a retry, given the number of earlier attempts that are in doubt.
type EncodeRetry = Box<dyn Fn(u32) -> Bytes + Send + Sync>;

fn encode(message: &impl CodedMessage) -> Bytes {
    let mut frame = BytesMut::new();
    frame::put_request(&mut frame, message);
    frame.freeze()
}

pub(crate) struct Call {
    frame: Bytes,
    /// `None` if all attempts are identical.
    encode_retry: Option<EncodeRetry>,
    retry: RetryPolicy,
    /// The timeout for all attempts combined, or `None` to use the client's default.
    pub timeout: Option<Duration>,
}

impl Call {
    pub fn new<M: CodedMessage>(message: &M, retry: RetryPolicy, timeout: Option<Duration>) -> Self {
        Self {
            frame: encode(message),
            encode_retry: None,
            retry,
            timeout,
        }
    }

    /// Makes each retry carry the number of earlier attempts that may have been applied, so that it can
    /// supersede them. `message` builds the request for a given number.
    ///
    /// No other put or delete may use the same ID, because a retry would supersede that write too.
    pub fn number_attempts<M: CodedMessage>(&mut self, message: impl Fn(u32) -> M + Send + Sync + 'static) {
        if self.retry == RetryPolicy::Named {
            self.retry = RetryPolicy::Numbered;
        }
        self.encode_retry = Some(Box::new(move |in_doubt| encode(&message(in_doubt))));
    }

    fn frame(&self, in_doubt: u32) -> Bytes {
        match &self.encode_retry {
            Some(encode_retry) if in_doubt > 0 => encode_retry(in_doubt),
            _ => self.frame.clone(),
        }
    }

    pub fn without_body(code: u8) -> Self {
        Self {
            frame: encode_empty(code).freeze(),
            encode_retry: None,
            retry: RetryPolicy::Read,
            timeout: None,
        }
    }

    /// Returns the fate of an attempt that was sent but got no response.
    pub fn fate(&self) -> Fate {
        if self.retry == RetryPolicy::Read {
            Fate::NotDone
        } else {
            Fate::Unknown
        }
    }
}

type Failure = (Error, FailureKind);

impl ClientInner {
    /// Sends `call` until `read` accepts the first frame of a response. More frames may follow on the
    /// returned connection.
    pub async fn call<T>(
        &self,
        call: &Call,
        deadline: &mut Deadline,
        read: impl Fn(Frame) -> Result<T, String>,
    ) -> Result<(T, Lease), Error> {
        if deadline.has_passed() {
            return Err(deadline.error(Fate::NotDone));
        }

        let mut pinned_node: Option<Arc<Node>> = None;
        let mut in_doubt = 0;
        let mut silences = 0;
        let mut attempt = 0;
        let mut tried = Vec::new();
        loop {
            attempt += 1;
            let mut node = pinned_node.take().unwrap_or_else(|| self.choose_node(&tried));
            let mut timeouts = self.attempt_timeouts(call, *deadline, attempt, tried.len(), silences);
            let result = send_once(&mut node, &tried, call, in_doubt, &mut timeouts, &read).await;
            *deadline = timeouts.deadline;
            let (error, kind) = match result {
                Ok(response) => return Ok(response),
                Err(failure) => failure,
            };

            tried.push(Arc::clone(&node));
            if is_silence(&error) {
                silences += 1;
            }
            // Otherwise a few nodes that are down could use up the attempts, although others would answer.
            let is_free = matches!(error, Error::Unreachable { .. }) && self.has_untried_node(&tried);
            attempt -= u32::from(is_free);

            // This also increments `in_doubt` if the attempt may have been applied.
            let next = call.retry.after(kind, &mut in_doubt);
            let must_stay = next == NextAttempt::SameNode;
            pinned_node = must_stay.then_some(node);

            // Give the nodes some time to recover, unless another one is available.
            let can_retry_at_once = is_free || (!must_stay && self.has_node_left(attempt));
            let pause = if can_retry_at_once {
                Duration::ZERO
            } else {
                self.pause(attempt)
            };

            let is_exhausted = attempt >= self.limits.attempts || instant_after(pause) >= deadline.at;
            if next == NextAttempt::None || is_exhausted {
                return Err(if in_doubt > 0 {
                    error.with_unknown_fate()
                } else {
                    error
                });
            }

            if !can_retry_at_once {
                sleep(pause).await;
            }
        }
    }

    fn has_node_left(&self, attempts_made: u32) -> bool {
        let nodes = nodes_of(&self.names);
        (attempts_made as usize) < nodes.len() && nodes.iter().any(|node| node.backoff().is_zero())
    }

    fn has_untried_node(&self, tried: &[Arc<Node>]) -> bool {
        let is_untried = |node: &Arc<Node>| !tried.iter().any(|tried| Arc::ptr_eq(tried, node));
        nodes_of(&self.names).iter().any(is_untried)
    }

    /// Returns the timeouts for an attempt. `failures` counts the earlier ones, free or not, and `silences` those whose
    /// node was silent or unreachable.
    fn attempt_timeouts(
        &self,
        call: &Call,
        deadline: Deadline,
        attempt: u32,
        failures: usize,
        silences: usize,
    ) -> Timeouts {
        // Giving up on a node early only helps if another one can be tried. A single address may be a balancer's.
        let has_other_node = |tried: usize| {
            attempt < self.limits.attempts && (tried < 2 || tried < nodes_of(&self.names).len())
        };
        let default_connect = has_other_node(failures + 1).then_some(CONNECT_TIMEOUT);
        let can_retry = call.retry.after(FailureKind::NoResponse, &mut 0) != NextAttempt::None;
        let default_silence = (can_retry && has_other_node(silences + 1)).then_some(ATTEMPT_TIMEOUT);

        Timeouts {
            deadline,
            connect: self.limits.connect_timeout.or(default_connect),
            silence: self.limits.attempt_timeout.or(default_silence),
        }
    }

    /// Selects the node for the next attempt: the available node with the fewest requests in flight, with
    /// ties broken round-robin. If none is available, selects the node with the shortest backoff. Also pings
    /// the other failed nodes that are due.
    ///
    /// The nodes that the call has `tried` come last, in that order, because one that refuses at once always
    /// has the fewest requests.
    fn choose_node(&self, tried: &[Arc<Node>]) -> Arc<Node> {
        for name in &self.names {
            name.look_up_if_due();
        }

        let mut nodes = nodes_of(&self.names);
        let count = nodes.len();
        let first = self.selections.fetch_add(1, Ordering::Relaxed) % count;
        let candidates = (0..count).map(|step| (first + step) % count);
        let rank = |index: &usize| {
            let node = &nodes[*index];
            let backoff = node.backoff();
            let has_failed = !backoff.is_zero();
            let last_attempt = tried.iter().rposition(|tried| Arc::ptr_eq(tried, node));
            (has_failed, last_attempt, backoff, node.load())
        };
        let chosen = nodes.remove(candidates.min_by_key(rank).unwrap_or(0));

        for node in &nodes {
            node.ping_if_due();
        }
        chosen
    }

    /// Returns the delay after an attempt: exponential backoff with jitter, so that clients that failed
    /// together do not all retry together.
    fn pause(&self, attempt: u32) -> Duration {
        let doublings = attempt.saturating_sub(1).min(BACKOFF_DOUBLINGS_MAX);
        let longest = self.limits.backoff.saturating_mul(1 << doublings);

        let [random] = random_bytes();
        let jitter = longest / 2 / u32::from(u8::MAX) * u32::from(random);
        longest / 2 + jitter
    }
}

/// Makes one attempt. It replaces `node` if that takes no connection, and another of the same name does.
async fn send_once<T>(
    node: &mut Arc<Node>,
    tried: &[Arc<Node>],
    call: &Call,
    in_doubt: u32,
    timeouts: &mut Timeouts,
    read: &impl Fn(Frame) -> Result<T, String>,
) -> Result<(T, Lease), Failure> {
    let mut tried = Some(tried);
    loop {
        let current = Arc::clone(node);
        let request = current.begin_request();
        let result = match current.lease(*timeouts, tried.take()).await {
            Ok(lease) => exchange(&current, lease, call, in_doubt, timeouts, read).await,
            Err(ConnectError::Elsewhere(other)) => {
                request.end();
                *node = other;
                continue;
            }
            Err(error) => Err(connect_failure(&current, error)),
        };
        request.end();
        return result;
    }
}

/// Marks the node as failed if it does not respond properly.
async fn exchange<T>(
    node: &Node,
    mut lease: Lease,
    call: &Call,
    in_doubt: u32,
    timeouts: &mut Timeouts,
    read: &impl Fn(Frame) -> Result<T, String>,
) -> Result<(T, Lease), Failure> {
    let fate = call.fate();
    let broken = |source| Error::Broken {
        node: node.address.clone(),
        source,
        fate,
    };
    let error = match lease.connection.exchange(&call.frame(in_doubt), timeouts).await {
        Ok(Frame {
            code: code::ERROR_RESP,
            body,
        }) => {
            let message = decode_error(body);
            if !message.ends_connection() {
                lease.release();
            }
            return Err((Error::of_message(&message, fate), failure_kind(&message)));
        }
        Ok(frame) => match read(frame) {
            Ok(response) => return Ok((response, lease)),
            Err(what) => Error::Protocol { what, fate },
        },
        Err(source) if source.kind() == io::ErrorKind::TimedOut => timeouts.error(fate),
        Err(source) if source.kind() == io::ErrorKind::InvalidData => broken(source),
        Err(source) => {
            // A healthy node may have closed a pooled connection while it was idle.
            if !lease.is_reused {
                node.mark_failed();
            }
            return Err((broken(source), FailureKind::MaybeExecuted));
        }
    };

    node.mark_failed();
    Err((error, FailureKind::NoResponse))
}

fn is_silence(error: &Error) -> bool {
    matches!(
        error,
        Error::TimedOut { after: Some(_), .. } | Error::Unreachable { .. }
    )
}

fn connect_failure(node: &Node, error: ConnectError) -> Failure {
    let node = node.address.clone();
    match error {
        ConnectError::Unreachable(error) => {
            let why = error.to_string();
            (Error::Unreachable { node, why }, FailureKind::NotExecuted)
        }
        ConnectError::Elsewhere(_) => {
            let why = "it accepts no connection".to_owned();
            (Error::Unreachable { node, why }, FailureKind::NotExecuted)
        }
        ConnectError::Tls(why) => (Error::NotLetIn { node, why }, FailureKind::NotExecuted),
        ConnectError::AllInUse => {
            let why = "all connections to it are in use".to_owned();
            (Error::Unreachable { node, why }, FailureKind::NotExecuted)
        }
        ConnectError::Rejected(why) => (Error::NotLetIn { node, why }, FailureKind::Permanent),
        ConnectError::Overloaded(text) => (Error::Overloaded(text), FailureKind::NotExecuted),
    }
}

fn failure_kind(message: &RpbErrorResp) -> FailureKind {
    use ErrorCode::{
        NotServing, Overloaded, QuorumUnmet, Starting, Stopping, StorageFailed, Timeout, Uncovered,
    };
    match message.error_code() {
        Timeout | QuorumUnmet | Stopping if message.may_be_done() => FailureKind::MaybeExecuted,
        Timeout | QuorumUnmet | Stopping | Overloaded | NotServing | Starting | StorageFailed | Uncovered => {
            FailureKind::NotExecuted
        }
        _ => FailureKind::Permanent,
    }
}
