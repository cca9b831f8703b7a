//! Data types (CRDTs): values that the cluster merges without the client's help.
//!
//! A handle collects operations. [`store`](DataType::store) sends them together, and
//! [`fetch`](DataType::fetch) reads the value. `store` also returns the whole value, so change a large one
//! with [`submit`](DataType::submit).
//!
//! Removals (of an element or a field, and disabling a flag) only affect what the client has *read*. They
//! need a context, which the handle keeps from the values that `fetch` and `store` have returned, even from
//! different sides of a partition. If the program has never called `fetch`, and removes something that the
//! handle has not seen, `store` reads the value first.

mod kind;
mod map;
mod open_updates;
mod ops;
mod seen;

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use bytes::Bytes;
use cartwheel_riak::Fill;
use cartwheel_riak::pb::message::{DtFetchReq, DtFetchResp, DtOp, DtUpdateReq, DtUpdateResp, DtValue};

pub use self::kind::{CounterKind, GSetKind, HllKind, Kind, MapKind, SetKind};
pub use self::map::{FieldType, MapOps, MapValue};
pub use self::ops::{CounterOps, ElementOps, FlagOps, RegisterOps, SetOps};

pub(crate) use self::open_updates::OpenUpdates;
use self::seen::Seen;
use crate::bucket::Bucket;
use crate::call::{Call, RetryPolicy};
use crate::client::{Client, decode, written_key};
use crate::error::{Error, Fate};
use crate::options::setters;
use crate::request_id::RequestId;

/// A signed 64-bit number. Concurrent updates are added up.
pub type Counter = DataType<CounterKind>;
/// A collection of distinct byte strings. If an element is added and removed concurrently, it stays in the
/// set.
pub type Set = DataType<SetKind>;
/// A map of counters, sets, registers, flags and maps.
pub type Map = DataType<MapKind>;
/// A grow-only set: elements cannot be removed.
pub type GSet = DataType<GSetKind>;
/// A HyperLogLog: an estimate of the number of distinct elements.
pub type Hll = DataType<HllKind>;

/// A handle for a value of a data type: the value that was last read, and the operations that have not been
/// sent yet.
///
/// ```
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let cluster = cartwheel_client::testing::TestCluster::start(1).await?;
/// # let client = cluster.client();
/// # let mut props = cartwheel_client::Props::default();
/// # props.datatype = Some("counter".into());
/// # cluster.create_bucket_type("counters", &props).await?;
/// let mut likes = client.bucket_type("counters").bucket("posts").counter("hello");
/// likes.increment(2).store().await?;
/// assert_eq!(likes.fetch().await?, Some(&2));
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct DataType<K: Kind> {
    bucket: Bucket,
    key: Option<Bytes>,
    seen: Seen<K::Value>,
    homes: Option<u32>,
    /// Whether the program has called [`fetch`](Self::fetch). The handle's own reads do not count.
    is_fetched: bool,
    pending: K::Ops,
    pending_id: Option<RequestId>,
    sends_context: bool,
    last_explicit: Option<ExplicitUpdate>,
    /// An update that was sent but not confirmed. The next [`store`](Self::store) first resends it with the
    /// same ID.
    unconfirmed: Option<(DtUpdateReq, RetryPolicy)>,
    /// The highest attempt number that the last update has used. The call raises it, because it may be
    /// dropped at any time.
    last_attempt: Arc<AtomicU32>,
    options: Options,
    /// How long the client waits for a whole call.
    timeout: Option<Duration>,
}

/// An update whose ID the program has set. If the program uses the ID again, the same context is sent,
/// because a newer one would also remove what was added in between.
#[derive(Clone)]
struct ExplicitUpdate {
    id: RequestId,
    context: Option<Bytes>,
}

/// What the caller of an update wants back.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Reply {
    Value,
    Nothing,
}

/// The request options, in their wire format.
#[derive(Clone, Copy, Default)]
struct Options {
    r: Option<u32>,
    pr: Option<u32>,
    w: Option<u32>,
    dw: Option<u32>,
    pw: Option<u32>,
    /// The timeout that is sent to the node, in milliseconds.
    timeout: Option<u32>,
    ttl: Option<u32>,
}

/// Defines two methods of [`Bucket`] for each data type: one for a given key, and one for a generated key.
macro_rules! constructors {
    ($($(#[$doc:meta])* $name:ident, $new_name:ident: $handle:ty;)+) => {
        impl Bucket {
            $(
                $(#[$doc])*
            pub fn $name(&self, key: impl Into<Bytes>) -> $handle {
                DataType::new(self.clone(), Some(key.into()))
            }

            /// Returns a handle for a new key, which the node generates in the first [`DataType::store`].
            /// [`DataType::key`] then returns the key.
            pub fn $new_name(&self) -> $handle {
                DataType::new(self.clone(), None)
            }
            )+
        }
    };
}

constructors! {
    /// Returns a handle for a counter. In buckets of the `default` type, this is a legacy Riak counter, which
    /// requires the `allow_mult` property.
    counter, new_counter: Counter;
    /// Returns a handle for a set. The bucket type must have the data type `set`.
    set, new_set: Set;
    /// Returns a handle for a map. The bucket type must have the data type `map`.
    map, new_map: Map;
    /// Returns a handle for a grow-only set. The bucket type must have the data type `gset`.
    gset, new_gset: GSet;
    /// Returns a handle for a HyperLogLog. The bucket type must have the data type `hll`.
    hll, new_hll: Hll;
}

impl<K: Kind> DataType<K> {
    fn new(bucket: Bucket, key: Option<Bytes>) -> Self {
        Self {
            bucket,
            key,
            seen: Seen::new(),
            homes: None,
            is_fetched: false,
            pending: K::Ops::default(),
            pending_id: None,
            sends_context: true,
            last_explicit: None,
            unconfirmed: None,
            last_attempt: Arc::default(),
            options: Options::default(),
            timeout: None,
        }
    }

    /// Returns the key, or `None` if the node has not generated it yet.
    pub fn key(&self) -> Option<&Bytes> {
        self.key.as_ref()
    }

    /// Returns the value from the last [`fetch`](Self::fetch) or [`store`](Self::store), or `None` if nothing
    /// has been read yet or the key does not exist.
    pub fn value(&self) -> Option<&K::Value> {
        self.seen.last_value.as_ref()
    }

    /// Returns how many primary replicas answered the last [`fetch`](Self::fetch). See
    /// [`Object::homes`](crate::Object::homes).
    pub fn homes(&self) -> Option<u32> {
        self.homes
    }

    /// Returns the pending operations, so that more can be added. [`store`](Self::store) sends them.
    pub fn edit(&mut self) -> &mut K::Ops {
        &mut self.pending
    }

    /// Sets the ID of the next update that [`store`](Self::store) sends. Use this to retry an increment with
    /// another handle, for example after a restart. Different updates need different IDs.
    pub fn request_id(&mut self, id: RequestId) -> &mut Self {
        self.pending_id = Some(id);
        self
    }

    /// Discards the pending operations, and any update that was sent but not confirmed.
    pub fn discard(&mut self) {
        self.pending = K::Ops::default();
        self.pending_id = None;
        self.unconfirmed = None;
    }

    /// Sends operations without a context, which saves the read before a removal.
    ///
    /// A removal then affects whatever the node finds, including other clients' additions that this handle
    /// has not seen. It fails with [`Error::NotPresent`] if there is nothing to remove.
    #[must_use]
    pub fn without_context(self) -> Self {
        Self {
            sends_context: false,
            ..self
        }
    }

    setters! {
        in options;
        /// Sets R: the number of replicas that must respond to a read.
        #[must_use]
        r: quorum,
        /// Sets PR: how many of the replicas that respond to a read must be primary replicas.
        #[must_use]
        pr: quorum,
        /// Sets W: the number of replicas that must store an update.
        #[must_use]
        w: quorum,
        /// Sets DW: the number of replicas that must store an update durably.
        #[must_use]
        dw: quorum,
        /// Sets PW: how many of the replicas that store an update must be primary replicas.
        #[must_use]
        pw: quorum,
        /// Sets the timeout for each `fetch` or `store`, including all its requests and retries.
        #[must_use]
        timeout: timeout,
        /// Sets how long after an update the entire value expires, rounded up to whole seconds. Zero means no
        /// expiry.
        #[must_use]
        ttl: seconds,
    }

    /// Reads the value. Returns `None` if the key does not exist.
    ///
    /// # Errors
    ///
    /// Fails like a [`Get`](crate::Get), and with [`Error::WrongType`] if the bucket has a different data
    /// type.
    pub async fn fetch(&mut self) -> Result<Option<&K::Value>, Error> {
        self.read(&self.bucket.client.clone(), Fill::Default).await?;
        self.is_fetched = true;
        Ok(self.seen.last_value.as_ref())
    }

    async fn read(&mut self, client: &Client, fill: Fill) -> Result<(), Error> {
        let Some(key) = self.key.clone() else {
            return Ok(());
        };

        let message = DtFetchReq {
            bucket: self.bucket.name.clone(),
            bucket_type: Bytes::copy_from_slice(self.bucket.bucket_type()),
            key,
            r: self.options.r,
            pr: self.options.pr,
            timeout: self.options.timeout,
            return_homes: Some(true),
            fill: Some(fill.into()),
            ..DtFetchReq::default()
        };
        let call = Call::new(&message, RetryPolicy::Read, self.timeout);
        let response: DtFetchResp = client.request(&call).await?;

        let kind = response.data_type;
        if kind != K::TYPE as i32 {
            let wanted = K::TYPE;
            return Err(Error::WrongType(format!(
                "the bucket has data type {kind}, not {wanted:?}"
            )));
        }

        self.homes = response.homes;
        self.seen.record(response.value.map(K::value), response.context);
        Ok(())
    }

    /// Sends the pending operations, and returns the resulting value.
    ///
    /// The operations are applied atomically. If there are none, this reads the value unless it has already
    /// been read.
    ///
    /// # Errors
    ///
    /// Fails like a [`Put`](crate::Put), with [`Error::WrongType`] if the bucket has a different data type,
    /// and with [`Error::NotPresent`] if something to be removed does not exist. Increments whose sum
    /// overflows `i64` are rejected. [`Error::CounterTooLarge`] means that the operations were applied, and
    /// the handle has dropped them.
    ///
    /// After any other error, the handle keeps the operations, so `store` can be called again. If they may
    /// already have been applied, they are resent with the same ID, so that nodes that remember the ID do not
    /// apply them twice. Until a node confirms them, all errors have [`Fate::Unknown`]. Use
    /// [`discard`](Self::discard) to drop the operations.
    ///
    /// There is one exception. If the nodes do not remember IDs (see
    /// [`named_writes`](crate::Builder::named_writes)), the handle drops operations that may have been
    /// applied and are not idempotent. The program then has to find out whether they were applied.
    pub async fn store(&mut self) -> Result<Option<&K::Value>, Error> {
        let client = self.bucket.client.within(self.timeout);
        if !self.flush(&client, Reply::Value).await? && self.seen.last_value.is_none() {
            self.read(&client, Fill::Default).await?;
        }
        Ok(self.seen.last_value.as_ref())
    }

    /// Sends the pending operations like [`store`](Self::store), but does not ask for the resulting value. So
    /// it costs as much for a large set or map as for a small one.
    ///
    /// The handle then forgets what it has read, as that lacks this update. Like a new handle, it has no
    /// [`value`](Self::value), and reads the key before the next removal.
    ///
    /// # Errors
    ///
    /// Fails like [`store`](Self::store), and can be called again in the same way.
    pub async fn submit(&mut self) -> Result<(), Error> {
        let client = self.bucket.client.within(self.timeout);
        self.flush(&client, Reply::Nothing).await?;
        self.seen = Seen::new();
        self.is_fetched = false;
        Ok(())
    }

    /// Sends the unconfirmed update and then the pending operations. Returns whether any were pending.
    async fn flush(&mut self, client: &Client, reply: Reply) -> Result<bool, Error> {
        if let Some((mut message, retry)) = self.unconfirmed.clone() {
            // An attempt supersedes only those with lower numbers, including those of earlier calls.
            if message.request_id.is_some() {
                message.attempt = Some(self.last_attempt.fetch_add(1, Ordering::Relaxed) + 1);
            }

            let has_pending = K::op(&self.pending).is_some() || K::oversized_sum(&self.pending).is_some();
            // The pending operations may remove what this update adds, which takes its context.
            let reply = if has_pending { Reply::Value } else { reply };
            match self.send(client, &message, retry, reply).await {
                // Returning this error would wrongly imply that the pending operations were applied too.
                Err(Error::CounterTooLarge(_)) if has_pending => {}
                // Even if this attempt had no effect, an earlier one may have been applied.
                sent => sent.map_err(Error::with_unknown_fate)?,
            }
        }

        if let Some(sum) = K::oversized_sum(&self.pending) {
            return Err(Error::Refused(format!(
                "the increments of a counter add up to {sum}, which does not fit into 64 bits"
            )));
        }

        let Some(op) = K::op(&self.pending) else {
            return Ok(false);
        };
        self.send_pending(client, op, reply).await?;
        Ok(true)
    }

    /// Returns the context to send with the pending operations. Reads the value first if a removal needs
    /// that.
    async fn context_for_pending(&mut self, client: &Client) -> Result<Option<Bytes>, Error> {
        if !self.sends_context {
            return Ok(None);
        }
        if let Some(ExplicitUpdate { id, context }) = &self.last_explicit
            && self.pending_id == Some(*id)
        {
            return Ok(context.clone());
        }

        let has_fetched_value = self.is_fetched && self.seen.last_context.is_some();
        let context = if has_fetched_value || self.seen.has_all_removed_by::<K>(&self.pending) {
            self.seen.context_for::<K>(&self.pending)
        } else {
            self.read_context(client).await?
        };

        if let Some(id) = self.pending_id {
            self.last_explicit = Some(ExplicitUpdate {
                id,
                context: context.clone(),
            });
        }
        Ok(context)
    }

    /// Reads the context for removing something that the handle has not seen. Without one, a missing element
    /// would be an error, and a retry could remove a later addition.
    async fn read_context(&mut self, client: &Client) -> Result<Option<Bytes>, Error> {
        let has_read_quorum = self.options.r.is_some() || self.options.pr.is_some();
        match self.read(client, Fill::Never).await {
            // Fallbacks may have only the latest updates. With their context, the removal would succeed and
            // do nothing.
            Ok(()) if self.homes == Some(0) => Ok(None),
            Ok(()) => Ok(self.seen.context_for::<K>(&self.pending)),
            // A write needs no primary replicas. The node then removes whatever it finds.
            Err(Error::QuorumUnmet { .. }) if !has_read_quorum => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Sends `op`, the encoding of the pending operations. They become pending again if the update definitely
    /// had no effect.
    async fn send_pending(&mut self, client: &Client, op: DtOp, reply: Reply) -> Result<(), Error> {
        // A node would treat 0 as an unset quorum.
        if self.options.w == Some(0) {
            return Err(Error::Refused(
                "w is 0, but a quorum must be at least 1".to_owned(),
            ));
        }
        let context = self.context_for_pending(client).await?;

        // Nodes that do not remember write IDs would count an increment once per attempt, and generate a new
        // key each time.
        let remembers_ids = self.bucket.client.inner.named_writes;
        let is_repeatable = remembers_ids || (self.key.is_some() && !K::adds_up(&self.pending));
        let retry = if is_repeatable {
            RetryPolicy::Named
        } else {
            RetryPolicy::Never
        };

        let mut message = self.update_request(client, op, context, reply);
        let pending = std::mem::take(&mut self.pending);
        let id = self.pending_id.take();

        let own_id = message.request_id.clone().filter(|_| id.is_some());
        let stand_in = crate::simulation::stand_in(&client.inner);
        let open_updates = &stand_in.as_ref().unwrap_or(&client.inner).open_updates;
        self.last_attempt = own_id
            .as_ref()
            .map(|id| open_updates.begin(id))
            .unwrap_or_default();
        message.attempt = Some(self.last_attempt.load(Ordering::Relaxed)).filter(|attempt| *attempt > 0);

        // Prepare the resend before sending, because the caller may drop this future before the response
        // arrives.
        self.unconfirmed = is_repeatable.then(|| (message.clone(), retry));

        let result = self.send(client, &message, retry, reply).await;
        let is_refused = result.as_ref().is_err_and(|error| error.fate() == Fate::NotDone);
        // An update that is not in doubt must not displace those that are.
        let is_settled = result.is_ok() || (is_refused && message.attempt.is_none());
        if is_settled && let Some(id) = &own_id {
            open_updates.forget(id);
        }
        if is_refused {
            self.pending = pending;
            self.pending_id = id;
            self.unconfirmed = None;
        }
        result
    }

    fn update_request(&self, client: &Client, op: DtOp, context: Option<Bytes>, reply: Reply) -> DtUpdateReq {
        // Programs turn `named_writes` off for Riak, and nothing else tells the client what the server is.
        let may_be_riak = !self.bucket.client.inner.named_writes;

        DtUpdateReq {
            bucket: self.bucket.name.clone(),
            bucket_type: Bytes::copy_from_slice(self.bucket.bucket_type()),
            key: self.key.clone(),
            context,
            op,
            w: self.options.w,
            dw: self.options.dw,
            pw: self.options.pw,
            ttl: self.options.ttl,
            // Riak KV 3.2.3 crashes if it has to return the value of a grow-only set.
            return_body: Some(reply == Reply::Value && (K::SHOWN_BY_RIAK || !may_be_riak)),
            timeout: self.options.timeout,
            request_id: client.write_id(self.pending_id),
            ..DtUpdateReq::default()
        }
    }

    /// Sends an update, and marks it as confirmed if it succeeds.
    async fn send(
        &mut self,
        client: &Client,
        message: &DtUpdateReq,
        retry: RetryPolicy,
        reply: Reply,
    ) -> Result<(), Error> {
        let mut call = Call::new(message, retry, self.timeout);
        if message.request_id.is_some() {
            let first = message.clone();
            let last_attempt = Arc::clone(&self.last_attempt);
            call.number_attempts(move |earlier| {
                let attempt = first.attempt() + earlier;
                last_attempt.fetch_max(attempt, Ordering::Relaxed);
                DtUpdateReq {
                    attempt: Some(attempt),
                    ..first.clone()
                }
            });
        }

        let read = |frame| {
            let response: DtUpdateResp = decode(frame)?;
            let key = written_key(message.key.as_ref(), response.key.as_ref())?;
            Ok((key, response))
        };
        let response = client.request_with(&call, read).await;
        if matches!(response, Err(Error::CounterTooLarge(_))) {
            // The update was applied, although the node cannot return the value.
            self.unconfirmed = None;
            self.seen.last_value = None;
        }
        let (key, response) = response?;

        self.unconfirmed = None;
        self.key = Some(key);
        if message.return_body == Some(true) {
            let value = K::value(DtValue {
                counter_value: response.counter_value,
                set_value: response.set_value,
                map_value: response.map_value,
                hll_value: response.hll_value,
                gset_value: response.gset_value,
            });
            self.seen.record(Some(value), response.context);
        } else if reply == Reply::Value {
            // The update has been applied; only the read can still fail. Until it succeeds, the handle has no
            // context that covers the update.
            let earlier = std::mem::replace(&mut self.seen, Seen::new());
            let read = self.read(client, Fill::Default).await;
            read.map_err(Error::with_unknown_fate)?;
            let latest = std::mem::replace(&mut self.seen, earlier);
            self.seen.record(latest.last_value, latest.last_context);
        }
        Ok(())
    }
}

impl<K: Kind> fmt::Debug for DataType<K> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("DataType")
            .field("bucket", &self.bucket.name)
            .field("key", &self.key)
            .field("value", &self.seen.last_value)
            .field("pending", &self.pending)
            .finish_non_exhaustive()
    }
}

impl Counter {
    /// Adds `by`, which can be negative, in the next [`store`](DataType::store).
    pub fn increment(&mut self, by: i64) -> &mut Self {
        self.pending.increment(by);
        self
    }
}

impl Set {
    /// Adds an element in the next [`store`](DataType::store). The addition wins over a concurrent removal.
    pub fn add(&mut self, element: impl Into<Bytes>) -> &mut Self {
        self.pending.add(element);
        self
    }

    /// Removes an element in the next [`store`](DataType::store). A concurrent addition of the element wins.
    pub fn remove(&mut self, element: impl Into<Bytes>) -> &mut Self {
        self.pending.remove(element);
        self
    }
}

impl GSet {
    /// Adds an element in the next [`store`](DataType::store). The element can never be removed.
    pub fn add(&mut self, element: impl Into<Bytes>) -> &mut Self {
        self.pending.add(element);
        self
    }
}

impl Hll {
    /// Counts an element in the next [`store`](DataType::store). An element that was counted before changes
    /// nothing.
    pub fn add(&mut self, element: impl Into<Bytes>) -> &mut Self {
        self.pending.add(element);
        self
    }
}
