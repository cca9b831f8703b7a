//! Converts the values of data types to messages.

use bytes::Bytes;
use cartwheel_core::Key;
use cartwheel_core::datatype::{Counter, DataType, Field, FieldKind, FieldValue, FieldView, Kind, State};
use cartwheel_core::version::Dot;

use crate::ErrorCode;
use crate::estimate::estimate;
use crate::pb::message::{DtType, DtUpdateResp, DtValue, MapEntry, MapField, MapFieldType};
use crate::pb::refusal::Refusal;

#[derive(Debug, thiserror::Error)]
#[error(
    "a counter has the value {0}, which does not fit into the 64 bits of protocol buffers; read it over HTTP"
)]
pub(super) struct CounterTooLarge(i128);

impl CounterTooLarge {
    pub fn of_read(self) -> Refusal {
        Refusal::Invalid(format!("{self}; nothing was done"))
    }

    /// The message includes the key, because the node may have generated it.
    pub fn of_change(self, key: &Key) -> Refusal {
        let text = format!(
            "the change was made to the key {}, but {self}",
            key.key().escape_ascii()
        );
        Refusal::Other(ErrorCode::CounterTooLarge, text)
    }
}

pub(super) fn type_of(kind: Kind) -> DtType {
    match kind {
        Kind::Counter => DtType::Counter,
        Kind::Set => DtType::Set,
        Kind::Map => DtType::Map,
        Kind::Hll => DtType::Hll,
        Kind::GSet => DtType::Gset,
    }
}

pub(super) fn value(of: &DataType) -> Result<DtValue, CounterTooLarge> {
    let mut value = DtValue::default();

    // Sets and maps avoid `to_state`, which would copy a large one.
    match of.kind() {
        Kind::Set => value.set_value = elements(of.elements()),
        Kind::GSet => value.gset_value = elements(of.elements()),
        Kind::Map => value.map_value = of.fields().map(entry).collect::<Result<_, _>>()?,
        Kind::Counter | Kind::Hll => match &*of.to_state() {
            State::Counter(counter) => value.counter_value = Some(count(counter)?),
            State::Hll(hll) => value.hll_value = Some(estimate(hll)),
            State::Set(_) | State::GSet(_) | State::Map(_) => {}
        },
    }
    Ok(value)
}

/// Sets the value in an update response, which has its own fields for it.
pub(super) fn into_update(of: &DataType, response: &mut DtUpdateResp) -> Result<(), CounterTooLarge> {
    let DtValue {
        counter_value,
        set_value,
        map_value,
        hll_value,
        gset_value,
    } = value(of)?;
    response.counter_value = counter_value;
    response.set_value = set_value;
    response.map_value = map_value;
    response.hll_value = hll_value;
    response.gset_value = gset_value;
    Ok(())
}

fn count(counter: &Counter) -> Result<i64, CounterTooLarge> {
    let value = counter.value();
    i64::try_from(value).map_err(|_| CounterTooLarge(value))
}

fn elements<'a>(elements: impl Iterator<Item = (&'a [u8], &'a [Dot])>) -> Vec<Bytes> {
    elements
        .map(|(element, _)| Bytes::copy_from_slice(element))
        .collect()
}

fn entry(view: FieldView<'_>) -> Result<MapEntry, CounterTooLarge> {
    let Field { name, kind } = view.field;
    let field_type = match kind {
        FieldKind::Counter => MapFieldType::Counter,
        FieldKind::Set => MapFieldType::Set,
        FieldKind::Register => MapFieldType::Register,
        FieldKind::Flag => MapFieldType::Flag,
        FieldKind::Map => MapFieldType::Map,
    };
    let mut entry = MapEntry {
        field: MapField {
            name: name.clone(),
            field_type: field_type.into(),
        },
        ..MapEntry::default()
    };

    match &view.entry.value {
        FieldValue::Counter(counter) => entry.counter_value = Some(count(counter)?),
        FieldValue::Set(_) => entry.set_value = elements(view.elements()),
        FieldValue::Register(register) => {
            entry.register_value = Some(register.value().cloned().unwrap_or_default());
        }
        FieldValue::Flag(flag) => entry.flag_value = Some(flag.is_on()),
        FieldValue::Map(_) => entry.map_value = view.fields().map(self::entry).collect::<Result<_, _>>()?,
    }
    Ok(entry)
}
