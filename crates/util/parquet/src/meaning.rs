//! The list of the types that can be read. Any other is refused by its name, because its physical form would be
//! taken for something else.

use parquet::basic::{ConvertedType, LogicalType, TimeUnit, Type};
use parquet::file::metadata::FileMetaData;
use parquet::schema::types::{self, ColumnDescriptor};

use crate::arrow_schema::{self, ArrowType};

/// The key of Spark's schema in the metadata.
const SPARK_SCHEMA: &str = "org.apache.spark.sql.parquet.row.metadata";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Meaning {
    /// All values of the column are null.
    Null,
    Bool,
    Signed,
    Unsigned {
        bits: u32,
    },
    Decimal {
        scale: i32,
    },
    Float,
    /// Text, or any other bytes.
    Text,
    Json,
    Uuid,
    Float16,
    Interval,
    Date,
    Timestamp {
        unit_ns: i128,
        is_utc: bool,
    },
    Time {
        unit_ns: i128,
    },
    Duration {
        unit_ns: i128,
    },
}

/// Returns the meaning of each leaf column, or the name of its type.
pub fn of_leaves(file: &FileMetaData) -> Vec<Result<Meaning, String>> {
    let value_of = |key: &str| {
        file.key_value_metadata()?
            .iter()
            .find(|pair| pair.key == key)?
            .value
            .as_deref()
    };
    let schema = file.schema_descr();
    // Another program may have changed the columns but kept the metadata.
    let arrow = value_of(arrow_schema::KEY).and_then(arrow_schema::leaves);
    let arrow = arrow.filter(|leaves| leaves.len() == schema.num_columns());
    let intervals = value_of(SPARK_SCHEMA).map(spark_intervals).unwrap_or_default();

    let meaning = |(leaf, column): (usize, &ColumnDescriptor)| {
        let root = schema.get_column_root(leaf);
        if let Some(name) = unknown_group(root, column.path().parts()) {
            return Err(name);
        }
        if intervals.iter().any(|name| name == root.name()) {
            return Err("interval".to_owned());
        }
        match (Meaning::of(column)?, arrow.as_ref().map(|leaves| &leaves[leaf])) {
            (_, Some(ArrowType::Other(name))) => Err(name.clone()),
            (Meaning::Signed, Some(&ArrowType::Duration { unit_ns })) => Ok(Meaning::Duration { unit_ns }),
            (Meaning::Signed, Some(ArrowType::Temporal)) => {
                Err("date or time without a Parquet type".to_owned())
            }
            (meaning, _) => Ok(meaning),
        }
    };
    schema
        .columns()
        .iter()
        .map(|column| &**column)
        .enumerate()
        .map(meaning)
        .collect()
}

/// Returns the name of the first type on the `path` from `root` that is a group, but no struct, list or map.
fn unknown_group(root: &types::Type, path: &[String]) -> Option<String> {
    let mut group = root;
    for name in path.iter().skip(1) {
        match group.get_basic_info().logical_type_ref() {
            None | Some(LogicalType::List | LogicalType::Map) if group.is_group() => {}
            other => return other.map(name_of),
        }
        group = group.get_fields().iter().find(|field| field.name() == name)?;
    }
    None
}

/// Returns the columns with intervals, which Spark stores as plain integers.
fn spark_intervals(schema: &str) -> Vec<String> {
    let schema: serde_json::Value = serde_json::from_str(schema).unwrap_or_default();
    let fields = schema["fields"].as_array().into_iter().flatten();
    // The type of a field, an element or a value.
    let intervals = fields.filter(|field| field.to_string().contains(r#"ype":"interval"#));
    intervals
        .filter_map(|field| Some(field["name"].as_str()?.to_owned()))
        .collect()
}

fn name_of(logical: &LogicalType) -> String {
    let name = format!("{logical:?}").to_uppercase();
    name.split(['(', ' '])
        .next()
        .unwrap_or_default()
        .trim_start_matches('_')
        .to_owned()
}

fn in_ns(unit: &TimeUnit) -> i128 {
    match unit {
        TimeUnit::MILLIS => 1_000_000,
        TimeUnit::MICROS => 1_000,
        TimeUnit::NANOS => 1,
    }
}

impl Meaning {
    /// Goes by a column's logical type, or by the converted type that older writers use.
    fn of(column: &ColumnDescriptor) -> Result<Self, String> {
        use ConvertedType as Converted;

        let types = (
            column.logical_type_ref(),
            column.converted_type(),
            column.physical_type(),
        );
        Ok(match types {
            (Some(LogicalType::Unknown), ..) => Self::Null,
            (Some(LogicalType::Uuid), ..) => Self::Uuid,
            (Some(LogicalType::Timestamp(timestamp)), ..) => Self::Timestamp {
                unit_ns: in_ns(&timestamp.unit),
                is_utc: timestamp.is_adjusted_to_u_t_c,
            },
            (Some(LogicalType::Time(time)), ..) => Self::Time {
                unit_ns: in_ns(&time.unit),
            },
            (_, Converted::TIMESTAMP_MILLIS, _) => Self::Timestamp {
                unit_ns: 1_000_000,
                is_utc: true,
            },
            (_, Converted::TIMESTAMP_MICROS, _) => Self::Timestamp {
                unit_ns: 1_000,
                is_utc: true,
            },
            (_, Converted::TIME_MILLIS, _) => Self::Time { unit_ns: 1_000_000 },
            (_, Converted::TIME_MICROS, _) => Self::Time { unit_ns: 1_000 },
            (_, Converted::DATE, _) => Self::Date,
            (_, Converted::JSON, _) => Self::Json,
            (_, Converted::INTERVAL, _) => Self::Interval,
            (Some(LogicalType::Float16), ..) => Self::Float16,
            (_, Converted::DECIMAL, _) => Self::Decimal {
                scale: column.type_scale(),
            },
            (_, Converted::UINT_32, _) => Self::Unsigned { bits: 32 },
            (_, Converted::UINT_64, _) => Self::Unsigned { bits: 64 },
            (Some(LogicalType::Integer(_)), ..)
            | (
                None,
                Converted::NONE
                | Converted::INT_8
                | Converted::INT_16
                | Converted::INT_32
                | Converted::INT_64
                | Converted::UINT_8
                | Converted::UINT_16,
                Type::INT32 | Type::INT64,
            ) => Self::Signed,
            (Some(LogicalType::String | LogicalType::Enum), ..)
            | (
                None,
                Converted::NONE | Converted::UTF8 | Converted::ENUM,
                Type::BYTE_ARRAY | Type::FIXED_LEN_BYTE_ARRAY,
            ) => Self::Text,
            (None, Converted::NONE, Type::BOOLEAN) => Self::Bool,
            (None, Converted::NONE, Type::FLOAT | Type::DOUBLE) => Self::Float,
            (None, Converted::NONE, Type::INT96) => Self::Timestamp {
                unit_ns: 1,
                is_utc: false,
            },
            (Some(logical), ..) => return Err(name_of(logical)),
            (None, converted, _) => return Err(converted.to_string()),
        })
    }
}
