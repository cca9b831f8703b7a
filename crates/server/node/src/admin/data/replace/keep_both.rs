//! A rollback that overwrites nothing. A key that has a value gets the file's as a sibling, and a data type is merged.
//!
//! What it adds has dots or [marks] that a repeated rollback derives again, so nothing is added twice, even if clients have
//! written to the key in between.

use cartwheel_core::ClientOp;
use cartwheel_core::datatype::{DataType, FieldOp, FieldValue, FlagOp, Map, MapOp, Mutation, Op, State};
use cartwheel_core::version::{Policy, Siblings, Value, Version};
use cartwheel_riak::datatype::edit::{self, Unreachable};

use super::{ReplaceOutcome, Replacement, Write, contains, has_data_type, marks, merge, plain, values_of};

impl Replacement<'_> {
    /// `held` are the values that clients see now.
    pub(super) fn plan_to_keep_both(
        &self,
        file: &Siblings,
        held: &[Version],
    ) -> (ReplaceOutcome, Option<Write>) {
        match self.addition(file, held) {
            Ok(Some(op)) => (ReplaceOutcome::Merged, Some(Write::Replace(Box::new(op)))),
            Ok(None) => (ReplaceOutcome::Unchanged, None),
            Err(why) => (self.outside_window().unwrap_or(ReplaceOutcome::Failed(why)), None),
        }
    }

    /// Returns the write that adds the values of `file`, `None` if the key has got them, or why it cannot have both.
    fn addition(&self, file: &Siblings, held: &[Version]) -> Result<Option<ClientOp>, String> {
        let values = values_of(file);
        if let ([ours], [theirs]) = (held, &values[..])
            && let (Value::DataType(current), Value::DataType(old)) = (&ours.value, &theirs.value)
            && current.kind() == old.kind()
        {
            return self.addition_to_data_type(file, ours, current, old);
        }
        if has_data_type(held) || has_data_type(&values) {
            return Err(Unreachable::Kind.to_string());
        }

        let file = if self.request.plain {
            &plain::with_inherited_details(file, held)
        } else {
            file
        };
        let history = self.held.context().0;
        let mut missing = self.as_siblings(file)?.versions().to_vec();
        missing.retain(|version| !history.contains(version.dot) && !contains(held, version));
        if missing.is_empty() {
            return Ok(None);
        }
        if self.props.policy != Policy::KeepSiblings {
            return Err("its bucket keeps only one value".into());
        }
        Ok(Some(merge(Siblings::from_versions(missing))))
    }

    fn addition_to_data_type(
        &self,
        file: &Siblings,
        held: &Version,
        current: &DataType,
        old: &DataType,
    ) -> Result<Option<ClientOp>, String> {
        let stored = self.held.siblings.versions();
        if stored.iter().any(|version| self.is_delete_in_window(version)) {
            let is_from_file = self
                .held
                .context()
                .0
                .contains(marks::mark_of_file(&self.with_dots(file)?));
            if marks::is_revived(&self.held.siblings) && !is_from_file {
                return Err(
                    "an earlier undo has added another file's value, which may overlap with this one".into(),
                );
            }
            return Ok(self.revival(file)?.map(merge));
        }

        let window = self.request.window;
        let is_later =
            |version: &Version| window.is_some_and(|window| version.written_at.0 > window.until_us);
        if stored
            .iter()
            .any(|version| version.value == Value::Tombstone && is_later(version))
        {
            return Err("it was deleted after the window".into());
        }

        let seed = self.seed();
        let mark = marks::mark(&[seed as u64, (seed >> 64) as u64]);
        if self.held.context().0.contains(mark) {
            return Ok(None);
        }

        // The key was not deleted, so it still has the file's counts, and can only lack elements and fields.
        let current = current.to_state();
        let difference = match edit::between(&current, &old.to_state()) {
            Err(Unreachable::GSet | Unreachable::Hll) => return Ok(None),
            difference => difference.map_err(|why| why.to_string())?,
        };
        let op = match (difference, &*current) {
            (Op::Set(mut op), _) => {
                op.removes.clear();
                Op::Set(op)
            }
            (Op::Map(op), State::Map(current)) => Op::Map(additions(op, current)),
            (Op::Counter(amount), _) if amount != 0 => {
                return Err("it was not deleted, so its counter already includes the file's".into());
            }
            (op, _) => op,
        };
        if edit::is_empty(&op) {
            return Ok(None);
        }

        let mut lacking = DataType::new(old.kind());
        lacking
            .apply(&Mutation { op, context: None }, held.dot, held.request)
            .map_err(|why| why.to_string())?;
        let addition = Siblings::from_versions(vec![Version {
            value: Value::DataType(lacking.into()),
            ..held.clone()
        }]);
        // What the key lacks depends on its state, so the dot must too.
        let addition =
            plain::with_own_dots(&addition, seed ^ self.held.siblings.digest().0, held.written_at)?;
        Ok(Some(merge(marks::with_marks(&addition, &[mark]))))
    }

    /// Identifies the file's values and the accident. The next one may be undone from the same backup.
    fn seed(&self) -> u128 {
        let since_us = self.request.window.map_or(0, |window| window.since_us);
        self.fingerprint ^ (u128::from(since_us) << 64)
    }

    /// Returns the plain values of `file` as versions that are concurrent with all others.
    pub(super) fn as_siblings(&self, file: &Siblings) -> Result<Siblings, String> {
        let values = values_of(file);
        let written_at = values.iter().map(|version| version.written_at).max();
        let written_at = written_at.filter(|_| !self.request.plain).unwrap_or_default();
        plain::with_own_dots(&Siblings::from_versions(values), self.seed(), written_at)
    }

    /// Returns the data type in `file` as a version that survives the deletes of the window. Returns `None` if there
    /// are none, or if they have been undone.
    pub(super) fn revival(&self, file: &Siblings) -> Result<Option<Siblings>, String> {
        let mut deletes = self.held.siblings.versions().to_vec();
        deletes.retain(|version| self.is_delete_in_window(version));
        if deletes.is_empty() || marks::is_revived(&self.held.siblings) {
            return Ok(None);
        }

        let deletes = Siblings::from_versions(deletes);
        let file = self.with_dots(file)?;
        let revived = file.undeleted(&deletes.context());
        // An undo by 0.2.0 has left the same dots, but no mark.
        let history = self.held.context().0;
        let is_known = revived
            .versions()
            .iter()
            .all(|version| history.contains(version.dot));
        Ok((!is_known).then(|| marks::marked(&revived, &file, &deletes)))
    }
}

/// Returns the part of `op` that adds fields and elements to `current`.
fn additions(op: MapOp, current: &Map) -> MapOp {
    let updates = op.updates.into_iter().filter_map(|(name, update)| {
        let namesakes = current.0.iter().filter(|(field, _)| field.name == name);
        let held = namesakes.map(|(_, entry)| &entry.value).find(|held| {
            matches!(
                (held, &update),
                (FieldValue::Counter(_), FieldOp::Counter(_))
                    | (FieldValue::Register(_), FieldOp::Register(_))
                    | (FieldValue::Map(_), FieldOp::Map(_))
                    | (FieldValue::Flag(_), FieldOp::Flag(_))
                    | (FieldValue::Set(_), FieldOp::Set(_))
            )
        });
        let update = match (update, held) {
            (FieldOp::Flag(FlagOp::Disable), _) => None,
            (update, None) => Some(update),
            (FieldOp::Set(mut op), _) => {
                op.removes.clear();
                (!op.adds.is_empty()).then_some(FieldOp::Set(op))
            }
            (FieldOp::Map(op), Some(FieldValue::Map(inner))) => {
                let op = additions(op, inner);
                (!op.updates.is_empty()).then_some(FieldOp::Map(op))
            }
            _ => None,
        };
        Some((name, update?))
    });
    MapOp {
        removes: Vec::new(),
        updates: updates.collect(),
    }
}
