//! Identifies the columns of a request file, and their units, by name.

use crate::rows::excerpt;

/// The names of each unit, and its size in nanoseconds or bytes.
pub type Units = &'static [(&'static [&'static str], i128)];

pub const TIME_UNITS: Units = &[
    (&["s", "sec", "secs", "second", "seconds"], 1_000_000_000),
    (&["ms", "msec", "millis", "milliseconds"], 1_000_000),
    (&["us", "µs", "μs", "usec", "micros", "microseconds"], 1_000),
    (&["ns", "nsec", "nanos", "nanoseconds"], 1),
    (&["min", "minutes"], 60_000_000_000),
    (&["h", "hours"], 3_600_000_000_000),
];

pub const SIZE_UNITS: Units = &[
    (&["b", "byte", "bytes"], 1),
    (&["kb"], 1_000),
    (&["kib"], 1 << 10),
    (&["mb"], 1_000_000),
    (&["mib"], 1 << 20),
];

/// The accepted names and units for one column. The first name takes precedence over the others.
struct Role {
    names: &'static [&'static str],
    units: Units,
}

const TIME: Role = Role {
    names: &[
        "time",
        "timestamp",
        "ts",
        "t",
        "at",
        "start",
        "start_time",
        "arrival",
        "arrival_time",
        "request_time",
        "datetime",
        "date",
    ],
    units: TIME_UNITS,
};
const KEY: Role = Role {
    names: &["key", "key_name", "key_id", "object", "object_id", "obj_id"],
    units: &[],
};
const KIND: Role = Role {
    names: &[
        "kind",
        "op",
        "operation",
        "op_type",
        "type",
        "request_type",
        "method",
        "command",
        "cmd",
        "verb",
        "action",
    ],
    units: &[],
};
const SIZE: Role = Role {
    names: &[
        "size",
        "bytes",
        "length",
        "value_size",
        "value_bytes",
        "value_length",
        "object_size",
        "obj_size",
        "payload_size",
    ],
    units: SIZE_UNITS,
};

/// The positions of the columns of a request file.
pub struct Header {
    pub time: Column,
    pub key: usize,
    pub kind: usize,
    pub size: Option<Column>,
}

/// A numeric column.
#[derive(Clone, Copy)]
pub struct Column {
    pub column: usize,
    /// The unit in the column's name, in nanoseconds or bytes.
    pub unit: Option<i128>,
}

struct NameMatch {
    /// Whether it is the role's first name.
    is_preferred: bool,
    unit: Option<i128>,
}

impl Header {
    pub fn find(names: &[String]) -> Result<Self, String> {
        Ok(Self {
            time: TIME.require(names)?,
            key: KEY.require(names)?.column,
            kind: KIND.require(names)?.column,
            size: SIZE.find(names)?,
        })
    }
}

impl Role {
    fn require(&self, names: &[String]) -> Result<Column, String> {
        self.find(names)?.ok_or_else(|| {
            let role = self.names[0];
            let header = excerpt(&names.join(", "));
            let allowed = self.names.join(", ");
            format!("no {role} column: the header is `{header}`; allowed names: {allowed}")
        })
    }

    /// Returns the column that has this role, if any. Fails if several have an equal claim.
    fn find(&self, names: &[String]) -> Result<Option<Column>, String> {
        let mut preferred = Vec::new();
        let mut others = Vec::new();
        for (column, name) in names.iter().enumerate() {
            let Some(NameMatch { is_preferred, unit }) = self.match_name(name) else {
                continue;
            };
            if is_preferred {
                preferred.push(Column { column, unit });
            } else {
                others.push(Column { column, unit });
            }
        }

        let found = if preferred.is_empty() { others } else { preferred };
        if let [one, other, ..] = found[..] {
            let one = &names[one.column];
            let other = &names[other.column];
            let role = self.names[0];
            return Err(format!(
                "both `{one}` and `{other}` could be the {role} column; rename or remove one of them"
            ));
        }
        Ok(found.first().copied())
    }

    /// Matches a column name, which may end in a unit. Only letters and digits count, so `time_ms`, `timeMs`
    /// and `Time (in ms)` are equivalent.
    fn match_name(&self, column: &str) -> Option<NameMatch> {
        let column = column
            .to_lowercase()
            .replace(|letter: char| !letter.is_alphanumeric(), "");

        self.names.iter().enumerate().find_map(|(rank, name)| {
            let unit = match column.strip_prefix(&name.replace('_', ""))? {
                "" | "utc" => None,
                rest => Some(unit_named(self.units, rest.strip_prefix("in").unwrap_or(rest))?),
            };
            Some(NameMatch {
                is_preferred: rank == 0,
                unit,
            })
        })
    }
}

pub fn is_known(name: &str) -> bool {
    [TIME, KEY, KIND, SIZE]
        .iter()
        .any(|role| role.match_name(name).is_some())
}

pub fn unit_named(units: Units, name: &str) -> Option<i128> {
    units
        .iter()
        .find(|(names, _)| names.iter().any(|known| known.eq_ignore_ascii_case(name)))
        .map(|(_, size)| *size)
}
