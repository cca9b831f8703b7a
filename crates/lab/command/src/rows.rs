//! Report rows, wrapped to the width of the terminal.

use std::fmt::Display;

use cartwheel_cli::output::print_line;
use cartwheel_sim::Report;
use cartwheel_sim::cause::Cause;
use cartwheel_sim::text::{self, row};
use textwrap::core::Word;
use textwrap::{Options, WordSeparator, WordSplitter};

/// The width used when writing to a file or pipe, such as a CI log.
const COLUMNS_DEFAULT: usize = 80;
const COLUMNS_MIN: usize = 60;
const COLUMNS_MAX: usize = 110;

pub fn print_rows(rows: impl IntoIterator<Item = String>) {
    let indent = row("", "");
    for text in rows {
        print_line(&wrap(&text, &indent, columns()));
    }
}

pub fn print_row(label: &str, text: impl Display) {
    print_rows([row(label, text)]);
}

/// Prints `command` on one line, however long it is, so that it can be pasted.
pub fn print_command(label: &str, command: &str) {
    print_line(&row(label, command));
}

pub fn print_cause(cause: &Cause) {
    for line in cause.to_string().lines() {
        print_line(&wrap(line, "     ", columns()));
    }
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
    match console::Term::stdout().size_checked() {
        Some((_, columns)) => usize::from(columns).clamp(COLUMNS_MIN, COLUMNS_MAX),
        None => COLUMNS_DEFAULT,
    }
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
    let mut words = Vec::new();
    let mut start = 0;
    let mut end = 0;
    for piece in line.split_inclusive(' ') {
        end += piece.len();
        if end == line.len() || !is_number(piece.trim_end()) {
            words.push(Word::from(&line[start..end]));
            start = end;
        }
    }
    Box::new(words.into_iter())
}

fn is_number(word: &str) -> bool {
    word.ends_with(|letter: char| letter.is_ascii_digit())
        && word.trim_start_matches('(').parse::<f64>().is_ok()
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
