//! Tables for the terminal.

use std::fmt;
use std::ops::Range;

use console::{Alignment, measure_text_width, pad_str};

use crate::output::as_text;

/// A plain-text table. Numeric columns are right-aligned.
pub struct Table {
    /// The header, followed by the other rows.
    rows: Vec<Vec<String>>,
}

impl Table {
    pub fn new(header: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self {
            rows: vec![header.into_iter().map(Into::into).collect()],
        }
    }

    /// Appends a row, which must have as many cells as the header.
    pub fn push(&mut self, mut cells: Vec<String>) {
        assert_eq!(cells.len(), self.rows[0].len());
        for cell in &mut cells {
            *cell = as_text(cell).replace('\n', "\\n");
        }
        self.rows.push(cells);
    }

    pub fn row(&mut self, cells: &[&dyn fmt::Display]) {
        self.push(cells.iter().map(ToString::to_string).collect());
    }

    /// Formats the table. One that is wider than the terminal becomes several, which repeat the first `keys`
    /// columns.
    pub fn fitted(&self, keys: usize) -> String {
        let size = console::Term::stdout().size_checked();
        self.split(keys, size.map_or(usize::MAX, |(_, columns)| columns.into()))
    }

    fn split(&self, keys: usize, width: usize) -> String {
        const GAP: usize = 2;

        let columns = self.rows[0].len();
        let widths = Vec::from_iter((0..columns).map(|column| self.layout(column).width + GAP));
        let key_width: usize = widths[..keys].iter().sum();

        let mut parts = Vec::new();
        let mut from = keys;
        while from < columns {
            // A part takes as many columns as fit, but at least one.
            let mut to = from + 1;
            let mut used = key_width + widths[from] - GAP;
            while to < columns && used + widths[to] <= width {
                used += widths[to];
                to += 1;
            }
            parts.push(self.part(keys, from..to).to_string());
            from = to;
        }
        parts.join("\n\n")
    }

    fn part(&self, keys: usize, columns: Range<usize>) -> Self {
        let rows = self
            .rows
            .iter()
            .map(|row| [&row[..keys], &row[columns.clone()]].concat());
        Self { rows: rows.collect() }
    }

    fn layout(&self, column: usize) -> Layout {
        let widths = self.rows.iter().map(|row| measure_text_width(&row[column]));
        let mut initials = self.rows[1..].iter().filter_map(|row| row[column].chars().next());
        Layout {
            width: widths.max().unwrap_or(0),
            is_numeric: !self.is_empty()
                && initials.all(|first| first.is_ascii_digit() || "+-±".contains(first)),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.rows.len() == 1
    }
}

#[derive(Clone, Copy)]
struct Layout {
    width: usize,
    is_numeric: bool,
}

impl Layout {
    fn pad(self, cell: &str) -> String {
        let alignment = if self.is_numeric {
            Alignment::Right
        } else {
            Alignment::Left
        };
        pad_str(cell, self.width, alignment, None).into_owned()
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let layouts: Vec<Layout> = (0..self.rows[0].len())
            .map(|column| self.layout(column))
            .collect();

        for (index, row) in self.rows.iter().enumerate() {
            let cells = row.iter().zip(&layouts).map(|(cell, layout)| layout.pad(cell));
            let line = cells.collect::<Vec<_>>().join("  ");
            let end = if index + 1 == self.rows.len() { "" } else { "\n" };
            write!(f, "{}{end}", line.trim_end())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_left_aligned_and_numbers_are_right_aligned() {
        let mut table = Table::new(["node", "owns", "zone"]);
        table.row(&[&"n1", &7, &""]);
        table.row(&[&"n10", &12, &"east"]);
        assert_eq!(
            table.to_string(),
            "node  owns  zone\nn1       7\nn10     12  east"
        );
    }

    #[test]
    fn columns_line_up_with_wide_and_combining_characters() {
        let mut table = Table::new(["key", "size"]);
        table.row(&[&"東京都", &1]);
        table.row(&[&"🛒", &2]);
        table.row(&[&"cafe\u{301}", &3]);
        assert_eq!(
            table.to_string(),
            "key     size\n東京都     1\n🛒         2\ncafe\u{301}       3"
        );
        assert_eq!(table.split(0, 12), table.to_string());
        assert!(table.split(0, 11).contains("\n\nsize"));
    }
}
