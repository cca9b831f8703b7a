use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cartwheel_riak::pb::message::{FlagOp, MapEntry, MapField, MapFieldType, MapOp, MapUpdate};

use super::ops::{CounterOps, FlagOps, RegisterOps, SetOps};

/// The type of a map field. Fields with the same name but different types are distinct.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum FieldType {
    /// A number. Concurrent increments are added up.
    Counter,
    /// A set of byte strings. An addition wins over a concurrent removal.
    Set,
    /// A byte string. Among concurrent assignments, the one with the latest timestamp wins.
    Register,
    /// A boolean. It stays on if it is enabled and disabled concurrently.
    Flag,
    /// A nested map.
    Map,
}

/// The content of a map: its fields by type and name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MapValue {
    /// The sum of the increments of each counter, by field name.
    pub counters: BTreeMap<Bytes, i64>,
    /// The elements of each set, by field name.
    pub sets: BTreeMap<Bytes, BTreeSet<Bytes>>,
    /// The latest value of each register, by field name.
    pub registers: BTreeMap<Bytes, Bytes>,
    /// Whether each flag is enabled, by field name.
    pub flags: BTreeMap<Bytes, bool>,
    /// The fields of each nested map, by field name.
    pub maps: BTreeMap<Bytes, MapValue>,
}

/// The field updates and removals that the next [`store`](super::DataType::store) sends in one request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MapOps {
    counters: BTreeMap<Bytes, CounterOps>,
    sets: BTreeMap<Bytes, SetOps>,
    registers: BTreeMap<Bytes, RegisterOps>,
    flags: BTreeMap<Bytes, FlagOps>,
    maps: BTreeMap<Bytes, MapOps>,
    removes: BTreeSet<(Bytes, FieldType)>,
}

impl MapValue {
    pub(super) fn from_entries(entries: Vec<MapEntry>) -> Self {
        let mut map = Self::default();
        for entry in entries {
            let MapEntry {
                field,
                counter_value,
                set_value,
                register_value,
                flag_value,
                map_value,
            } = entry;
            let kind = field.field_type();
            let name = field.name;
            match kind {
                MapFieldType::Counter => _ = map.counters.insert(name, counter_value.unwrap_or_default()),
                MapFieldType::Set => _ = map.sets.insert(name, set_value.into_iter().collect()),
                MapFieldType::Register => _ = map.registers.insert(name, register_value.unwrap_or_default()),
                MapFieldType::Flag => _ = map.flags.insert(name, flag_value.unwrap_or_default()),
                MapFieldType::Map => _ = map.maps.insert(name, Self::from_entries(map_value)),
            }
        }
        map
    }

    fn has_field(&self, kind: FieldType, name: &Bytes) -> bool {
        match kind {
            FieldType::Counter => self.counters.contains_key(name),
            FieldType::Set => self.sets.contains_key(name),
            FieldType::Register => self.registers.contains_key(name),
            FieldType::Flag => self.flags.contains_key(name),
            FieldType::Map => self.maps.contains_key(name),
        }
    }
}

impl MapOps {
    /// Selects a counter field. Has no effect until the counter is incremented.
    pub fn counter(&mut self, name: impl Into<Bytes>) -> &mut CounterOps {
        self.counters.entry(name.into()).or_default()
    }

    /// Selects a set field. Has no effect until an element is added or removed.
    pub fn set(&mut self, name: impl Into<Bytes>) -> &mut SetOps {
        self.sets.entry(name.into()).or_default()
    }

    /// Selects a register field. Has no effect until a value is assigned.
    pub fn register(&mut self, name: impl Into<Bytes>) -> &mut RegisterOps {
        self.registers.entry(name.into()).or_default()
    }

    /// Selects a flag field. Has no effect until the flag is enabled or disabled.
    pub fn flag(&mut self, name: impl Into<Bytes>) -> &mut FlagOps {
        self.flags.entry(name.into()).or_default()
    }

    /// Selects a nested map. Has no effect until one of its fields is updated or removed.
    pub fn map(&mut self, name: impl Into<Bytes>) -> &mut MapOps {
        self.maps.entry(name.into()).or_default()
    }

    /// Removes a field. A concurrent update of the field by another client survives the removal.
    pub fn remove(&mut self, field_type: FieldType, name: impl Into<Bytes>) -> &mut Self {
        self.removes.insert((name.into(), field_type));
        self
    }

    pub(super) fn op(&self) -> Option<MapOp> {
        let removes = self.removes.iter().map(|(name, kind)| kind.field(name)).collect();
        let op = MapOp {
            removes,
            updates: self.updates(),
        };
        (op != MapOp::default()).then_some(op)
    }

    fn updates(&self) -> Vec<MapUpdate> {
        let update = |kind: FieldType, name| MapUpdate {
            field: kind.field(name),
            ..MapUpdate::default()
        };

        let counters = self.counters.iter().filter_map(|(name, ops)| {
            Some(MapUpdate {
                counter_op: Some(ops.op()?),
                ..update(FieldType::Counter, name)
            })
        });
        let sets = self.sets.iter().filter_map(|(name, ops)| {
            Some(MapUpdate {
                set_op: Some(ops.op()?),
                ..update(FieldType::Set, name)
            })
        });
        let registers = self.registers.iter().filter_map(|(name, ops)| {
            Some(MapUpdate {
                register_op: Some(ops.value.clone()?),
                ..update(FieldType::Register, name)
            })
        });
        let flags = self.flags.iter().filter_map(|(name, ops)| {
            let op = if ops.on? { FlagOp::Enable } else { FlagOp::Disable };
            Some(MapUpdate {
                flag_op: Some(op as i32),
                ..update(FieldType::Flag, name)
            })
        });
        let maps = self.maps.iter().filter_map(|(name, ops)| {
            Some(MapUpdate {
                map_op: Some(ops.op()?),
                ..update(FieldType::Map, name)
            })
        });

        counters
            .chain(sets)
            .chain(registers)
            .chain(flags)
            .chain(maps)
            .collect()
    }

    /// Returns for each removed field, removed element and disabled flag whether `seen` has it, at any depth.
    pub(super) fn removals_seen(&self, seen: Option<&MapValue>) -> Vec<bool> {
        let empty = MapValue::default();
        let seen = seen.unwrap_or(&empty);

        let fields = self.removes.iter();
        let sets = self.sets.iter();
        let disabled_flags = self.flags.iter().filter(|(_, ops)| ops.on == Some(false));
        let maps = self.maps.iter();
        fields
            .map(|(name, kind)| seen.has_field(*kind, name))
            .chain(sets.flat_map(|(name, ops)| ops.removals_seen(seen.sets.get(name))))
            .chain(disabled_flags.map(|(name, _)| seen.flags.get(name) == Some(&true)))
            .chain(maps.flat_map(|(name, ops)| ops.removals_seen(seen.maps.get(name))))
            .collect()
    }

    /// Returns a sum of increments that overflows `i64`, if a counter at any depth has one.
    pub(super) fn oversized_sum(&self) -> Option<i128> {
        let own = self.counters.values().find_map(CounterOps::oversized_sum);
        own.or_else(|| self.maps.values().find_map(Self::oversized_sum))
    }

    /// Returns whether the operations increment a counter, and so are not idempotent.
    pub(super) fn adds_up(&self) -> bool {
        self.counters.values().any(|ops| ops.op().is_some()) || self.maps.values().any(Self::adds_up)
    }
}

impl FieldType {
    fn field(self, name: &Bytes) -> MapField {
        let field_type = match self {
            Self::Counter => MapFieldType::Counter,
            Self::Set => MapFieldType::Set,
            Self::Register => MapFieldType::Register,
            Self::Flag => MapFieldType::Flag,
            Self::Map => MapFieldType::Map,
        };
        MapField {
            name: name.clone(),
            field_type: field_type as i32,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_on_nested_fields_become_one_map_operation() {
        let mut ops = MapOps::default();
        assert_eq!(ops.op(), None);
        ops.map("address").register("city").assign("Berlin");
        ops.map("address").flag("gift");
        let op = ops.op().expect("there is an operation");
        let [address] = op.updates.as_slice() else {
            panic!("one field: {op:?}")
        };
        let city = &address.map_op.as_ref().expect("a map").updates;
        assert_eq!(city.len(), 1, "the flag is not touched: {city:?}");
        assert_eq!(city[0].register_op.as_deref(), Some(&b"Berlin"[..]));
        assert!(ops.removals_seen(None).is_empty() && !ops.adds_up());
    }

    #[test]
    fn nested_removals_and_counters_are_detected() {
        let mut ops = MapOps::default();
        ops.map("a").map("b").flag("gift").disable();
        assert!(ops.removals_seen(None) == [false] && !ops.adds_up());
        ops.map("a").map("b").counter("visits").increment(1);
        assert!(ops.adds_up());
        let mut ops = MapOps::default();
        ops.remove(FieldType::Set, "items");
        assert_eq!(ops.removals_seen(None), [false]);
    }
}
