//! Reads and writes protobuf directly from and to the core's types.
//!
//! A message is a [`Layout`], and the type of a field is a [`Field`]. Most layouts are declared with the [macros], and
//! the others are written by hand with [`Fields`] and [`Writer`].

#[macro_use]
pub mod macros;

mod forms;
mod reader;
mod scalars;
mod writer;

use std::any::type_name;
use std::sync::Arc;

use bytes::Bytes;

pub use self::forms::*;
pub use self::reader::Fields;
pub use self::scalars::{Fixed32, Fixed64, Number, from_halves, to_halves};
pub use self::writer::Writer;
use crate::error::DecodeError;

pub type Result<T, E = DecodeError> = core::result::Result<T, E>;

/// The number of the only field of a list message, such as `VersionList`.
pub const ITEMS: u32 = 1;

pub trait Layout: Sized {
    fn put_fields(&self, out: &mut Writer);
    fn read_fields(fields: &Fields) -> Result<Self>;
}

pub trait Field: Sized {
    fn put(&self, tag: u32, out: &mut Writer);
    /// An absent scalar reads as its default, and an absent message is an error.
    fn read(fields: &Fields, tag: u32) -> Result<Self>;

    /// Returns whether the field is omitted, unless it is optional or in a `oneof`.
    fn is_default(&self) -> bool {
        false
    }
}

pub fn encode(message: &impl Layout) -> Vec<u8> {
    let mut bytes = Vec::new();
    message.put_fields(&mut Writer::new(&mut bytes));
    bytes
}

/// Decodes a message whose values are slices of `bytes`.
pub fn decode<T: Layout>(bytes: &Bytes) -> Result<T> {
    T::read_fields(&Fields::of(bytes, Some(bytes))?)
}

pub fn decode_copying<T: Layout>(bytes: &[u8]) -> Result<T> {
    T::read_fields(&Fields::of(bytes, None)?)
}

pub fn out_of_range(field: &'static str, got: impl TryInto<u64>) -> DecodeError {
    DecodeError::OutOfRange {
        field,
        got: got.try_into().unwrap_or(u64::MAX),
    }
}

impl<T: Layout> Field for T {
    fn put(&self, tag: u32, out: &mut Writer) {
        out.nested(tag, |out| self.put_fields(out));
    }

    fn read(fields: &Fields, tag: u32) -> Result<Self> {
        Self::read_fields(&fields.message(tag, type_name::<Self>())?)
    }
}

impl<T: Field> Field for Option<T> {
    fn put(&self, tag: u32, out: &mut Writer) {
        Optional(Plain).put(self, tag, out);
    }

    fn read(fields: &Fields, tag: u32) -> Result<Self> {
        Optional(Plain).read(fields, tag)
    }
}

impl<T: Layout> Layout for Box<T> {
    fn put_fields(&self, out: &mut Writer) {
        T::put_fields(self, out);
    }

    fn read_fields(fields: &Fields) -> Result<Self> {
        T::read_fields(fields).map(Self::new)
    }
}

impl<T: Layout> Layout for Arc<T> {
    fn put_fields(&self, out: &mut Writer) {
        T::put_fields(self, out);
    }

    fn read_fields(fields: &Fields) -> Result<Self> {
        T::read_fields(fields).map(Self::new)
    }
}
