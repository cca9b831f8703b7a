//! The values of settings, and the Rust types that can hold them.

use alloc::string::String;
use core::time::Duration;

/// A setting, as a scenario states it.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Value {
    Bool(bool),
    Integer(i64),
    Float(f64),
    /// A text, with its meaning if it is a duration.
    Text(String, Option<Duration>),
}

/// A type that [`setting!`](crate::setting) can return.
pub trait SettingType: Sized {
    /// The values that fit, in words.
    const ALLOWED: &'static str;

    /// Returns `None` if `value` does not fit.
    fn from_value(value: &Value) -> Option<Self>;
}

macro_rules! setting_types {
    ($($type:ty, $allowed:literal: $($pattern:pat => $result:expr),+;)*) => {$(
        impl SettingType for $type {
            const ALLOWED: &'static str = $allowed;

            fn from_value(value: &Value) -> Option<Self> {
                match value {
                    $($pattern => $result,)+
                    _ => None,
                }
            }
        }
    )*};
}

setting_types! {
    bool, "true or false": Value::Bool(value) => Some(*value);
    u8, "a whole number from 0 to 255": Value::Integer(value) => (*value).try_into().ok();
    u16, "a whole number from 0 to 65535": Value::Integer(value) => (*value).try_into().ok();
    u32, "a whole number from 0 to 4294967295": Value::Integer(value) => (*value).try_into().ok();
    u64, "a whole number of 0 or more": Value::Integer(value) => (*value).try_into().ok();
    usize, "a whole number of 0 or more": Value::Integer(value) => (*value).try_into().ok();
    i64, "a whole number": Value::Integer(value) => Some(*value);
    f64, "a number": Value::Float(value) => Some(*value), Value::Integer(value) => Some(*value as f64);
    Duration, "a duration with its unit, such as \"250ms\"": Value::Text(_, duration) => *duration;
    String, "a text in quotes": Value::Text(text, _) => Some(text.clone());
}
