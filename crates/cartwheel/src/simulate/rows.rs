//! Report rows, wrapped to the width of the terminal.

use std::fmt::Display;

use cartwheel_sim::Report;
use cartwheel_sim::internal::cause::Cause;
use cartwheel_sim::internal::text::{self, row};
use textwrap::core::Word;
use textwrap::{Options, WordSeparator, WordSplitter};

use crate::common::output::print_line;

/// The width used when writing to a file or pipe, such as a CI log.
const COLUMNS_DEFAULT: usize = 80;

pub fn print_rows(rows: impl IntoIterator<Item = String>) {
    rows.into_iter()
        .for_each(|text| print_line(&wrap(&text, &row("", ""), columns())));
}

pub fn print_row(label: &str, text: impl Display) {
    print_rows([row(label, text)]);
}

/// Prints `command` on one line, however long it is, so that it can be pasted.
pub fn print_command(label: &str, command: &str) {
    print_line(&row(label, command));
}

pub fn print_cause(cause: &Cause) {
    cause
        .to_string()
        .lines()
        .for_each(|line| print_line(&wrap(line, "     ", columns())));
}

/// Prints the cause of a failure, falling back to one of the run's violations. Prints nothing if there is
/// neither.
pub fn print_explanation(report: &Report, cause: Option<&Cause>) {
    match cause {
        Some(cause) => print_cause(cause),
        None => print_rows(text::example(report)),
    }
}

pub fn columns() -> usize {
    let size = console::Term::stdout().size_checked();
    size.map_or(COLUMNS_DEFAULT, |(_, columns)| {
        usize::from(columns).clamp(60, 110)
    })
}

fn wrap(line: &str, indent: &str, columns: usize) -> String {
    let options = Options::new(columns)
        .subsequent_indent(indent)
        .break_words(false)
        .word_separator(WordSeparator::Custom(words))
        .word_splitter(WordSplitter::NoHyphenation);
    textwrap::fill(line, options)
}

/// Splits `line` at spaces, but keeps a number together with its unit or noun.
fn words(line: &str) -> Box<dyn Iterator<Item = Word<'_>> + '_> {
    let is_number = |word: &str| {
        word.ends_with(|letter: char| letter.is_ascii_digit())
            && word.trim_start_matches('(').parse::<f64>().is_ok()
    };
    let mut start = 0;
    let mut end = 0;
    Box::new(line.split_inclusive(' ').filter_map(move |piece| {
        end += piece.len();
        let may_break = end == line.len() || !is_number(piece.trim_end());
        may_break.then(|| Word::from(&line[std::mem::replace(&mut start, end)..end]))
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_does_not_end_between_a_number_and_its_noun() {
        assert_eq!(
            wrap("faults  1 crash, 2 pauses, seed 7", "  ", 19),
            "faults  1 crash,\n  2 pauses, seed 7"
        );
    }
}
