//! Decides whether the quotes of a file with tabs or bars are syntax or text. This module has no side effects.
//!
//! Spreadsheets and pandas quote such files as they do CSV, but `cut`, GeoNames and IMDb never quote. A row
//! that only makes sense in one way settles the question. Until then, each quote is judged by whether a
//! program that quotes would have written it.

/// What a row that was parsed as CSV shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Evidence {
    /// The row has no quotes.
    None,
    /// A quote is inside an unquoted cell, so both readings agree. A program that quotes rarely writes that.
    BareQuote,
    /// The readings differ, and a program that quotes had a reason for these quotes.
    ProbablyQuoted,
    /// The readings differ, and nothing favours one.
    Ambiguous,
    /// Without quoting, the row would have the wrong number of cells.
    Quoted,
}

/// Judges the row `text`, of which CSV makes these `cells`.
pub fn judge(text: &[u8], cells: &[&str], separator: u8) -> Evidence {
    if !text.contains(&b'"') {
        return Evidence::None;
    }

    let lines = text.split(|byte| matches!(byte, b'\n' | b'\r'));
    let lines = Vec::from_iter(lines.filter(|line| !line.is_empty()));
    let width_of = |line: &[u8]| line.split(|byte| *byte == separator).count();
    if lines.iter().any(|line| width_of(line) != cells.len()) {
        return Evidence::Quoted;
    }
    if lines.len() > 1 {
        return Evidence::Ambiguous;
    }

    let unparsed = text.split(|byte| *byte == separator);
    let evidence = unparsed.zip(cells).map(|(text, cell)| judge_cell(text, cell));
    let evidence = Vec::from_iter(evidence);
    match evidence.iter().max() {
        Some(Evidence::ProbablyQuoted) if evidence.contains(&Evidence::BareQuote) => Evidence::Ambiguous,
        strongest => strongest.copied().unwrap_or(Evidence::None),
    }
}

fn judge_cell(text: &[u8], cell: &str) -> Evidence {
    // Excel also quotes commas in a file with tabs, and databases tell an empty text from NULL by its quotes.
    let has_reason = cell.is_empty() || cell.contains(['"', ',', '\n', '\r']);
    match text {
        [b'"', ..] if has_reason => Evidence::ProbablyQuoted,
        [b'"', ..] => Evidence::Ambiguous,
        _ if text.contains(&b'"') => Evidence::BareQuote,
        _ => Evidence::None,
    }
}
