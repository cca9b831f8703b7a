//! Detection of duration columns. Parquet has no such type, so polars and pandas write plain integers and
//! record the unit in an Arrow schema in the metadata. That schema is a FlatBuffer (Arrow's `Message.fbs` and
//! `Schema.fbs`), parsed by hand because the Arrow crates would take longer to compile than the rest of this
//! crate.

use base64::Engine;

/// The key of the schema in the metadata.
pub const KEY: &str = "ARROW:schema";

const MESSAGE_HEADER: usize = 2;
const SCHEMA_FIELDS: usize = 1;
const FIELD_TYPE_TAG: usize = 2;
const FIELD_TYPE: usize = 3;
const DURATION_UNIT: usize = 0;
const DURATION_TAG: u8 = 18;

/// Returns the unit of `column` in nanoseconds, if it is a duration column.
pub fn duration_unit_ns(schema: &str, column: usize) -> Option<i128> {
    let bytes = base64::engine::general_purpose::STANDARD.decode(schema).ok()?;
    // A marker and a length can precede the message.
    let buffer = Buffer(
        bytes
            .strip_prefix(&[0xff; 4])
            .map_or(Some(&bytes[..]), |rest| rest.get(4..))?,
    );
    let schema = buffer.follow(buffer.member(buffer.follow(0)?, MESSAGE_HEADER)?)?;
    let fields = buffer.follow(buffer.member(schema, SCHEMA_FIELDS)?)?;
    let field = buffer.follow(fields + 4 + 4 * column)?;
    if buffer.bytes(buffer.member(field, FIELD_TYPE_TAG)?)? != [DURATION_TAG] {
        return None;
    }
    let duration = buffer.follow(buffer.member(field, FIELD_TYPE)?)?;
    // The default unit, milliseconds, is not stored.
    let unit = buffer
        .member(duration, DURATION_UNIT)
        .map_or(Some(1), |position| buffer.short(position))?;
    [1_000_000_000, 1_000_000, 1_000, 1].get(unit).copied()
}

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

    /// Returns the position of a table's member, or `None` if it is absent.
    fn member(&self, table: usize, index: usize) -> Option<usize> {
        let offsets = table.checked_add_signed(-(i32::from_le_bytes(self.bytes(table)?) as isize))?;
        let entry = Some(4 + 2 * index).filter(|entry| Some(*entry) < self.short(offsets))?;
        Some(table + self.short(offsets + entry).filter(|offset| *offset > 0)?)
    }
}
