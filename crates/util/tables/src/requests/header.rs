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

pub struct Header {
    pub time: Column,
    pub key: usize,
    pub kind: usize,
    pub size: Option<Column>,
}

#[derive(Clone, Copy)]
pub struct Column {
    pub column: usize,
    pub unit: Option<i128>,
}

impl Header {
    pub fn find(names: &[String]) -> Result<Self, String> {
        let required = |role: &Role| {
            role.find(names)?.ok_or_else(|| {
                let header = excerpt(&names.join(", "));
                let allowed = role.names.join(", ");
                format!(
                    "no {} column: the header is `{header}`; allowed names: {allowed}",
                    role.names[0]
                )
            })
        };
        Ok(Self {
            time: required(&TIME)?,
            key: required(&KEY)?.column,
            kind: required(&KIND)?.column,
            size: SIZE.find(names)?,
        })
    }
}

impl Role {
    fn find(&self, names: &[String]) -> Result<Option<Column>, String> {
        let found = |(column, name): (usize, &String)| {
            self.read(name)
                .map(|(rank, unit)| (rank, Column { column, unit }))
        };
        let mut found: Vec<(usize, Column)> = names.iter().enumerate().filter_map(found).collect();
        if found.iter().any(|(rank, _)| *rank == 0) {
            found.retain(|(rank, _)| *rank == 0);
        }
        if let [(_, one), (_, other), ..] = found[..] {
            let one = &names[one.column];
            let other = &names[other.column];
            let role = self.names[0];
            return Err(format!(
                "both `{one}` and `{other}` could be the {role} column; rename or remove one of them"
            ));
        }
        Ok(found.first().map(|(_, found)| *found))
    }

    /// Matches a column name, and returns its index in `names` and its unit suffix. Only letters and digits
    /// count, so `time_ms`, `timeMs` and `Time (in ms)` are equivalent.
    fn read(&self, column: &str) -> Option<(usize, Option<i128>)> {
        let column = column
            .to_lowercase()
            .replace(|letter: char| !letter.is_alphanumeric(), "");
        self.names.iter().enumerate().find_map(|(rank, name)| {
            match column.strip_prefix(&name.replace('_', ""))? {
                "" | "utc" => Some((rank, None)),
                rest => Some((
                    rank,
                    Some(unit_named(self.units, rest.strip_prefix("in").unwrap_or(rest))?),
                )),
            }
        })
    }
}

pub fn is_known(name: &str) -> bool {
    [TIME, KEY, KIND, SIZE]
        .iter()
        .any(|role| role.read(name).is_some())
}

pub fn unit_named(units: Units, name: &str) -> Option<i128> {
    units
        .iter()
        .find(|(names, _)| names.iter().any(|known| known.eq_ignore_ascii_case(name)))
        .map(|(_, size)| *size)
}
