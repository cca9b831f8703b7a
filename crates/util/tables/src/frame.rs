//! Tables in memory, with typed columns.

/// The name of the column with the run number. Numbers start at 0, and all shards of a sweep use the same
/// numbering.
pub const RUN: &str = "run";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Int,
    Float,
    Bool,
    Text,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    pub name: String,
    pub kind: Kind,
}

/// A value of the column's type, or null.
pub type Cell = serde_json::Value;

#[derive(Clone, Debug, PartialEq)]
pub struct Frame {
    pub columns: Vec<Column>,
    pub rows: Vec<Vec<Cell>>,
    pub metadata: Metadata,
}

/// Names and values that describe how the table was made. The list is empty if the file format cannot store
/// them.
pub type Metadata = Vec<(String, String)>;

impl Column {
    pub fn new(name: impl Into<String>, kind: Kind) -> Self {
        Self {
            name: name.into(),
            kind,
        }
    }
}

impl Kind {
    pub const fn name(self) -> &'static str {
        match self {
            Self::Int => "a whole number",
            Self::Float => "a number",
            Self::Bool => "true or false",
            Self::Text => "text",
        }
    }
}

/// Converts a count into a cell, saturating at `i64::MAX`.
pub fn count(count: u64) -> Cell {
    i64::try_from(count).unwrap_or(i64::MAX).into()
}

/// Formats a cell. Floats keep their decimal point and full precision.
pub fn text(cell: &Cell) -> String {
    match cell {
        Cell::Null => String::new(),
        Cell::String(text) => text.clone(),
        Cell::Number(number) if number.is_f64() => format!("{:?}", number.as_f64().unwrap_or_default()),
        other => other.to_string(),
    }
}

impl Frame {
    pub fn position(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|column| column.name == name)
    }
}

/// Formats a row as a JSON object, with its keys in column order.
pub fn json(columns: &[Column], row: &[Cell]) -> String {
    let members: Vec<String> = columns
        .iter()
        .zip(row)
        .map(|(column, cell)| {
            let name = Cell::from(column.name.as_str());
            format!("{name}:{cell}")
        })
        .collect();
    format!("{{{}}}", members.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_of_a_fraction_has_a_point_and_all_digits() {
        assert_eq!(
            [0.1 + 0.2, 1.0].map(|number| text(&number.into())),
            ["0.30000000000000004", "1.0"]
        );
    }

    #[test]
    fn a_row_is_a_json_object_in_column_order() {
        let columns = vec![Column::new("run", Kind::Int), Column::new("a", Kind::Text)];
        let rows = vec![vec![Cell::from(0), Cell::from("\"")]];
        let frame = Frame {
            columns,
            rows,
            metadata: Vec::new(),
        };
        assert_eq!(json(&frame.columns, &frame.rows[0]), r#"{"run":0,"a":"\""}"#);
    }
}
