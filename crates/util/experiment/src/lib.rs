//! Settings and measurements for code that a researcher has changed. Cartwheel itself calls none of the macros.
//!
//! ```
//! # use cartwheel_experiment as experiment;
//! let fanout = experiment::setting!(fanout: usize = 1);
//! experiment::count!(rounds);
//! experiment::sample!(peers_told, fanout);
//! ```
//!
//! Each call declares its name when the program starts. So the simulator can refuse a setting that no code
//! reads, and knows the columns of a table, before it runs anything.
//!
//! The macros reach the run on the current thread, so that even a pure function needs no further argument. Runs
//! stay deterministic, because settings are constant, and no code can read a measurement. Outside a simulated
//! run, as in a real node, settings have their defaults.

#![cfg_attr(not(feature = "simulator"), no_std)]

extern crate alloc;

#[cfg(feature = "simulator")]
mod run;
mod value;

#[doc(hidden)]
pub use inventory::submit;
/// Logarithms and powers that need no `std`, and give the same result on every platform.
pub use libm;

#[cfg(feature = "simulator")]
pub use self::run::{Histogram, Run};
pub use self::value::{SettingType, Value};

/// Returns a setting of the scenario's `[experiment]` table, or else the default.
#[macro_export]
macro_rules! setting {
    ($name:ident: $type:ty = $default:expr) => {{
        $crate::declare!($name, $crate::Kind::Setting($crate::check::<$type>));
        $crate::read::<$type>(stringify!($name)).unwrap_or($default)
    }};
}

/// Adds 1, or the given whole number, to a counter.
#[macro_export]
macro_rules! count {
    ($name:ident) => {
        $crate::count!($name, 1)
    };
    ($name:ident, $amount:expr) => {{
        $crate::declare!($name, $crate::Kind::Counter);
        $crate::record(stringify!($name), $amount)
    }};
}

/// Adds a whole number to a distribution.
#[macro_export]
macro_rules! sample {
    ($name:ident, $value:expr) => {{
        $crate::declare!($name, $crate::Kind::Distribution);
        $crate::record(stringify!($name), $value)
    }};
}

#[doc(hidden)]
#[macro_export]
macro_rules! declare {
    ($name:ident, $kind:expr) => {
        $crate::submit!($crate::Declaration {
            name: stringify!($name),
            kind: $kind,
        });
    };
}

/// One call of a macro in the program's source.
#[doc(hidden)]
pub struct Declaration {
    pub name: &'static str,
    pub kind: Kind,
}

#[doc(hidden)]
#[derive(Clone, Copy)]
pub enum Kind {
    /// Holds the check of a value, whose error says what is allowed.
    Setting(fn(&Value) -> Result<(), &'static str>),
    Counter,
    Distribution,
}

inventory::collect!(Declaration);

/// Returns all calls of the macros, in no particular order.
#[doc(hidden)]
pub fn declarations() -> impl Iterator<Item = &'static Declaration> {
    inventory::iter::<Declaration>.into_iter()
}

#[doc(hidden)]
pub fn check<T: SettingType>(value: &Value) -> Result<(), &'static str> {
    T::from_value(value).map(drop).ok_or(T::ALLOWED)
}

#[doc(hidden)]
#[cfg_attr(
    not(feature = "simulator"),
    expect(unused_variables, reason = "there is no run")
)]
pub fn read<T: SettingType>(name: &'static str) -> Option<T> {
    cfg_select! {
        feature = "simulator" => run::read(name),
        _ => None,
    }
}

/// # Panics
///
/// Panics if `value` is negative or exceeds 64 bits.
#[doc(hidden)]
#[cfg_attr(
    not(feature = "simulator"),
    expect(unused_variables, reason = "there is no run")
)]
pub fn record(name: &'static str, value: impl TryInto<u64>) {
    let Ok(value) = value.try_into() else {
        panic!("a measurement of `{name}` is negative or too large");
    };
    #[cfg(feature = "simulator")]
    run::record(name, value);
}
