//! Says what one key must hold after any requests, without saying how. `docs/design/specification.md` explains the rules.
//!
//! A [`History`] lists the writes of a key, each with its time and with the earlier writes that it had seen. From that alone,
//! each write gets a [`Fate`], and [`History::check`] compares the fates with what a read of all replicas shows.
//!
//! ```
//! use cartwheel_spec::{Action, History, Reading, Write};
//!
//! let mut history = History::default();
//! let milk = history.push(Write::new(1, Action::Put, 10));
//! history.push(Write::new(2, Action::Put, 20));
//! history.push(Write::new(3, Action::Delete, 30).after([milk].into_iter().collect()));
//!
//! // The client of the delete had seen only the first put.
//! assert_eq!(history.check(&Reading::of_values([2]), &(40..=40)), []);
//! assert_eq!(history.check(&Reading::of_values([1, 2]), &(40..=40)).len(), 1);
//! ```

mod fate;
mod reading;

pub use self::fate::Fate;
pub use self::reading::{Content, Mismatch, Reading, Wrong};

/// The position of a write in its [`History`].
pub type Id = usize;

/// A set of earlier writes.
pub type Seen = fixedbitset::FixedBitSet;

/// The name that a client gives to a request. All its attempts have the same one.
pub type Name = u128;

/// A time by the clocks of the nodes, in any unit.
pub type Time = u64;

/// A moment of which only bounds are known, because clocks disagree.
pub type Times = std::ops::RangeInclusive<Time>;

/// The names of the fields that lead to a part of a map. Other data types have only the empty path.
pub type Path = Vec<String>;

/// What a request asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Action {
    /// Stores a plain value. The name of the request stands for that value.
    Put,
    /// Deletes the key.
    Delete,
    /// Changes one part of a data type.
    Change(Path, Change),
}

/// A change of one part of a data type. A flag is a set with one possible element.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Change {
    /// Adds an element to a set.
    Add(String),
    /// Removes an element from a set.
    Remove(String),
    /// Adds an element to a gset or a HyperLogLog.
    Grow(String),
    /// Adds an amount to a counter.
    Count(i64),
    /// Assigns a register.
    Assign(String),
    /// Removes a field of a map, with all that it contains.
    RemoveField,
}

/// One execution of a request. A retry that a node did not recognise is a second write with the same name.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Write {
    pub name: Name,
    /// The number that the client gave to this attempt. A first attempt has 0, and so has a retry without a number.
    pub attempt: u32,
    pub action: Action,
    /// The times that the clocks may have shown when the write was made.
    pub times: Times,
    pub expires: Option<Time>,
    /// The writes that the client had seen. Only these can be replaced or removed.
    pub seen: Seen,
    /// The writes that had made the value to which a change was applied. A put or a delete has the same here as in `seen`.
    pub base: Seen,
    /// False if the write may have had no effect.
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
            base: seen.clone(),
            seen,
            is_certain: true,
        }
    }

    /// Returns this write for a client and a node that had both seen `earlier`.
    #[must_use]
    pub fn after(self, earlier: Seen) -> Self {
        Self { base: earlier.clone(), seen: earlier, ..self }
    }

    fn change(&self) -> Option<(&Path, &Change)> {
        match &self.action {
            Action::Change(path, change) => Some((path, change)),
            Action::Put | Action::Delete => None,
        }
    }

    fn is_due(&self, time: Time) -> bool {
        self.expires.is_some_and(|expires| expires <= time)
    }
}

/// The writes of one key, and the settings that apply to it.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct History {
    /// A write can have seen only those before it.
    writes: Vec<Write>,
    /// The bucket shows only the latest value, by `last_write_wins` or `allow_mult = false`.
    pub has_one_value: bool,
    /// A counter recognises a retry within this many other changes.
    pub names_remembered: usize,
    /// A key recognises a numbered retry within this many other numbered retries.
    pub retries_remembered: usize,
}

impl Default for History {
    fn default() -> Self {
        Self {
            writes: Vec::new(),
            has_one_value: false,
            names_remembered: usize::MAX,
            retries_remembered: usize::MAX,
        }
    }
}

impl History {
    /// Appends a write, and returns its position.
    pub fn push(&mut self, write: Write) -> Id {
        self.writes.push(write);
        self.writes.len() - 1
    }

    /// Returns the writes in the order of their positions.
    pub fn writes(&self) -> &[Write] {
        &self.writes
    }

    /// Forgets all writes. A read that shows one of them is wrong from now on.
    pub fn clear(&mut self) {
        self.writes.clear();
    }

    fn ids(&self) -> std::ops::Range<Id> {
        0..self.writes.len()
    }
}
