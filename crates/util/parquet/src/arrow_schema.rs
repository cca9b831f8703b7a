//! Detection of duration columns. Parquet has no such type, so polars and pandas write plain integers and
//! record the unit in an Arrow schema in the metadata. That schema is a FlatBuffer (Arrow's `Message.fbs` and
//! `Schema.fbs`), parsed by hand because the Arrow crates would take longer to compile than the rest of this
//! crate.

use base64::Engine;

/// The key of the schema in the metadata.
pub const KEY: &str = "ARROW:schema";

// The indices of members in their FlatBuffer tables.
const MESSAGE_HEADER: usize = 2;
const SCHEMA_FIELDS: usize = 1;
const FIELD_TYPE_TAG: usize = 2;
const FIELD_TYPE: usize = 3;
const DURATION_UNIT: usize = 0;

/// The tag of `Duration` in Arrow's `Type` union.
const DURATION_TAG: u8 = 18;
/// The nanoseconds in each variant of Arrow's `TimeUnit`.
const UNITS_NS: [i128; 4] = [1_000_000_000, 1_000_000, 1_000, 1];
/// Milliseconds. FlatBuffers omit a member that has its default value.
const DEFAULT_UNIT: usize = 1;

/// Returns the unit of `column` in nanoseconds, if it is a duration column.
pub fn duration_unit_ns(schema: &str, column: usize) -> Option<i128> {
    let bytes = base64::engine::general_purpose::STANDARD.decode(schema).ok()?;
    // A marker and a length can precede the message.
    let buffer = match bytes.strip_prefix(&[0xff; 4]) {
        Some(rest) => Buffer(rest.get(4..)?),
        None => Buffer(&bytes),
    };

    let message = buffer.follow(0)?;
    let schema = buffer.child(message, MESSAGE_HEADER)?;
    let fields = buffer.child(schema, SCHEMA_FIELDS)?;
    // A vector of tables is a length and an offset for each table, all of four bytes.
    let field = buffer.follow(fields + 4 + 4 * column)?;
    if buffer.bytes(buffer.member(field, FIELD_TYPE_TAG)?)? != [DURATION_TAG] {
        return None;
    }

    let duration = buffer.child(field, FIELD_TYPE)?;
    let unit = match buffer.member(duration, DURATION_UNIT) {
        Some(position) => buffer.short(position)?,
        None => DEFAULT_UNIT,
    };
    UNITS_NS.get(unit).copied()
}

/// A FlatBuffer. All reads return `None` if they are out of bounds.
struct Buffer<'a>(&'a [u8]);

impl Buffer<'_> {
    fn bytes<const N: usize>(&self, position: usize) -> Option<[u8; N]> {
        self.0.get(position..)?.first_chunk().copied()
    }

    fn short(&self, position: usize) -> Option<usize> {
        Some(u16::from_le_bytes(self.bytes(position)?).into())
    }

    /// Follows the offset stored at `position`.
    fn follow(&self, position: usize) -> Option<usize> {
        position.checked_add(u32::from_le_bytes(self.bytes(position)?) as usize)
    }

    /// Returns the position of the table or vector that a table's member refers to.
    fn child(&self, table: usize, index: usize) -> Option<usize> {
        self.follow(self.member(table, index)?)
    }

    /// Returns the position of a table's member, or `None` if it is absent.
    fn member(&self, table: usize, index: usize) -> Option<usize> {
        let distance = i32::from_le_bytes(self.bytes(table)?) as isize;
        let vtable = table.checked_add_signed(-distance)?;

        // A vtable holds its own size, the table's size, and the offset of each member, all of two bytes.
        let entry = 4 + 2 * index;
        if entry >= self.short(vtable)? {
            return None;
        }
        match self.short(vtable + entry)? {
            0 => None,
            offset => Some(table + offset),
        }
    }
}
