//! Reads a table of a sweep that another program may have saved again, and gives its cells back their types.

use std::path::{Path, PathBuf};

use cartwheel_tables::csv_file::unguarded;
use cartwheel_tables::number::{EXACT_FLOAT_MAX, Notation, NumberError};
use cartwheel_tables::{Place, Rows, Value};

use crate::simulate::data_file::frame::{Cell, Column, Kind, Metadata, RUN};
use crate::simulate::sweep::measure::MISSED_FAULTS;

const DIGEST: &str = "trace_digest";

pub struct Input {
    pub path: PathBuf,
    pub names: Vec<String>,
    /// A column of a CSV file has no type, nor has one in which all values are null.
    kinds: Vec<Option<Kind>>,
    pub metadata: Metadata,
    notation: Notation,
    /// The cells have the types of the file.
    pub rows: Vec<(Place, Vec<Cell>)>,
}

impl Input {
    pub fn read(path: &Path) -> Result<Self, String> {
        let mut file = Rows::open(path, |name| [RUN, "seed"].contains(&name))?;
        let columns = Vec::from_iter((0..file.names().len()).filter(|at| !is_index(&file.names()[*at])));
        file.select(&columns)?;
        let notation = file.notation(&columns);
        let mut rows = Vec::new();
        while file.advance()? {
            if file.is_short() {
                return Err(format!("{}: the row ends before the last column", file.place().within(path)));
            }
            let cell = |column: &usize| match file.value(*column) {
                Value::Null => Cell::Null,
                Value::Bool(value) => value.into(),
                Value::Int(value) => {
                    i64::try_from(value).map_or_else(|_| value.to_string().into(), Cell::from)
                }
                Value::Float(value) => value.into(),
                Value::Text(text) if file.is_csv() => unguarded(text).into(),
                other => other.to_string().into(),
            };
            rows.push((file.place(), columns.iter().map(cell).collect::<Vec<_>>()));
        }
        let has_values = |at: usize| rows.iter().any(|(_, row)| !row[at].is_null());
        let metadata = file.metadata();
        let kind = |(at, column): (usize, &usize)| {
            file.kind(*column).filter(|_| !metadata.is_empty() || has_values(at))
        };
        let kinds = columns.iter().enumerate().map(kind).collect();
        let names = columns.iter().map(|at| unguarded(&file.names()[*at]).to_owned()).collect();
        Ok(Self { path: path.to_owned(), names, kinds, metadata, notation, rows })
    }

    pub fn position(&self, name: &str) -> Option<usize> {
        self.names.iter().position(|other| other == name)
    }

    pub fn kind(&self, name: &str) -> Option<Kind> {
        self.kinds[self.position(name)?]
    }

    /// Returns whether all values of the column can have the type.
    pub fn fits(&self, name: &str, kind: Kind) -> bool {
        let at = self.position(name);
        self.rows.iter().filter_map(|(_, row)| row.get(at?)).all(|cell| self.convert(cell, kind).is_ok())
    }

    /// Returns whether a number in the column is written as `2.0` is, which a sweep does only in columns of fractions.
    pub fn has_decimals(&self, name: &str) -> bool {
        let at = self.position(name);
        let mut texts = self.rows.iter().filter_map(|(_, row)| row.get(at?)?.as_str());
        texts.any(|text| text.ends_with(".0"))
    }

    /// The input must have all `columns`.
    pub fn typed_rows(&self, columns: &[Column]) -> Result<Vec<Vec<Cell>>, String> {
        let places = Vec::from_iter(columns.iter().filter_map(|column| self.position(&column.name)));
        let row = |(place, row): &(Place, Vec<Cell>)| {
            let cell = |(Column { name, kind }, at): (&Column, &usize)| {
                let cell = self.convert(&row[*at], *kind).map_err(|error| error.problem(kind.name()));
                let cell = cell.and_then(|cell| match name.as_str() {
                    DIGEST => intact_digest(cell),
                    MISSED_FAULTS if value(&cell).is_missing() => Ok(Cell::Null),
                    _ => Ok(cell),
                });
                cell.map_err(|problem| place.wrong(&self.path, name, value(&row[*at]), &problem))
            };
            columns.iter().zip(&places).map(cell).collect()
        };
        self.rows.iter().map(row).collect()
    }

    fn convert(&self, cell: &Cell, kind: Kind) -> Result<Cell, NumberError> {
        match (kind, value(cell)) {
            (Kind::Text, value) if value != Value::Null => Ok(value.to_string().into()),
            (_, value) if value.is_missing() => Ok(Cell::Null),
            (Kind::Bool, value) => {
                let text = value.to_string().trim().to_ascii_lowercase();
                text.parse::<bool>().map(Cell::from).map_err(|_| NumberError::NoNumber)
            }
            (Kind::Float, value) => Ok(self.notation.read(value)?.to_f64().into()),
            (Kind::Int, Value::Float(float)) if float.abs() > EXACT_FLOAT_MAX => Err(NumberError::Rounded),
            (_, value) => {
                let whole = self.notation.read(value)?.whole().and_then(|whole| i64::try_from(whole).ok());
                whole.map(Cell::from).ok_or(NumberError::NoNumber)
            }
        }
    }
}

/// pandas and polars give these names to the numbers of rows.
fn is_index(name: &str) -> bool {
    ["", "index", "level_0", "row_nr"].contains(&name)
        || name.starts_with("Unnamed: ")
        || name.starts_with("__index_level_")
}

fn value(cell: &Cell) -> Value<'_> {
    match cell {
        Cell::Bool(value) => Value::Bool(*value),
        Cell::String(text) => Value::Text(text),
        _ => (cell.as_i64().map(|whole| Value::Int(whole.into())).or(cell.as_f64().map(Value::Float)))
            .unwrap_or(Value::Null),
    }
}

/// A spreadsheet takes a digest without letters, or with only an `e`, for a number, and keeps 15 of its digits.
fn intact_digest(cell: Cell) -> Result<Cell, String> {
    let is_intact = |digest: &str| {
        let is_rounded =
            digest.bytes().all(|it| it.is_ascii_digit()) && digest.ends_with("00000000000000000");
        digest.len() == 32 && digest.bytes().all(|it| it.is_ascii_hexdigit()) && !is_rounded
    };
    if cell.as_str().is_none_or(is_intact) {
        Ok(cell)
    } else {
        Err("allowed: 32 hexadecimal digits; a spreadsheet keeps them only if it imports the column as text"
            .into())
    }
}
