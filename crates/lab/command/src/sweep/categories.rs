//! Short names for a setting's values, for use on an axis or in a legend.

use toml::{Table, Value};

use super::label;
use crate::data_file::frame::{Cell, text};

/// Settings for which 0 has a special meaning instead of being a small value.
const ZEROS: [(&str, &str); 7] = [
    ("hedge_after", "adaptive"),
    ("storage_wait_max", "none"),
    ("reap_after", "never"),
    ("judge_every", "never"),
    ("network_bandwidth_kib", "unlimited"),
    ("workload_conditional_every", "never"),
    ("workload_ledger_every", "never"),
];

/// Returns a value's position on a numeric axis, if it has one.
pub fn number(column: &str, cell: &Cell) -> Option<f64> {
    cell.as_f64()
        .filter(|number| *number >= 0.0 && meaning_of_zero(column, cell).is_none())
}

/// Returns a name for each of `cells`. Different values get different names.
pub fn names(column: &str, cells: &[&Cell]) -> Vec<String> {
    let outlines: Vec<Option<Outline>> = cells.iter().map(|cell| Outline::of(cell)).collect();
    let name = |(cell, outline): (&&Cell, &Option<Outline>)| match outline {
        Some(outline) => outline.name_among(outlines.iter().flatten()),
        None => meaning_of_zero(column, cell)
            .map_or_else(|| label::value(column, cell).replace('_', " "), str::to_owned),
    };
    let names: Vec<String> = cells.iter().zip(&outlines).map(name).collect();

    let clashes = |(name, cell)| {
        names
            .iter()
            .zip(cells)
            .any(|(other_name, other)| other_name == name && other != cell)
    };
    if names.iter().zip(cells).any(clashes) {
        cells.iter().map(|cell| text(cell)).collect()
    } else {
        names
    }
}

fn meaning_of_zero(column: &str, cell: &Cell) -> Option<&'static str> {
    let setting = column
        .strip_suffix("_us")
        .or_else(|| column.strip_suffix("_ns"))
        .unwrap_or(column);
    let (_, meaning) = ZEROS
        .iter()
        .find(|(name, _)| *name == setting && cell.as_f64() == Some(0.0))?;
    Some(meaning)
}

/// A table or a list, such as a latency or a list of faults.
struct Outline {
    /// The kinds of its parts, such as `crash + partition`. Empty if they have no kinds.
    kind: String,
    settings: Vec<Setting>,
}

#[derive(PartialEq)]
struct Setting {
    /// Such as `0.crash.lasts`.
    path: String,
    /// Such as `lasts 2s`.
    words: String,
}

impl Outline {
    fn of(cell: &Cell) -> Option<Self> {
        let value = format!("value = {}", cell.as_str()?)
            .parse::<Table>()
            .ok()?
            .remove("value")?;
        let parts = match &value {
            Value::Array(parts) if parts.is_empty() => {
                return Some(Self {
                    kind: "none".into(),
                    settings: Vec::new(),
                });
            }
            Value::Array(parts) if parts.iter().all(Value::is_table) => &parts[..],
            Value::Table(_) => std::slice::from_ref(&value),
            _ => return None,
        };

        let kinds: Option<Vec<String>> = parts.iter().map(kind_of).collect();
        let mut outline = Self {
            kind: kinds.unwrap_or_default().join(" + "),
            settings: Vec::new(),
        };
        for (index, part) in parts.iter().enumerate() {
            outline.add(&index.to_string(), "", part);
        }
        Some(outline)
    }

    fn add(&mut self, path: &str, key: &str, value: &Value) {
        if let Value::Table(table) = value {
            for (key, value) in table {
                self.add(&format!("{path}.{key}"), key, value);
            }
            return;
        }

        let value = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let words = if key == "value" {
            value
        } else {
            format!("{} {value}", key.replace('_', " "))
        };
        self.settings.push(Setting {
            path: path.to_owned(),
            words,
        });
    }

    /// Returns a name made of the kind and the settings that distinguish it from others of that kind.
    fn name_among<'a>(&self, all: impl Iterator<Item = &'a Self> + Clone) -> String {
        let alike = all.filter(|other| other.kind == self.kind);
        let is_distinguishing =
            |setting: &&Setting| alike.clone().any(|other| !other.settings.contains(setting));
        let mut settings: Vec<&str> = self
            .settings
            .iter()
            .filter(is_distinguishing)
            .map(|setting| setting.words.as_str())
            .collect();

        // Without a kind, the name would be empty. A lone setting is shown too, as in `fixed 5ms`.
        if settings.is_empty() && (self.kind.is_empty() || self.settings.len() == 1) {
            settings.extend(self.settings.iter().map(|setting| setting.words.as_str()));
        }
        format!("{} {}", self.kind, settings.join(", ")).trim().to_owned()
    }
}

/// Returns the kind of a part that consists of one named table, such as `crash` for `{ crash = { .. } }`.
fn kind_of(part: &Value) -> Option<String> {
    let table = part.as_table()?;
    let (name, content) = table.iter().next()?;
    (table.len() == 1 && content.is_table()).then(|| name.replace('_', " "))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names_of<const N: usize>(column: &str, values: [impl Into<Cell>; N]) -> Vec<String> {
        names(column, &values.map(Into::into).each_ref())
    }

    #[test]
    fn a_name_contains_only_what_distinguishes_its_value() {
        let faults = [
            "[]",
            r#"[{ crash = { at = "1s", lasts = "1s", node = 1 } }]"#,
            r#"[{ crash = { at = "1s", lasts = "4s", node = 1 } }]"#,
            r#"[{ slow_node = { at = "1s", node = 1 } }, { pause = { at = "1s", node = 2 } }]"#,
        ];
        assert_eq!(
            names_of("fault", faults),
            ["none", "crash lasts 1s", "crash lasts 4s", "slow node + pause"]
        );
        let latencies = [
            r#"{ fixed = { value = "1ms" } }"#,
            r#"{ uniform = { min = "1ms", max = "2ms" } }"#,
        ];
        assert_eq!(names_of("disk_sync", latencies), ["fixed 1ms", "uniform"]);
    }

    #[test]
    fn a_zero_with_a_special_meaning_is_not_a_number() {
        assert_eq!(names_of("hedge_after_us", [0, 2_000]), ["adaptive", "2 ms"]);
        assert_eq!(number("hedge_after_us", &0.into()), None);
        assert_eq!(number("network_loss", &0.into()), Some(0.0));
    }
}
