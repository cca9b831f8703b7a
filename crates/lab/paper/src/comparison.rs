//! A table that compares published results with ours.

use std::ops::RangeInclusive;

use cartwheel_plot::Figure;
use serde::ser::SerializeMap;
use serde::{Serialize, Serializer};
use serde_json::{Map, Value};

/// A comparison with one publication. In JSON, each section and each result is a top-level field.
#[derive(Debug, Default)]
pub struct Comparison {
    pub name: &'static str,
    /// The citation, including the figure or section.
    pub source: String,
    pub sections: Vec<Section>,
    /// The headline numbers, for scripts.
    pub results: Map<String, Value>,
    /// Notes on the method.
    pub notes: Vec<&'static str>,
    pub figure: Figure,
}

#[derive(Debug)]
pub struct Section {
    /// The name of the field in JSON.
    pub key: &'static str,
    pub heading: &'static str,
    pub rows: Vec<Row>,
}

/// How a number was obtained.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Source {
    /// Measured on the production protocol core.
    #[default]
    Core,
    MonteCarlo,
    ClosedForm,
}

#[derive(Clone, Debug, Default, Serialize)]
pub struct Row {
    pub what: String,
    /// The parameters of the row, for scripts.
    #[serde(flatten)]
    pub parameters: Map<String, Value>,
    pub published: Option<f64>,
    pub ours: f64,
    pub source: Source,
    /// The same quantity, obtained by an independent method.
    pub check: Option<f64>,
    pub check_source: Option<Source>,
    /// Our number minus the published one, or minus the check if none is published.
    pub difference: Option<f64>,
    /// The lowest and highest allowed difference.
    pub tolerance: Option<[f64; 2]>,
    pub is_within: Option<bool>,
    /// The known reason why the number is outside its tolerance.
    pub why: Option<&'static str>,
    /// The number of decimals that a table shows.
    #[serde(skip)]
    pub decimals: usize,
}

impl Comparison {
    pub fn rows(&self) -> impl Iterator<Item = &Row> + Clone {
        self.sections.iter().flat_map(|section| &section.rows)
    }

    /// Returns whether each number is within its tolerance, or outside for a known reason.
    pub fn is_explained(&self) -> bool {
        self.rows()
            .all(|row| row.is_within != Some(false) || row.why.is_some())
    }
}

impl Serialize for Comparison {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut fields = to.serialize_map(None)?;
        fields.serialize_entry("name", self.name)?;
        fields.serialize_entry("source", &self.source)?;
        for (name, value) in &self.results {
            fields.serialize_entry(name, value)?;
        }
        for section in &self.sections {
            fields.serialize_entry(section.key, &section.rows)?;
        }
        fields.serialize_entry("notes", &self.notes)?;
        fields.end()
    }
}

impl Source {
    pub fn name(self) -> &'static str {
        match self {
            Self::Core => "core",
            Self::MonteCarlo => "Monte Carlo",
            Self::ClosedForm => "closed form",
        }
    }
}

impl Row {
    /// Creates a row with only our own number. `parameters` must be a JSON object.
    pub(crate) fn new(what: String, parameters: Value, ours: f64, decimals: usize) -> Self {
        let Value::Object(parameters) = parameters else {
            unreachable!("the parameters are a JSON object")
        };
        Self {
            what,
            parameters,
            ours,
            decimals,
            ..Self::default()
        }
    }

    pub(crate) fn checked_by(self, source: Source, check: f64) -> Self {
        let difference = Some(self.ours - self.published.unwrap_or(check));
        Self {
            check: Some(check),
            check_source: Some(source),
            difference,
            ..self
        }
    }

    pub(crate) fn published(self, published: Option<f64>) -> Self {
        Self {
            published,
            difference: published.or(self.check).map(|other| self.ours - other),
            ..self
        }
    }

    pub(crate) fn within(self, margin: f64) -> Self {
        self.with_tolerance([-margin, margin])
    }

    /// Allows `ours` to be in `range`.
    pub(crate) fn between(self, range: RangeInclusive<f64>) -> Self {
        let other = self.published.or(self.check).unwrap_or(0.0);
        self.with_tolerance([range.start() - other, range.end() - other])
    }

    pub(crate) fn with_tolerance(self, [low, high]: [f64; 2]) -> Self {
        const ROUNDING: f64 = 1e-9;
        let is_within = self
            .difference
            .map(|difference| (low - ROUNDING..=high + ROUNDING).contains(&difference));
        Self {
            tolerance: is_within.is_some().then_some([low, high]),
            is_within,
            ..self
        }
    }

    /// Attaches `why` if the number is outside its tolerance and the reason `applies`.
    pub(crate) fn explained(mut self, applies: bool, why: &'static str) -> Self {
        if applies && self.is_within == Some(false) && self.why.is_none() {
            self.why = Some(why);
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_number_outside_its_tolerance_needs_a_reason() {
        let row = |ours| Row::new("x".into(), json!({}), ours, 1).checked_by(Source::ClosedForm, 9.0);
        let is_explained = |row| {
            let sections = vec![Section {
                key: "rows",
                heading: "",
                rows: vec![row],
            }];
            Comparison {
                sections,
                ..Comparison::default()
            }
            .is_explained()
        };
        assert!(
            is_explained(row(9.5).within(0.5)) && !is_explained(row(9.5).published(Some(2.0)).within(0.5))
        );
        assert!(is_explained(row(3.0).between(2.0..=3.0)) && !is_explained(row(1.0).between(2.0..=3.0)));
        assert!(is_explained(row(1.0).within(0.5).explained(true, "why")));
        assert!(!is_explained(row(1.0).within(0.5).explained(false, "why")));
    }
}
