//! Compatibility with earlier releases. A reader of the protocol can skip this module.
//!
//! A public enum, or a struct with only public fields, cannot grow without breaking
//! programs. So each such type that has to grow exists twice. Cartwheel uses the open one from
//! [`crate::internal`]. Other programs get the frozen copy from this module, which never changes.

pub mod boundary;
pub mod former_names;
pub mod message;
pub mod node;
pub mod record;
pub mod reply;
pub mod storage;

use alloc::boxed::Box;
use alloc::vec::Vec;

pub use crate::env::swim::IgnoredSwimMessages;

/// The frozen, released copy of an open type.
pub trait Frozen: Sized {
    /// The type that Cartwheel uses internally.
    type Open;

    /// Converts to the open type, without loss.
    fn into_open(self) -> Self::Open;

    /// Converts from the open type. Returns `None` for a variant that was added after this type was frozen.
    fn from_open(open: Self::Open) -> Option<Self>;
}

impl<T: Frozen> Frozen for Box<T> {
    type Open = Box<T::Open>;

    fn into_open(self) -> Self::Open {
        Box::new((*self).into_open())
    }

    fn from_open(open: Self::Open) -> Option<Self> {
        T::from_open(*open).map(Box::new)
    }
}

impl<T: Frozen> Frozen for Vec<T> {
    type Open = Vec<T::Open>;

    fn into_open(self) -> Self::Open {
        self.into_iter().map(T::into_open).collect()
    }

    fn from_open(open: Self::Open) -> Option<Self> {
        open.into_iter().map(T::from_open).collect()
    }
}

impl<T: Frozen, E> Frozen for Result<T, E> {
    type Open = Result<T::Open, E>;

    fn into_open(self) -> Self::Open {
        self.map(T::into_open)
    }

    fn from_open(open: Self::Open) -> Option<Self> {
        match open {
            Ok(value) => T::from_open(value).map(Ok),
            Err(error) => Some(Err(error)),
        }
    }
}

/// Defines an enum, and implements [`Frozen`] for it.
///
/// The open enum after `for` must have all the variants of this one. The field of a tuple variant needs a
/// name here. A field whose type is itself [`Frozen`] is marked with `as frozen`. If a newer variant can be
/// encoded as a released one, two functions after the enum convert between them. Fields that only the open
/// variant has follow a semicolon, with the values that `into_open` gives them.
#[doc(hidden)]
#[macro_export]
macro_rules! __frozen_enum {
    (
        $(#[$attribute:meta])*
        pub enum $name:ident for $open:ty {
            $(
                $(#[$variant_attribute:meta])*
                $variant:ident
                $(($value:ident: $value_type:ty $(as $value_mark:ident)?))?
                $({
                    $($(#[$field_attribute:meta])* $field:ident: $field_type:ty $(as $field_mark:ident)?),* $(,)?
                    $(; $($added:ident = $default:expr),+)?
                })?
            ),* $(,)?
        }
        $(after_opening = $after:expr; before_freezing = $before:expr;)?
    ) => {
        $(#[$attribute])*
        pub enum $name {
            $(
                $(#[$variant_attribute])*
                $variant $(($value_type))? $({ $($(#[$field_attribute])* $field: $field_type),* })?,
            )*
        }

        impl $crate::internal::Frozen for $name {
            type Open = $open;

            fn into_open(self) -> $open {
                type Open = $open;
                let open = match self {
                    $(Self::$variant $(($value))? $({ $($field),* })? => Open::$variant
                        $(($crate::__frozen_enum!(@open $value $($value_mark)?)))?
                        $({ $($field: $crate::__frozen_enum!(@open $field $($field_mark)?),)* $($($added: $default),+)? })?,)*
                };
                $(let open = ($after as fn(Open) -> Open)(open);)?
                open
            }

            fn from_open(open: $open) -> Option<Self> {
                type Open = $open;
                $(let open = ($before as fn(Open) -> Open)(open);)?
                match open {
                    $(Open::$variant $(($value))? $({ $($field,)* $($($added: _),+)? })? => Some(Self::$variant
                        $(($crate::__frozen_enum!(@freeze $value $($value_mark)?)))?
                        $({ $($field: $crate::__frozen_enum!(@freeze $field $($field_mark)?)),* })?),)*
                    #[allow(unreachable_patterns, reason = "the open enum need not have grown yet")]
                    _ => None,
                }
            }
        }
    };
    (@open $value:ident) => { $value };
    (@open $value:ident frozen) => { $crate::internal::Frozen::into_open($value) };
    (@freeze $value:ident) => { $value };
    (@freeze $value:ident frozen) => { $crate::internal::Frozen::from_open($value)? };
}
