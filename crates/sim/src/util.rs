//! Small types and formatting that all layers use.

pub(crate) mod lookup;
pub(crate) mod node_index;
pub mod parallel;
pub mod words;

/// Defines enums, and in the module `released` their frozen copies, which lack the variants under `added`.
macro_rules! growing_enum {
    ($(
        $(#[$attribute:meta])*
        pub enum $name:ident { $($released:tt)* }
        $(added { $($added:tt)* })?
    )+) => {
        $(
            $(#[$attribute])*
            #[allow(missing_docs, reason = "the added variants are internal")]
            pub enum $name { $($released)* $($($added)*)? }
        )+

        pub(crate) mod released {
            use super::*;

            $(cartwheel_core::internal::frozen_enum! {
                $(#[$attribute])*
                pub enum $name for super::$name { $($released)* }
            })+
        }
    };
}

pub(crate) use growing_enum;
