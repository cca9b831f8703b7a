use std::fmt;

use super::output::as_text;

/// A plain-text table. Numeric columns are right-aligned.
pub struct Table {
    rows: Vec<Vec<String>>,
}

impl Table {
    pub fn new(header: impl IntoIterator<Item = impl Into<String>>) -> Self {
        Self {
            rows: vec![header.into_iter().map(Into::into).collect()],
        }
    }

    /// The row must have as many cells as the header.
    pub fn push(&mut self, mut cells: Vec<String>) {
        assert_eq!(cells.len(), self.rows[0].len());
        cells
            .iter_mut()
            .for_each(|cell| *cell = as_text(cell).replace('\n', "\\n"));
        self.rows.push(cells);
    }

    pub fn row(&mut self, cells: &[&dyn fmt::Display]) {
        self.push(cells.iter().map(ToString::to_string).collect());
    }

    /// Formats the table. One that is wider than the terminal becomes several, which repeat the first `keys` columns.
    pub fn fitted(&self, keys: usize) -> String {
        let size = console::Term::stdout().size_checked();
        self.split(keys, size.map_or(usize::MAX, |(_, columns)| columns.into()))
    }

    fn split(&self, keys: usize, width: usize) -> String {
        let part = |from: usize, to: usize| {
            Self {
                rows: self
                    .rows
                    .iter()
                    .map(|row| [&row[..keys], &row[from..to]].concat())
                    .collect(),
            }
            .to_string()
        };
        let mut parts = Vec::new();
        let mut from = keys;
        while from < self.rows[0].len() {
            let fits = |to: &usize| part(from, *to).lines().all(|line| line.chars().count() <= width);
            let to = (from + 2..=self.rows[0].len())
                .rev()
                .find(fits)
                .unwrap_or(from + 1);
            parts.push(part(from, to));
            from = to;
        }
        parts.join("\n\n")
    }

    pub fn is_empty(&self) -> bool {
        self.rows.len() == 1
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let width = |column: usize| {
            self.rows
                .iter()
                .map(|row| row[column].chars().count())
                .max()
                .unwrap_or(0)
        };
        let is_number = |column: usize| {
            let mut cells = self.rows[1..].iter().map(|row| row[column].chars().next());
            !self.is_empty()
                && cells
                    .all(|first| first.is_none_or(|first| first.is_ascii_digit() || "+-±".contains(first)))
        };
        let columns_format: Vec<(usize, bool)> = (0..self.rows[0].len())
            .map(|column| (width(column), is_number(column)))
            .collect();
        for (index, row) in self.rows.iter().enumerate() {
            let cells = row
                .iter()
                .zip(&columns_format)
                .map(|(cell, &(width, is_number))| {
                    if is_number {
                        format!("{cell:>width$}")
                    } else {
                        format!("{cell:<width$}")
                    }
                });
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
}
