//! The encoding of the values that workloads write. Each holds the ID of its write and a set of numbers, such
//! as cart items.

use bytes::{BufMut, Bytes, BytesMut};
use cartwheel_check::WriteId;
use cartwheel_core::version::{Siblings, Value};

/// Returns the write ID with which every workload value starts.
pub fn write_id(value: &Bytes) -> Option<WriteId> {
    let bytes = value.first_chunk::<8>()?;
    Some(WriteId(u64::from_le_bytes(*bytes)))
}

/// The sorted set of numbers in a value, such as the items of a cart.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Items(Vec<u64>);

impl Items {
    pub fn new(mut numbers: Vec<u64>) -> Self {
        numbers.sort_unstable();
        numbers.dedup();
        Self(numbers)
    }

    /// Returns the union of the items in all versions.
    pub fn of(read: &Siblings) -> Self {
        let values = read.versions().iter().filter_map(|version| match &version.value {
            Value::Data(bytes) => Some(bytes),
            Value::Tombstone | Value::DataType(_) => None,
        });
        Self::new(values.flat_map(|bytes| decode_items(bytes)).collect())
    }

    pub fn len(&self) -> usize {
        self.0.len()
    }

    pub fn iter(&self) -> impl Iterator<Item = u64> {
        self.0.iter().copied()
    }

    pub fn nth(&self, place: usize) -> Option<u64> {
        self.0.get(place).copied()
    }

    pub fn insert(&mut self, number: u64) {
        if let Err(place) = self.0.binary_search(&number) {
            self.0.insert(place, number);
        }
    }

    pub fn remove(&mut self, number: u64) {
        self.0.retain(|kept| *kept != number);
    }

    pub fn clear(&mut self) {
        self.0.clear();
    }
}

/// Returns the numbers between a value's write ID and its padding.
fn decode_items(value: &[u8]) -> impl Iterator<Item = u64> {
    let (words, _) = value.as_chunks::<8>();
    let numbers = words.iter().map(|word| u64::from_le_bytes(*word));
    numbers.skip(1).take_while(|item| *item > 0)
}

/// Encodes a value, padded with zeros to at least `size` bytes. No item has the number 0.
pub(super) fn encode(id: WriteId, items: &Items, size: u32) -> Value {
    let size = (8 * (1 + items.len())).max(size as usize);
    let mut value = BytesMut::with_capacity(size);
    value.put_u64_le(id.0);
    for item in items.iter() {
        value.put_u64_le(item);
    }
    value.resize(size, 0);
    Value::Data(value.freeze())
}
