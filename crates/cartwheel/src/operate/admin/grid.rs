//! Tables in the style of `riak admin security`.

use std::fmt;

use console::{Alignment, measure_text_width, pad_str};

/// A bordered table whose cells can span several lines.
pub struct Grid {
    /// The name and the minimum width of each column.
    header: Vec<(&'static str, usize)>,
    /// The lines below the header, each with one string per column.
    lines: Vec<Vec<String>>,
}

impl Grid {
    pub fn new(header: &[(&'static str, usize)]) -> Self {
        Self {
            header: header.to_vec(),
            lines: Vec::new(),
        }
    }

    /// Appends a row. Each cell is a list of words, which is wrapped to the width of its column.
    pub fn row(&mut self, cells: &[Vec<String>]) {
        let cells: Vec<_> = cells
            .iter()
            .zip(&self.header)
            .map(|(words, (_, width))| wrap(words, *width))
            .collect();

        let height = cells.iter().map(Vec::len).max().unwrap_or(0);
        for index in 0..height {
            let line = cells
                .iter()
                .map(|cell| cell.get(index).cloned().unwrap_or_default());
            self.lines.push(line.collect());
        }
    }

    fn width(&self, column: usize) -> usize {
        self.lines
            .iter()
            .map(|line| measure_text_width(&line[column]))
            .fold(self.header[column].1, usize::max)
    }
}

fn wrap(words: &[String], width: usize) -> Vec<String> {
    /// The `, ` before a word, and the comma that may end the line after it.
    const PUNCTUATION: usize = 3;

    let mut lines = vec![String::new()];
    for word in words {
        let line = lines.last_mut().expect("never empty");
        if line.is_empty() {
            line.push_str(word);
        } else if measure_text_width(line) + measure_text_width(word) + PUNCTUATION <= width {
            line.push_str(", ");
            line.push_str(word);
        } else {
            line.push(',');
            lines.push(word.clone());
        }
    }
    lines
}

impl fmt::Display for Grid {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let widths: Vec<usize> = (0..self.header.len()).map(|column| self.width(column)).collect();
        let separator = widths
            .iter()
            .map(|width| "-".repeat(*width))
            .collect::<Vec<_>>()
            .join("+");

        writeln!(f, "+{separator}+")?;
        write_line(f, self.header.iter().map(|(name, _)| *name), &widths)?;
        writeln!(f, "+{separator}+")?;
        for cells in &self.lines {
            write_line(f, cells.iter().map(String::as_str), &widths)?;
        }
        write!(f, "+{separator}+")
    }
}

fn write_line<'a>(
    f: &mut fmt::Formatter<'_>,
    cells: impl Iterator<Item = &'a str>,
    widths: &[usize],
) -> fmt::Result {
    for (cell, width) in cells.zip(widths) {
        write!(f, "|{}", pad_str(cell, *width, Alignment::Center, None))?;
    }
    writeln!(f, "|")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_have_borders_and_long_lists_are_wrapped() {
        let mut grid = Grid::new(&[("type", 6), ("grants", 26)]);
        let words = ["riak_kv.delete", "riak_kv.get", "riak_kv.put"]
            .map(str::to_owned)
            .to_vec();
        grid.row(&[vec!["ANY".to_owned()], words]);
        let drawn = [
            "+------+--------------------------+",
            "| type |          grants          |",
            "+------+--------------------------+",
            "| ANY  |     riak_kv.delete,      |",
            "|      | riak_kv.get, riak_kv.put |",
            "+------+--------------------------+",
        ];
        assert_eq!(grid.to_string(), drawn.join("\n"));
    }
}
