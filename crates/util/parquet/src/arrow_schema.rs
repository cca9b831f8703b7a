//! Reads the types of columns from the Arrow schema in a file's metadata.
//!
//! Parquet has no duration or 128-bit integer, so polars and pandas write plain integers or bytes, and say what they
//! mean only there. That schema is a FlatBuffer (Arrow's `Message.fbs` and `Schema.fbs`), parsed by hand because the
//! Arrow crates would take longer to compile than the rest of this crate.

use base64::Engine;

/// The key of the schema in the metadata.
pub const KEY: &str = "ARROW:schema";

// The indices of members in their FlatBuffer tables.
const MESSAGE_HEADER: usize = 2;
const SCHEMA_FIELDS: usize = 1;
const FIELD_TYPE_TAG: usize = 2;
const FIELD_TYPE: usize = 3;
const FIELD_CHILDREN: usize = 5;
const FIELD_METADATA: usize = 6;

/// The nanoseconds in each variant of Arrow's `TimeUnit`.
const UNITS_NS: [i128; 4] = [1_000_000_000, 1_000_000, 1_000, 1];
/// Milliseconds. FlatBuffers omit a member that has its default value.
const DEFAULT_UNIT: usize = 1;
/// Tables can share their children, so a small schema could otherwise describe a huge tree.
const ENTRIES_MAX: usize = 100_000;

#[derive(Clone)]
pub enum ArrowType {
    /// Parquet's own type says it all.
    Plain,
    /// A date or a time, which some writers store as a plain integer.
    Temporal,
    Duration {
        unit_ns: i128,
    },
    /// Any other type, by its name.
    Other(String),
}

/// Returns the types of the leaf columns, or `None` if the schema is damaged.
pub fn leaves(schema: &str) -> Option<Vec<ArrowType>> {
    let bytes = base64::engine::general_purpose::STANDARD.decode(schema).ok()?;
    // A marker and a length can precede the message.
    let mut buffer = Buffer {
        bytes: match bytes.strip_prefix(&[0xff; 4]) {
            Some(rest) => rest.get(4..)?,
            None => &bytes,
        },
        entries_left: ENTRIES_MAX,
    };

    let schema = buffer.child(buffer.follow(0)?, MESSAGE_HEADER)?;
    let fields = buffer.tables(schema, SCHEMA_FIELDS)?;
    let mut unvisited = Vec::from_iter(fields.into_iter().rev().map(|field| (field, ArrowType::Plain)));
    let mut leaves = Vec::new();
    while let Some((field, outer)) = unvisited.pop() {
        let own = match outer {
            ArrowType::Plain => buffer.type_of(field)?,
            outer => outer,
        };
        let children = buffer.tables(field, FIELD_CHILDREN)?;
        if children.is_empty() {
            leaves.push(own);
        } else {
            unvisited.extend(children.into_iter().rev().map(|child| (child, own.clone())));
        }
    }
    Some(leaves)
}

/// A FlatBuffer. All reads return `None` if they are out of bounds.
struct Buffer<'a> {
    bytes: &'a [u8],
    entries_left: usize,
}

impl Buffer<'_> {
    fn type_of(&mut self, field: usize) -> Option<ArrowType> {
        for pair in self.tables(field, FIELD_METADATA)? {
            if self.string(pair, 0) == Some(b"ARROW:extension:name") {
                let name = self.string(pair, 1)?;
                if name != b"arrow.uuid" && name != b"arrow.json" {
                    return Some(ArrowType::Other(format!(
                        "{:.60}",
                        name.escape_ascii().to_string()
                    )));
                }
            }
        }

        // The first member of `Int` is its width, and that of `Duration` its unit.
        let detail = || self.short(self.member(self.child(field, FIELD_TYPE)?, 0)?);
        let [tag] = self.bytes(self.member(field, FIELD_TYPE_TAG)?)?;
        // The tags are those of Arrow's `Type` union.
        Some(match tag {
            2 if let Some(bits @ 65..) = detail() => ArrowType::Other(format!("Int{bits}")),
            // Null, numbers, bytes, text, booleans, and the many layouts of lists, structs and maps.
            1..=7 | 12 | 13 | 15..=17 | 19..=21 | 23..=26 => ArrowType::Plain,
            8..=10 => ArrowType::Temporal,
            11 => ArrowType::Other("Interval".to_owned()),
            18 => ArrowType::Duration {
                unit_ns: *UNITS_NS.get(detail().unwrap_or(DEFAULT_UNIT))?,
            },
            tag => ArrowType::Other(format!("number {tag} of Arrow")),
        })
    }

    fn bytes<const N: usize>(&self, position: usize) -> Option<[u8; N]> {
        self.bytes.get(position..)?.first_chunk().copied()
    }

    fn short(&self, position: usize) -> Option<usize> {
        Some(u16::from_le_bytes(self.bytes(position)?).into())
    }

    fn long(&self, position: usize) -> Option<usize> {
        Some(u32::from_le_bytes(self.bytes(position)?) as usize)
    }

    /// Follows the offset stored at `position`.
    fn follow(&self, position: usize) -> Option<usize> {
        position.checked_add(self.long(position)?)
    }

    /// Returns the position of the table or vector that a table's member refers to.
    fn child(&self, table: usize, index: usize) -> Option<usize> {
        self.follow(self.member(table, index)?)
    }

    fn string(&self, table: usize, index: usize) -> Option<&[u8]> {
        let start = self.child(table, index)?;
        self.bytes.get(start + 4..)?.get(..self.long(start)?)
    }

    /// Returns the tables in a member that is a vector, or none if it is absent.
    fn tables(&mut self, table: usize, index: usize) -> Option<Vec<usize>> {
        let Some(start) = self.child(table, index) else {
            return Some(Vec::new());
        };
        // The vector is a length and an offset for each table, all of four bytes.
        let length = self.long(start)?;
        self.entries_left = self.entries_left.checked_sub(length)?;
        (1..=length).map(|entry| self.follow(start + 4 * entry)).collect()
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
