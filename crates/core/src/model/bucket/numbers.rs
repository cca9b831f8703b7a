//! The properties that Cartwheel adds to Riak's. Each is a number.
//!
//! Nodes send and store them among the [uninterpreted properties](super::UnknownProps), so that a release that does not
//! know one passes it on, and computes the same digest.

use alloc::string::ToString;
use alloc::vec::Vec;
use core::ops::{Index, IndexMut};

use super::UnknownProps;

/// The names of these properties begin with a byte that is not valid UTF-8, so that no client can set them directly. A
/// `ttl` that an older release has merely stored thus does not start deleting values after an upgrade.
const MARK: u8 = 0xff;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NumberProp {
    /// The default time to live of a write in seconds, or 0 for no expiry. Changing it affects only later writes.
    Ttl,
}

#[derive(Debug)]
pub struct NumberSpec {
    pub prop: NumberProp,
    pub name: &'static str,
    pub default: u32,
    pub max: u32,
    /// Completes an error that ends with "expected".
    pub expected: &'static str,
}

/// In the order of the variants.
pub const NUMBER_PROPS: &[NumberSpec] = &[NumberSpec {
    prop: NumberProp::Ttl,
    name: "ttl",
    default: 0,
    max: u32::MAX,
    expected: "a whole number of seconds from 0 (no expiry) to 4294967295",
}];

impl NumberProp {
    pub const fn spec(self) -> &'static NumberSpec {
        &NUMBER_PROPS[self as usize]
    }
}

impl NumberSpec {
    pub fn named(name: &str) -> Option<&'static Self> {
        NUMBER_PROPS.iter().find(|spec| spec.name == name)
    }

    fn stored_name(&self) -> Vec<u8> {
        [&[MARK], self.name.as_bytes()].concat()
    }
}

/// The value of each [`NumberProp`] that is set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Numbers([Option<u32>; NUMBER_PROPS.len()]);

impl Numbers {
    #[must_use]
    pub fn with(mut self, prop: NumberProp, value: u32) -> Self {
        self[prop] = Some(value);
        self
    }

    pub fn or_default(self, prop: NumberProp) -> u32 {
        self[prop].unwrap_or(prop.spec().default)
    }

    /// Adds those of `before` that are not set here.
    pub(super) fn over(self, before: Self) -> Self {
        Self(core::array::from_fn(|index| self.0[index].or(before.0[index])))
    }

    pub(super) fn add_to(self, others: &mut UnknownProps) {
        for spec in NUMBER_PROPS {
            if let Some(value) = self[spec.prop] {
                others.insert(spec.stored_name(), value.to_string().into_bytes());
            }
        }
    }

    /// Removes and returns what [`Props::encoded_others`](super::Props::encoded_others) has added.
    pub fn take_from(others: &mut UnknownProps) -> Self {
        let mut take = |spec: &NumberSpec| {
            str::from_utf8(&others.remove(&spec.stored_name())?)
                .ok()?
                .parse()
                .ok()
        };
        Self(core::array::from_fn(|index| take(&NUMBER_PROPS[index])))
    }
}

impl Index<NumberProp> for Numbers {
    type Output = Option<u32>;

    fn index(&self, prop: NumberProp) -> &Option<u32> {
        &self.0[prop as usize]
    }
}

impl IndexMut<NumberProp> for Numbers {
    fn index_mut(&mut self, prop: NumberProp) -> &mut Option<u32> {
        &mut self.0[prop as usize]
    }
}
