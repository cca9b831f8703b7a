//! Reading of a sweep table that another program may have re-saved, restoring the types of its cells.

use std::path::{Path, PathBuf};

use anyhow::{Error, Result, bail};
use cartwheel_tables::csv_file::unguarded;
use cartwheel_tables::number::{EXACT_FLOAT_MAX, Notation, NumberError};
use cartwheel_tables::{Place, Rows, Value};

use crate::data_file::frame::{Cell, Column, Kind, Metadata, RUN};
use crate::sweep::measure::MISSED_FAULTS;

const DIGEST: &str = "trace_digest";

pub struct Input {
    pub path: PathBuf,
    pub names: Vec<String>,
    /// The declared column types. CSV columns have none, nor do all-null columns of a table without metadata.
    kinds: Vec<Option<Kind>>,
    pub metadata: Metadata,
    notation: Notation,
    /// The rows, with cells typed as in the file.
    pub rows: Vec<(Place, Vec<Cell>)>,
}

impl Input {
    pub fn read(path: &Path) -> Result<Self> {
        let mut file = Rows::open(path, |name| [RUN, "seed"].contains(&name)).map_err(Error::msg)?;
        let columns =
            Vec::from_iter((0..file.names().len()).filter(|index| !is_index(&file.names()[*index])));
        file.select(&columns).map_err(Error::msg)?;
        let notation = file.notation(&columns);

        let mut rows = Vec::new();
        while file.advance().map_err(Error::msg)? {
            if file.is_short() {
                bail!(
                    "{}: the row ends before the last column",
                    file.place().within(path)
                );
            }
            let cells = Vec::from_iter(columns.iter().map(|column| read_cell(&file, *column)));
            rows.push((file.place(), cells));
        }

        let metadata = file.metadata();
        let mut kinds = Vec::new();
        for (index, column) in columns.iter().enumerate() {
            let is_typed = !metadata.is_empty() || rows.iter().any(|(_, row)| !row[index].is_null());
            kinds.push(if is_typed { file.kind(*column) } else { None });
        }
        let names = columns
            .iter()
            .map(|index| unguarded(&file.names()[*index]).to_owned())
            .collect();

        Ok(Self {
            path: path.to_owned(),
            names,
            kinds,
            metadata,
            notation,
            rows,
        })
    }

    pub fn position(&self, name: &str) -> Option<usize> {
        self.names.iter().position(|other| other == name)
    }

    pub fn kind(&self, name: &str) -> Option<Kind> {
        self.kinds[self.position(name)?]
    }

    /// Returns whether all values in the column can be converted to `kind`.
    pub fn fits(&self, name: &str, kind: Kind) -> bool {
        let index = self.position(name);
        self.rows
            .iter()
            .filter_map(|(_, row)| row.get(index?))
            .all(|cell| self.convert(cell, kind).is_ok())
    }

    /// Returns whether any number in the column is written like `2.0`, which a sweep does only in float
    /// columns.
    pub fn has_decimals(&self, name: &str) -> bool {
        let index = self.position(name);
        let mut texts = self.rows.iter().filter_map(|(_, row)| row.get(index?)?.as_str());
        texts.any(|text| text.ends_with(".0"))
    }

    /// Converts the rows to the types of `columns`, all of which must be present.
    pub fn typed_rows(&self, columns: &[Column]) -> Result<Vec<Vec<Cell>>> {
        let positions = Vec::from_iter(columns.iter().filter_map(|column| self.position(&column.name)));
        let mut rows = Vec::new();
        for (place, row) in &self.rows {
            let mut cells = Vec::new();
            for (column, &index) in columns.iter().zip(&positions) {
                match self.typed_cell(&row[index], column) {
                    Ok(cell) => cells.push(cell),
                    Err(problem) => {
                        bail!(place.wrong(&self.path, &column.name, value(&row[index]), &problem))
                    }
                }
            }
            rows.push(cells);
        }
        Ok(rows)
    }

    fn typed_cell(&self, cell: &Cell, column: &Column) -> Result<Cell, String> {
        let cell = self
            .convert(cell, column.kind)
            .map_err(|error| error.problem(column.kind.name()))?;
        match column.name.as_str() {
            DIGEST => intact_digest(cell),
            MISSED_FAULTS if value(&cell).is_missing() => Ok(Cell::Null),
            _ => Ok(cell),
        }
    }

    fn convert(&self, cell: &Cell, kind: Kind) -> Result<Cell, NumberError> {
        match (kind, value(cell)) {
            (Kind::Text, value) if value != Value::Null => Ok(value.to_string().into()),
            (_, value) if value.is_missing() => Ok(Cell::Null),
            (Kind::Bool, value) => {
                let text = value.to_string().trim().to_ascii_lowercase();
                text.parse::<bool>()
                    .map(Cell::from)
                    .map_err(|_| NumberError::NoNumber)
            }
            (Kind::Float, value) => Ok(self.notation.read(value)?.to_f64().into()),
            (Kind::Int, Value::Float(float)) if float.abs() > EXACT_FLOAT_MAX => Err(NumberError::Rounded),
            (_, value) => {
                let whole = self
                    .notation
                    .read(value)?
                    .whole()
                    .and_then(|whole| i64::try_from(whole).ok());
                whole.map(Cell::from).ok_or(NumberError::NoNumber)
            }
        }
    }
}

fn read_cell(file: &Rows, column: usize) -> Cell {
    match file.value(column) {
        Value::Null => Cell::Null,
        Value::Bool(value) => value.into(),
        Value::Int(value) => i64::try_from(value).map_or_else(|_| value.to_string().into(), Cell::from),
        Value::Float(value) => value.into(),
        Value::Text(text) if file.is_csv() => unguarded(text).into(),
        other => other.to_string().into(),
    }
}

/// Returns whether `name` is one that pandas or polars gives to a row index.
fn is_index(name: &str) -> bool {
    ["", "index", "level_0", "row_nr"].contains(&name)
        || name.starts_with("Unnamed: ")
        || name.starts_with("__index_level_")
}

fn value(cell: &Cell) -> Value<'_> {
    match cell {
        Cell::Bool(value) => Value::Bool(*value),
        Cell::String(text) => Value::Text(text),
        _ => match cell.as_i64() {
            Some(whole) => Value::Int(whole.into()),
            None => cell.as_f64().map_or(Value::Null, Value::Float),
        },
    }
}

/// Rejects a mangled digest. A spreadsheet treats a digest with no letters, or only an `e`, as a number and
/// keeps 15 digits of it.
fn intact_digest(cell: Cell) -> Result<Cell, String> {
    let Some(digest) = cell.as_str() else {
        return Ok(cell);
    };

    let is_hex = digest.len() == 32 && digest.bytes().all(|byte| byte.is_ascii_hexdigit());
    // Keeping 15 of the 32 digits leaves 17 zeros.
    let is_rounded =
        digest.bytes().all(|byte| byte.is_ascii_digit()) && digest.ends_with("00000000000000000");
    if is_hex && !is_rounded {
        Ok(cell)
    } else {
        Err(
            "expected 32 hexadecimal digits; a spreadsheet keeps them only if it imports the column as text"
                .into(),
        )
    }
}
