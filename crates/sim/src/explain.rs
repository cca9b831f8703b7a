//! Explanations of a run for people: the report as text, the HTML page, and the likely cause of a violation.

pub mod cause;
pub mod page;
pub mod text;
