//! Converts a key's real state into the specification's `Reading`.

use cartwheel_core::datatype::{DataType, FieldValue, Hll, Kind, Map, MergedValue, Mutation, Op, State};
use cartwheel_core::id::{NodeId, RequestId, StoreId};
use cartwheel_core::version::{Actor, Dot, Siblings, Value, Version};
use cartwheel_spec::{Path, Reading};

use crate::requests::{ELEMENTS, FLAG_IS_ON, PRECISION};

pub fn of(state: &Siblings) -> Reading {
    let values = state
        .versions()
        .iter()
        .filter(|version| matches!(version.value, Value::Data(_)));
    let mut reading = Reading::of_values(values.map(|version| version.request.0));
    let Some(value) = MergedValue::of_any(state) else {
        return reading;
    };
    // A node merges the siblings of a response into one version, which its protocols merge again.
    let merged = Version {
        value: Value::DataType(value),
        ..state.versions()[0].clone()
    };
    let value = MergedValue::of_any(&Siblings::from_versions(vec![merged])).expect("a data type");

    let whole = reading.parts.entry(Path::new()).or_default();
    match value.state() {
        State::Counter(counter) => whole.sum = counter.value(),
        State::Set(_) | State::GSet(_) => {
            whole.elements = value.elements().map(|element| text(element.0)).collect();
        }
        State::Hll(hll) => {
            whole.elements = ELEMENTS
                .into_iter()
                .filter(|element| has(hll, element))
                .map(String::from)
                .collect();
        }
        State::Map(map) => add_fields(&mut reading, &Path::new(), map),
    }
    reading
}

fn add_fields(reading: &mut Reading, outer: &Path, map: &Map) {
    for (field, entry) in &map.0 {
        let path = [&outer[..], &[text(&field.name)]].concat();
        let content = reading.parts.entry(path.clone()).or_default();
        match &entry.value {
            FieldValue::Counter(counter) => content.sum = counter.value(),
            FieldValue::Register(register) => {
                content.elements.extend(register.value().map(|value| text(value)));
            }
            FieldValue::Flag(flag) => content.elements.extend(flag.is_on().then(|| FLAG_IS_ON.into())),
            FieldValue::Set(set) => content
                .elements
                .extend(set.elements().map(|element| text(element))),
            FieldValue::Map(inner) => add_fields(reading, &path, inner),
        }
    }
}

fn has(hll: &Hll, element: &'static str) -> bool {
    let mut alone = DataType::new(Kind::Hll);
    let op = Op::Hll {
        precision: PRECISION,
        adds: vec![element.into()],
    };
    let dot = Dot {
        actor: Actor {
            node: NodeId(1),
            store: StoreId(1),
            boot: 1,
            sequence: 1,
        },
        counter: 1,
    };
    alone
        .apply(&Mutation { op, context: None }, dot, RequestId(1))
        .unwrap();
    let State::Hll(alone) = alone.state() else {
        unreachable!("the kind does not change")
    };
    alone
        .registers()
        .iter()
        .zip(hll.registers())
        .all(|(needed, held)| held >= needed)
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into()
}
