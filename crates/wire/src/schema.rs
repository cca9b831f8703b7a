//! Defines the protobuf messages, as structs for `prost`. The field numbers must never change.
//!
//! Random 64-bit ids are `fixed64`, because a varint would take ten bytes. Counts are `uint64`.

/// Defines messages in a notation like that of protobuf. A field is a scalar (`name: uint32 = 1`), an `optional` or `repeated`
/// scalar, an `Option` or a `Vec` of messages, or a `oneof`. In a `oneof`, `Name: uint32 = 1` contains a scalar, and
/// `Name(Message) = 1` a message. The fields of a `flat(1, 2) Message` belong to the surrounding message.
macro_rules! schema {
    (@fields [$($head:tt)*] {$($fields:tt)*}) => {
        #[derive(Clone, PartialEq, prost::Message)]
        $($head)* { $($fields)* }
    };
    (@fields $head:tt {$($done:tt)*} #[$doc:meta] $($rest:tt)*) => {
        schema!(@fields $head {$($done)* #[$doc]} $($rest)*);
    };
    (@fields $head:tt $done:tt $name:ident: oneof $kind:ident {
        $($(#[$doc:meta])* $variant:ident $(($message:ty))? $(: $scalar:ident)? = $tag:tt),* $(,)?
    } $($rest:tt)*) => {
        schema!(@variants $kind {} $($(#[$doc])* $variant $(($message))? $(: $scalar)? = $tag,)*);
        schema!(@fields $head $done $name: oneof $kind($($tag),*) $($rest)*);
    };
    (@fields $head:tt {$($done:tt)*} $name:ident: oneof $kind:ident($($tag:tt),*) $(, $($rest:tt)*)?) => {
        schema!(@fields $head {
            $($done)* #[prost(oneof($kind), tags($($tag),*))] pub $name: Option<$kind>,
        } $($($rest)*)?);
    };
    (@fields $head:tt {$($done:tt)*} $name:ident: flat($($tag:tt),*) $message:ty $(, $($rest:tt)*)?) => {
        schema!(@fields $head {
            $($done)* #[prost(oneof = "crate::schema::FlatMessage", tags($($tag),*))]
            pub $name: Option<$crate::schema::FlatMessage<$message>>,
        } $($($rest)*)?);
    };
    (@fields $head:tt $done:tt $name:ident: Option<$message:ty> $($rest:tt)*) => {
        schema!(@add $head $done [message, optional] $name: Option<$message> $($rest)*);
    };
    (@fields $head:tt $done:tt $name:ident: Vec<$message:ty> $($rest:tt)*) => {
        schema!(@add $head $done [message, repeated] $name: Vec<$message> $($rest)*);
    };
    (@fields $head:tt $done:tt $name:ident: bytes $($rest:tt)*) => {
        schema!(@add $head $done [bytes = "bytes"] $name: $crate::schema::scalar::bytes $($rest)*);
    };
    (@fields $head:tt $done:tt $name:ident: $label:ident bytes $($rest:tt)*) => {
        schema!(@add $head $done [bytes = "bytes", $label]
            $name: $crate::schema::scalar::$label<$crate::schema::scalar::bytes> $($rest)*);
    };
    (@fields $head:tt $done:tt $name:ident: $label:ident $scalar:ident $($rest:tt)*) => {
        schema!(@add $head $done [$scalar, $label]
            $name: $crate::schema::scalar::$label<$crate::schema::scalar::$scalar> $($rest)*);
    };
    (@fields $head:tt $done:tt $name:ident: $scalar:ident $($rest:tt)*) => {
        schema!(@add $head $done [$scalar] $name: $crate::schema::scalar::$scalar $($rest)*);
    };
    (@add $head:tt {$($done:tt)*} [$($kind:tt)*] $name:ident: $type:ty = $tag:tt $(, $($rest:tt)*)?) => {
        schema!(@fields $head {
            $($done)* #[prost($($kind)*, tag = $tag)] pub $name: $type,
        } $($($rest)*)?);
    };
    (@variants $kind:ident {$($variants:tt)*}) => {
        #[derive(Clone, PartialEq, prost::Oneof)]
        pub enum $kind { $($variants)* }
    };
    (@variants $kind:ident {$($done:tt)*} #[$doc:meta] $($rest:tt)*) => {
        schema!(@variants $kind {$($done)* #[$doc]} $($rest)*);
    };
    (@variants $kind:ident {$($done:tt)*} $name:ident($message:ty) = $tag:tt, $($rest:tt)*) => {
        schema!(@variants $kind {$($done)* #[prost(message, tag = $tag)] $name($message),} $($rest)*);
    };
    (@variants $kind:ident {$($done:tt)*} $name:ident: bytes = $tag:tt, $($rest:tt)*) => {
        schema!(@variants $kind {
            $($done)* #[prost(bytes = "bytes", tag = $tag)] $name($crate::schema::scalar::bytes),
        } $($rest)*);
    };
    (@variants $kind:ident {$($done:tt)*} $name:ident: $scalar:ident = $tag:tt, $($rest:tt)*) => {
        schema!(@variants $kind {
            $($done)* #[prost($scalar, tag = $tag)] $name($crate::schema::scalar::$scalar),
        } $($rest)*);
    };
    ($($(#[$meta:meta])* message $name:ident {$($fields:tt)*})*) => {
        $(schema!(@fields [$(#[$meta])* pub struct $name] {} $($fields)*);)*
    };
}

pub mod cluster;
pub mod coverage;
pub mod datatype;
mod flat;
pub mod input;
pub mod message;
mod repeated;
pub mod startup;
pub mod version;

pub use flat::FlatMessage;
pub use repeated::BoundedList;

/// Defines the Rust types of protobuf's scalars and labels.
#[allow(non_camel_case_types)]
mod scalar {
    pub type bool = core::primitive::bool;
    pub type bytes = ::bytes::Bytes;
    pub type fixed64 = u64;
    pub type sint64 = i64;
    pub type string = String;
    pub type uint32 = u32;
    pub type uint64 = u64;
    pub type optional<T> = Option<T>;
    pub type repeated<T> = Vec<T>;
}

schema! {
    message NoData {}

    /// The message does not contain the token of the key, because the receiver computes it.
    message Key {
        /// If this is absent, the key has the default type.
        bucket_type: optional bytes = 1,
        bucket: bytes = 2,
        key: bytes = 3,
    }

    message Halves12 { high: fixed64 = 1, low: fixed64 = 2 }

    message Halves23 { high: fixed64 = 2, low: fixed64 = 3 }

    message Halves34 { high: fixed64 = 3, low: fixed64 = 4 }
}
