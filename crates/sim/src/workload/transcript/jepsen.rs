//! Export of a transcript as a Jepsen history, with one EDN map per line. `docs/lab/operations.md` describes
//! the operations.

use std::fmt::Display;
use std::io::{self, Write};
use std::ops::Range;

use cartwheel_check::{Change, Outcome, Reading, WriteId};

use super::{Entry, Found, Moment, Operation, Transcript};
use crate::util::index::ClientIndex;
use crate::util::words::join;
use crate::workload::PutCondition;
use crate::workload::client::Edit;

const NIL: &str = "nil";

/// The start or the end of a request.
struct Event<'a> {
    moment: Moment,
    entry: &'a Entry,
    /// `None` for the start.
    outcome: Option<Outcome>,
}

impl Event<'_> {
    /// Returns Jepsen's `:type`.
    fn kind(&self) -> &'static str {
        match self.outcome {
            None => "invoke",
            Some(Outcome::Acked) => "ok",
            Some(Outcome::Refused) => "fail",
            // A read has no effect that could still happen.
            Some(Outcome::Unknown) if matches!(self.entry.operation, Operation::Read) => "fail",
            Some(Outcome::Unknown) => "info",
        }
    }
}

impl Transcript {
    /// Writes the history, and returns the number of lines.
    pub fn write_jepsen(&self, out: &mut dyn Write) -> io::Result<u64> {
        self.write_jepsen_from(&[], out)
    }

    /// Like [`Self::write_jepsen`], but adds `origin` to the first operation, under keys that checkers ignore.
    pub fn write_jepsen_from(&self, origin: &[(&str, &str)], out: &mut dyn Write) -> io::Result<u64> {
        let mut notes = String::new();
        for (key, value) in origin {
            notes += &format!(", :cartwheel/{key} {}", string(value));
        }

        // A Jepsen process runs one operation at a time, so a client needs one process per map field. The
        // last ones make the final reads.
        let lanes = (self.clients + 1) * self.names_per_key;
        let mut processes: Vec<usize> = (0..lanes).collect();

        let mut index = 0;
        for event in self.events() {
            let entry = event.entry;
            let time = event.moment.ns;
            let kind = event.kind();
            let mark = if entry.client.is_none() {
                ", :final? true"
            } else {
                ""
            };
            let first_lane = entry.client.map_or(self.clients, ClientIndex::position) * self.names_per_key;

            for field in self.fields_of(entry) {
                let process = &mut processes[first_lane + field];
                let (f, value) = self.function_and_value(&event, field);
                let key = string(&self.names[entry.key.position() * self.names_per_key + field]);
                writeln!(
                    out,
                    "{{:index {index}, :time {time}, :type :{kind}, :process {process}, :f :{f}, \
                     :value [{key} {value}]{mark}{notes}}}"
                )?;
                notes.clear();
                index += 1;

                // In Jepsen, an operation with an unknown outcome ends its process.
                if kind == "info" {
                    *process += lanes;
                }
            }
        }
        Ok(index)
    }

    /// Returns the starts and ends of all requests in order. Unfinished requests end last.
    fn events(&self) -> Vec<Event<'_>> {
        let unfinished = Moment {
            number: u64::MAX,
            ns: self.latest.ns,
        };

        let mut events = Vec::new();
        for entry in &self.entries {
            events.push(Event {
                moment: entry.began,
                entry,
                outcome: None,
            });
            events.push(Event {
                moment: entry.end.map_or(unfinished, |(moment, _)| moment),
                entry,
                outcome: Some(entry.outcome()),
            });
        }
        events.sort_by_key(|event| event.moment);
        events
    }

    fn fields_of(&self, entry: &Entry) -> Range<usize> {
        match entry.operation {
            Operation::Change { field, .. } => field..field + 1,
            _ => 0..self.names_per_key,
        }
    }

    /// Returns Jepsen's `:f`, and the value of one field of the event's key.
    fn function_and_value(&self, event: &Event<'_>, field: usize) -> (&'static str, String) {
        match &event.entry.operation {
            Operation::Read => match &event.entry.found {
                Some(found) if event.outcome.is_some() => ("read", self.read_value(found, field)),
                _ => ("read", NIL.into()),
            },
            Operation::Write { id, edit, condition } => match (edit, condition) {
                (Edit::Add, _) => ("add", id.0.to_string()),
                (Edit::Remove(item), _) => ("remove", item.to_string()),
                (Edit::Clear | Edit::Delete, _) if self.has_items => ("clear", NIL.into()),
                (Edit::Assign, _) if self.has_items => ("reset", id.0.to_string()),
                (_, PutCondition::Replaces(old)) => {
                    let old = self.value_of(*old);
                    let new = self.value_of(Some(*id));
                    ("cas", format!("[{old} {new}]"))
                }
                (_, PutCondition::Overwrites) => ("write", self.value_of(Some(*id))),
            },
            Operation::Change { id, change, .. } => match change {
                Change::Increment(amount) => ("add", amount.to_string()),
                Change::Add(element) => ("add", string(element)),
                Change::Remove { elements, .. } => {
                    ("remove", set(elements.iter().map(|element| string(element))))
                }
                _ => ("write", id.0.to_string()),
            },
        }
    }

    fn value_of(&self, write: Option<WriteId>) -> String {
        match write {
            Some(write) if !self.deletes.contains(&write) => write.0.to_string(),
            _ => NIL.into(),
        }
    }

    fn read_value(&self, found: &Found, field: usize) -> String {
        let writes: Vec<u64> = match found.fields.get(field) {
            Some(Reading::Sum(sum)) => return sum.to_string(),
            Some(Reading::Elements(elements)) => return set(elements.iter().map(|element| string(element))),
            Some(Reading::Versions(versions)) => versions.iter().map(|(write, _)| write.0).collect(),
            _ if self.has_items => return set(found.items.iter()),
            _ => found
                .versions
                .iter()
                .filter(|version| !version.is_delete)
                .map(|version| version.write.0)
                .collect(),
        };

        match writes[..] {
            [] => NIL.into(),
            [write] => write.to_string(),
            _ => set(std::collections::BTreeSet::from_iter(writes)),
        }
    }
}

fn set(elements: impl IntoIterator<Item = impl Display>) -> String {
    format!("#{{{}}}", join(elements, " "))
}

/// Quotes a string. EDN has no escapes for other control characters, and allows them verbatim.
fn string(text: &str) -> String {
    let mut quoted = String::from('"');
    for letter in text.chars() {
        match letter {
            '"' | '\\' | '\n' | '\r' | '\t' => quoted.extend(letter.escape_default()),
            _ => quoted.push(letter),
        }
    }
    quoted + "\""
}
