//! Access to any setting as a number, for the code that treats all alike.

use core::ops::RangeInclusive;
use core::time::Duration;

use super::Config;

/// One of [`Config::SETTINGS`].
#[derive(Debug)]
pub struct Setting {
    /// The name of its field in a [`Config`].
    pub name: &'static str,
    /// Its field number in recordings.
    pub tag: u32,
    /// Whether it can be `None`.
    pub is_optional: bool,
    /// Has one item if there is a range.
    pub(super) range: &'static [RangeInclusive<u64>],
    /// Returns a duration in nanoseconds, and a flag as 0 or 1.
    pub get: fn(&Config) -> Option<u64>,
    /// The inverse of `get`. If the setting is not optional, `None` means 0.
    pub set: fn(&mut Config, Option<u64>),
}

impl Setting {
    /// Returns the setting with this name.
    pub fn named(name: &str) -> Option<&'static Self> {
        Config::SETTINGS.iter().find(|setting| setting.name == name)
    }

    /// Returns the values that operators can choose, with durations in milliseconds.
    pub fn range(&self) -> RangeInclusive<u64> {
        self.range.first().cloned().unwrap_or(0..=u64::MAX)
    }
}

pub(super) trait Number {
    const IS_OPTIONAL: bool = false;

    fn to_number(&self) -> Option<u64>;
    fn from_number(number: Option<u64>) -> Self;
}

impl Number for bool {
    fn to_number(&self) -> Option<u64> {
        Some((*self).into())
    }

    fn from_number(number: Option<u64>) -> Self {
        number > Some(0)
    }
}

impl Number for u32 {
    fn to_number(&self) -> Option<u64> {
        Some((*self).into())
    }

    fn from_number(number: Option<u64>) -> Self {
        number.unwrap_or(0) as Self
    }
}

impl Number for u64 {
    fn to_number(&self) -> Option<u64> {
        Some(*self)
    }

    fn from_number(number: Option<u64>) -> Self {
        number.unwrap_or(0)
    }
}

impl Number for Duration {
    fn to_number(&self) -> Option<u64> {
        Some(self.as_nanos().try_into().unwrap_or(u64::MAX))
    }

    fn from_number(number: Option<u64>) -> Self {
        Self::from_nanos(number.unwrap_or(0))
    }
}

impl<T: Number> Number for Option<T> {
    const IS_OPTIONAL: bool = true;

    fn to_number(&self) -> Option<u64> {
        self.as_ref()?.to_number()
    }

    fn from_number(number: Option<u64>) -> Self {
        number.is_some().then(|| T::from_number(number))
    }
}
