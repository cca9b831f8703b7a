//! Copies of values that are to be kept for long. The names and elements of a decoded value are slices of a
//! network buffer, and would keep that entire buffer alive.

use alloc::collections::BTreeMap;

use bytes::Bytes;

use super::form::Form;
use super::{
    DataType, DeferredRemovals, Entry, Field, FieldValue, GSet, Map, Removal, RemovalTarget, RemovedCounts,
    State, Totals,
};

impl DataType {
    /// Returns an equal value that refers to no buffer. It shares the request log and the content of a
    /// [large](Self::is_large) value, which own their bytes already.
    #[must_use]
    pub fn with_own_bytes(&self) -> Self {
        let state = match &self.state {
            Form::Small(State::Set(set)) => Form::Small(State::Set(set.with_values(&copy))),
            Form::Small(State::GSet(set)) => {
                Form::Small(State::GSet(GSet::new(set.as_set().with_values(&copy))))
            }
            Form::Small(State::Map(map)) => Form::Small(State::Map(copy_map(map))),
            Form::Small(State::Counter(_) | State::Hll(_)) | Form::Large(_) => self.state.clone(),
        };
        Self {
            clock: self.clock.clone(),
            state,
            deferred: copy_deferred(&self.deferred),
            log: self.log.clone(),
            removed: RemovedCounts::from(self.removed.totals().map(copy_totals).unwrap_or_default())
                .with_deferred(self.removed.deferred().map(copy_deferred).unwrap_or_default()),
        }
    }
}

fn copy(bytes: &Bytes) -> Bytes {
    Bytes::copy_from_slice(bytes)
}

fn copy_field(field: &Field) -> Field {
    Field {
        name: copy(&field.name),
        kind: field.kind,
    }
}

fn copy_fields<T>(fields: &BTreeMap<Field, T>, copy_value: fn(&T) -> T) -> BTreeMap<Field, T> {
    fields
        .iter()
        .map(|(field, value)| (copy_field(field), copy_value(value)))
        .collect()
}

fn copy_map(map: &Map) -> Map {
    Map(copy_fields(&map.0, |entry| Entry {
        presence: entry.presence.clone(),
        value: match &entry.value {
            FieldValue::Map(inner) => FieldValue::Map(copy_map(inner)),
            value => value.with_values(&copy),
        },
    }))
}

fn copy_totals(totals: &Totals) -> Totals {
    Totals {
        counts: totals.counts.clone(),
        fields: copy_fields(&totals.fields, copy_totals),
    }
}

fn copy_deferred(deferred: &DeferredRemovals) -> DeferredRemovals {
    let removal = |Removal { path, removed }: &Removal| Removal {
        path: path.iter().map(copy_field).collect(),
        removed: match removed {
            RemovalTarget::Element(element) => RemovalTarget::Element(copy(element)),
            RemovalTarget::Field | RemovalTarget::Flag => removed.clone(),
        },
    };
    let groups = deferred.0.iter();
    DeferredRemovals(
        groups
            .map(|(dots, all)| (dots.clone(), all.iter().map(removal).collect()))
            .collect(),
    )
}
