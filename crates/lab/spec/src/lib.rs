//! An executable specification of what one key must hold after any sequence of requests.
//!
//! The model has only requests, what each client had seen, and time. It has no replicas, version vectors or
//! messages, so it stays valid when the implementation changes. Tests and the simulator compare the real
//! system against it.
//!
//! A [`History`] lists the writes to a key. Each [`Write`] records when it happened and which earlier writes
//! its client had *seen*, that is, read before writing. From that alone, the rules in `fate.rs` give each
//! write a [`Fate`]: a read of all replicas must return it, must not return it, or may do either.
//! [`History::check`], in `reading.rs`, compares those fates with an actual [`Reading`].
//!
//! A key holds either plain values, which puts store, or a data type (a CRDT such as a counter, set or map),
//! which each [`Change`] updates in part.
//!
//! A write is one execution of a request, so a retry that a node did not recognise is a second write with the
//! same name. Wherever the rules allow either outcome, `docs/design/exact-limits.md` documents a limit. The
//! simulator applies the same rules to data types (its oracle `Merged`), at a cost that is quadratic in the
//! number of a key's writes.
//!
//! ```
//! use cartwheel_spec::{Action, History, Reading, Write};
//!
//! let mut history = History::default();
//! let milk = history.push(Write::new(1, Action::Put, 10));
//! history.push(Write::new(2, Action::Put, 20));
//! history.push(Write::new(3, Action::Delete, 30).after([milk].into_iter().collect()));
//!
//! // The delete's client had seen only the first put, so the second one survives.
//! assert_eq!(history.check(&Reading::of_values([2]), &(40..=40)), []);
//! assert_eq!(history.check(&Reading::of_values([1, 2]), &(40..=40)).len(), 1);
//! ```

mod fate;
mod reading;

pub use self::fate::Fate;
pub use self::reading::{Content, Mismatch, Reading, Wrong};

/// The index of a write in its [`History`].
pub type Id = usize;

/// A set of earlier writes, by [`Id`].
pub type Seen = fixedbitset::FixedBitSet;

/// The request ID chosen by the client. Retries keep the same one.
pub type Name = u128;

/// A reading of a node's clock, in any unit.
pub type Time = u64;

/// The earliest and latest possible time of an event. They differ when clocks disagree.
pub type Times = std::ops::RangeInclusive<Time>;

/// The field names leading to a part of a map. For other data types, the path is empty.
pub type Path = Vec<String>;

/// What a request asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Action {
    /// Stores a plain value. The model identifies the value by the request's [`Name`].
    Put,
    /// Deletes the key.
    Delete,
    /// Updates one part of a data type.
    Change(Path, Change),
    /// Updates several parts of a data type at once. The changes do not affect each other.
    Changes(Vec<(Path, Change)>),
}

/// An update to one part of a data type. A flag is modelled as a set with one possible element.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Change {
    /// Adds an element to a set.
    Add(String),
    /// Removes an element from a set.
    Remove(String),
    /// Adds an element to a grow-only set or a HyperLogLog.
    Grow(String),
    /// Adds an amount to a counter.
    Count(i64),
    /// Assigns a value to a register.
    Assign(String),
    /// Removes a field of a map, with everything it contains.
    RemoveField,
}

/// One execution of a request. A retry that a node did not recognise as a duplicate is a second write with
/// the same name.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Write {
    /// The request that this write executes.
    pub name: Name,
    /// The attempt number sent by the client: 0 for a first attempt, and also for an unnumbered retry.
    pub attempt: u32,
    /// What the write does.
    pub action: Action,
    /// When the write happened, according to the nodes' clocks.
    pub times: Times,
    /// When the write expires, if it has a time to live.
    pub expires: Option<Time>,
    /// The later expiry that some replicas may have, after a [touch](History::touch).
    may_live_until: Time,
    /// The writes that the client had seen. Only these can be replaced or removed by this write, except
    /// that an assignment also replaces those in `base`.
    pub seen: Seen,
    /// For a [`Change`], the writes reflected in the value that the node applied it to. This can differ from
    /// `seen`, because the node may be ahead of or behind the client. For a put or delete, the same as
    /// `seen`.
    pub base: Seen,
    /// Whether the write definitely took effect. `false` if its outcome is unknown.
    pub is_certain: bool,
}

impl Write {
    /// Creates an acknowledged first attempt that has seen nothing and never expires.
    pub fn new(name: Name, action: Action, time: Time) -> Self {
        let seen = Seen::new();
        Self {
            name,
            attempt: 0,
            action,
            times: time..=time,
            expires: None,
            may_live_until: 0,
            base: seen.clone(),
            seen,
            is_certain: true,
        }
    }

    /// Sets both `seen` and `base` to `earlier`, for when the client and the node had seen the same writes.
    #[must_use]
    pub fn after(self, earlier: Seen) -> Self {
        Self {
            base: earlier.clone(),
            seen: earlier,
            ..self
        }
    }

    fn is_change(&self) -> bool {
        !matches!(self.action, Action::Put | Action::Delete)
    }

    fn changes(&self) -> impl Iterator<Item = (&Path, &Change)> {
        let (one, several) = match &self.action {
            Action::Change(path, change) => (Some((path, change)), &[][..]),
            Action::Changes(changes) => (None, &changes[..]),
            Action::Put | Action::Delete => (None, &[][..]),
        };
        one.into_iter()
            .chain(several.iter().map(|(path, change)| (path, change)))
    }

    /// Returns whether the write has expired at `time`.
    fn has_expired(&self, time: Time) -> bool {
        self.expires.is_some_and(|expires| expires <= time)
    }
}

/// The writes to one key, and the settings that apply to it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct History {
    /// Ordered so that a write can have seen only those before it.
    writes: Vec<Write>,
    /// Whether the bucket returns only the latest value instead of siblings (`last_write_wins` or
    /// `allow_mult = false`).
    pub has_one_value: bool,
    /// How many recent request IDs a counter remembers in order to recognise retries.
    pub names_remembered: usize,
    /// How many recent numbered retries a key remembers.
    pub retries_remembered: usize,
    /// How many of the latest writes that it has replaced or built on a key recognises when they are retried.
    pub receipts_remembered: usize,
    /// Whether a set, grow-only set, HyperLogLog or map is sure to remember its latest `names_remembered` requests.
    pub logs_requests: bool,
}

impl Default for History {
    fn default() -> Self {
        Self {
            writes: Vec::new(),
            has_one_value: false,
            names_remembered: usize::MAX,
            retries_remembered: usize::MAX,
            receipts_remembered: usize::MAX,
            logs_requests: false,
        }
    }
}

impl History {
    /// Appends a write and returns its index.
    pub fn push(&mut self, write: Write) -> Id {
        self.writes.push(write);
        self.writes.len() - 1
    }

    /// **A touch postpones the expiry of the values that it has found, and changes nothing else.** It is no write, so
    /// it replaces nothing, and nothing that has been removed returns with it.
    ///
    /// `found` are the requests that have written those values. Unless `is_everywhere`, a replica may miss the renewal.
    pub fn touch(&mut self, found: &[Name], now: Time, until: Time, is_everywhere: bool) {
        for name in found {
            let mut attempts = Vec::from_iter(self.writes.iter_mut().filter(|write| write.name == *name));
            let is_certain = is_everywhere && attempts.len() == 1;
            for write in &mut attempts {
                write.may_live_until = write.may_live_until.max(until);
                if is_certain && !write.has_expired(now) {
                    write.expires = write.expires.map(|expires| expires.max(until));
                }
            }
        }
    }

    /// Returns the writes, indexed by [`Id`].
    pub fn writes(&self) -> &[Write] {
        &self.writes
    }

    /// Forgets all writes. From then on, a read that returns one of them is a mismatch.
    pub fn clear(&mut self) {
        self.writes.clear();
    }

    fn ids(&self) -> std::ops::Range<Id> {
        0..self.writes.len()
    }
}
