//! The ways to encode a field that its type alone does not decide.

use bytes::Bytes;

use super::{Field, Fields, Fixed64, ITEMS, Layout, Number, Result, Writer};
use crate::error::check_limit;

/// Like [`Field`], for a `T` that is declared with `as`.
pub trait Form<T> {
    fn put(&self, value: &T, tag: u32, out: &mut Writer);
    fn read(&self, fields: &Fields, tag: u32) -> Result<T>;

    fn is_default(&self, _: &T) -> bool {
        false
    }
}

/// The form of a field without `as`.
pub struct Plain;

impl<T: Field> Form<T> for Plain {
    #[inline]
    fn put(&self, value: &T, tag: u32, out: &mut Writer) {
        value.put(tag, out);
    }

    #[inline]
    fn read(&self, fields: &Fields, tag: u32) -> Result<T> {
        T::read(fields, tag)
    }

    fn is_default(&self, value: &T) -> bool {
        value.is_default()
    }
}

/// The value's own fields are in the enclosing message. Its number only shows where they begin.
pub struct Inline;

impl<T: Layout> Form<T> for Inline {
    fn put(&self, value: &T, _: u32, out: &mut Writer) {
        value.put_fields(out);
    }

    fn read(&self, fields: &Fields, _: u32) -> Result<T> {
        T::read_fields(fields)
    }
}

pub struct Optional<F>(pub F);

impl<T, F: Form<T>> Form<Option<T>> for Optional<F> {
    fn put(&self, value: &Option<T>, tag: u32, out: &mut Writer) {
        if let Some(value) = value {
            self.0.put(value, tag, out);
        }
    }

    fn read(&self, fields: &Fields, tag: u32) -> Result<Option<T>> {
        fields.has(tag).then(|| self.0.read(fields, tag)).transpose()
    }
}

/// A message that is absent when it has its default value.
pub struct OrDefault;

impl<T: Layout + Default + PartialEq> Form<T> for OrDefault {
    fn put(&self, value: &T, tag: u32, out: &mut Writer) {
        if *value != T::default() {
            value.put(tag, out);
        }
    }

    fn read(&self, fields: &Fields, tag: u32) -> Result<T> {
        fields.get(tag).map(Option::unwrap_or_default)
    }
}

/// A `T` that is encoded as a `W`.
pub struct Via<T, W>(pub fn(&T) -> W, pub fn(W) -> T);

pub const NOT: Via<bool, bool> = Via(|flag| !flag, |flag| !flag);
pub const FIXED: Via<u64, Fixed64> = Via(|number| Fixed64(*number), |number| number.0);

impl<T, W: Field> Form<T> for Via<T, W> {
    fn put(&self, value: &T, tag: u32, out: &mut Writer) {
        self.0(value).put(tag, out);
    }

    fn read(&self, fields: &Fields, tag: u32) -> Result<T> {
        fields.get(tag).map(self.1)
    }

    fn is_default(&self, value: &T) -> bool {
        self.0(value).is_default()
    }
}

/// What is limited, including its unit, and the maximum.
pub type Limit = (&'static str, usize);

/// For items that take about as much memory as their encoding, or that only a node's own recordings have.
pub const NO_LIMIT: Limit = ("items", usize::MAX);

/// Bytes or text of a limited length.
pub struct Short(pub Limit);

impl<T: Field + AsRef<[u8]>> Form<T> for Short {
    fn put(&self, value: &T, tag: u32, out: &mut Writer) {
        value.put(tag, out);
    }

    fn read(&self, fields: &Fields, tag: u32) -> Result<T> {
        let (what, max) = self.0;
        check_limit(what, fields.slice(tag)?.len(), max)?;
        fields.get(tag)
    }

    fn is_default(&self, value: &T) -> bool {
        value.is_default()
    }
}

/// `repeated bytes`.
pub struct Slices;

impl Form<Vec<Bytes>> for Slices {
    fn put(&self, slices: &Vec<Bytes>, tag: u32, out: &mut Writer) {
        for slice in slices {
            out.slice(tag, slice);
        }
    }

    fn read(&self, fields: &Fields, tag: u32) -> Result<Vec<Bytes>> {
        fields.slices(tag).map(|slice| Ok(fields.share(slice?))).collect()
    }
}

/// A repeated number.
pub struct Packed(pub Limit);

pub const NUMBERS: Packed = Packed(NO_LIMIT);

impl<C: IntoIterator<Item: Number> + FromIterator<C::Item>> Form<C> for Packed
where
    for<'a> &'a C: IntoIterator<Item = &'a C::Item>,
{
    fn put(&self, numbers: &C, tag: u32, out: &mut Writer) {
        out.packed(tag, numbers.into_iter().copied());
    }

    fn read(&self, fields: &Fields, tag: u32) -> Result<C> {
        let (what, max) = self.0;
        let numbers = fields.numbers(tag)?;
        check_limit(what, numbers.len(), max)?;
        Ok(numbers.into_iter().collect())
    }
}

/// A repeated message.
pub struct Repeated(pub Limit);

pub const MESSAGES: Repeated = Repeated(NO_LIMIT);

impl<T: Layout> Form<Vec<T>> for Repeated {
    fn put(&self, items: &Vec<T>, tag: u32, out: &mut Writer) {
        for item in items {
            item.put(tag, out);
        }
    }

    fn read(&self, fields: &Fields, tag: u32) -> Result<Vec<T>> {
        fields.repeated(tag, self.0, T::read_fields)
    }
}

/// The message `{ repeated T items = 1; }`.
pub struct List(pub Limit);

impl List {
    /// Reads the items with `read`, for those that have no [`Layout`].
    pub fn read_with<T, C: FromIterator<T>>(
        &self,
        fields: &Fields,
        tag: u32,
        mut read: impl FnMut(&Fields) -> Result<T>,
    ) -> Result<C> {
        let (what, _) = self.0;
        fields
            .message(tag, what)?
            .repeated(ITEMS, self.0, |item| read(item))
    }

    /// Like [`Self::read_with`], for a list that can be absent if it is empty.
    pub fn read_any<T, C: FromIterator<T>>(
        &self,
        fields: &Fields,
        tag: u32,
        mut read: impl FnMut(&Fields) -> Result<T>,
    ) -> Result<C> {
        fields
            .message_or_empty(tag)?
            .repeated(ITEMS, self.0, |item| read(item))
    }
}

impl<T: Layout> Form<Vec<T>> for List {
    fn put(&self, items: &Vec<T>, tag: u32, out: &mut Writer) {
        out.list(tag, items, |out, item| item.put_fields(out));
    }

    fn read(&self, fields: &Fields, tag: u32) -> Result<Vec<T>> {
        self.read_with(fields, tag, T::read_fields)
    }
}

/// A field that is not in this message, and that reads as its default.
pub struct Elsewhere;

impl<T: Default> Form<T> for Elsewhere {
    fn put(&self, _: &T, _: u32, _: &mut Writer) {}

    fn read(&self, _: &Fields, _: u32) -> Result<T> {
        Ok(T::default())
    }
}
