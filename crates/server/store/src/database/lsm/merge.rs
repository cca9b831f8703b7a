//! Runs the [steps](super::plan) of a merge. Each replaces its tables atomically, so a merge can stop after
//! any of them.

use lsm_tree::merge::Merger;
use lsm_tree::{InternalValue, Table};

use super::damaged::Versions;
use super::pacing::ReplacedTables;
use super::plan::{Merge, STEP_TABLES_MAX, Step};
use super::table::{self, last_key};
use super::writer::{NewTables, Purpose};
use super::{EngineError, Entry, Slice, Tree, from_internal};

/// With very large values, fewer flushes are merged at once, so that their current blocks fit in this.
const MEMORY_BYTES_MAX: u64 = 64 << 20;

pub struct MergedStep {
    pub replaced: ReplacedTables,
    /// `None` if the merge is complete.
    pub rest: Option<Merge>,
}

impl Tree {
    /// Runs the next step of `merge`, or returns `None` if there is nothing to merge. Only one thread may
    /// merge a tree, and it must finish or abandon a merge of flushes before it runs another merge.
    ///
    /// # Errors
    ///
    /// Returns [`EngineError::NoRoom`] if even the smallest step needs more than `free_bytes`.
    pub fn merge_step(
        &self,
        mut merge: Merge,
        table_bytes: u64,
        free_bytes: u64,
    ) -> Result<Option<MergedStep>, EngineError> {
        // The other half is for a concurrent flush, and for tables that turn out larger than their inputs.
        let bytes_max = STEP_TABLES_MAX.saturating_mul(table_bytes).min(free_bytes / 2);
        let Some(step) = self.plan_step(&mut merge, bytes_max) else {
            return Ok(None);
        };
        if step.bytes() > free_bytes {
            return Err(EngineError::NoRoom);
        }

        let mut new = NewTables::new(self, Purpose::Merge, table_bytes)?;
        let outputs = if step.is_move {
            vec![step.inputs.concat()]
        } else {
            write_outputs(&mut new, &step, merge.runs.start)?
        };
        let merged_flushes = new.install(|runs| {
            for (offset, inputs) in step.inputs.iter().enumerate() {
                runs.replace(
                    merge.runs.start + offset,
                    inputs,
                    outputs.get(offset).map_or(&[], Vec::as_slice),
                );
            }
            runs.remove_merged_flushes()
        })?;

        let obsolete = if step.is_move {
            Vec::new()
        } else {
            step.inputs.concat()
        };
        for table in &obsolete {
            table::delete_when_unused(table);
        }
        let replaced = ReplacedTables::open(obsolete.iter().map(|table| table.path.as_path()));

        let rest = match step.cut {
            Some(cut) => {
                // Flushes that this step has emptied are no longer among the runs.
                merge.runs.end -= merged_flushes;
                merge.first = cut.max(merge.first);
                Some(merge)
            }
            None => None,
        };
        Ok(Some(MergedStep { replaced, rest }))
    }

    /// Omits flushes from `merge` until its next step fits. If no more can be omitted, the step is returned
    /// although it is too large.
    fn plan_step(&self, merge: &mut Merge, bytes_max: u64) -> Option<Step> {
        loop {
            let step = merge.next_step(&self.runs(), bytes_max)?;
            let fits = step.bytes() <= bytes_max && step.memory_bytes() <= MEMORY_BYTES_MAX;
            if fits {
                return Some(step);
            }
            let has_shrunk = merge.omit_flush();
            if !has_shrunk {
                return Some(step);
            }
        }
    }
}

/// Writes the tables that replace the inputs of `step`, for each of its runs.
fn write_outputs(new: &mut NewTables, step: &Step, target: usize) -> Result<Vec<Vec<Table>>, EngineError> {
    let (target_tables, sources) = step.inputs.split_first().expect("a merge has a target");
    let mut readers = vec![scan(target_tables)];
    for tables in sources {
        let cut = step.cut.clone();
        let is_merged = move |read: &lsm_tree::Result<InternalValue>| {
            !read
                .as_ref()
                .is_ok_and(|version| stays(&version.key.user_key, cut.as_ref()))
        };
        readers.push(Box::new(scan(tables).take_while(is_merged)));
    }

    // The writer checks this too, but gets no entries if all were removed.
    let slack = new.tree.caches.slack.clone();
    let entries = latest_entries(readers).map(|entry| slack.check_not_closing().and(entry));
    // A removal in the bottom level would hide nothing.
    let merged = entries.filter(|entry| target > 0 || !matches!(entry, Ok(Entry { value: None, .. })));
    let mut outputs = vec![new.write(merged)?];

    // The last table of a source may extend past the cut. That part goes back to its run.
    let cut = step.cut.as_ref();
    for tables in sources {
        let divided = tables.last().filter(|table| stays(last_key(table), cut));
        let entries = latest_entries(Vec::from_iter(divided.map(table::versions)));
        let rest = entries.skip_while(|entry| matches!(entry, Ok(entry) if !stays(&entry.key, cut)));
        outputs.push(new.write(rest)?);
    }
    Ok(outputs)
}

/// Returns whether a step that ends at `cut` leaves `key` in its source run.
fn stays(key: &Slice, cut: Option<&Slice>) -> bool {
    cut.is_some_and(|cut| key >= cut)
}

fn scan(tables: &[Table]) -> Versions {
    let tables = tables.to_vec();
    Box::new(tables.into_iter().flat_map(|table| table::versions(&table)))
}

/// Returns the last write to each key, including removals.
pub fn latest_entries(readers: Vec<Versions>) -> impl Iterator<Item = Result<Entry, EngineError>> {
    let mut last = None;
    Merger::new(readers).filter_map(move |version| match version.map(from_internal) {
        Ok(entry) if last.as_ref() == Some(&entry.key) => None,
        Ok(entry) => {
            last = Some(entry.key.clone());
            Some(Ok(entry))
        }
        Err(error) => Some(Err(error.into())),
    })
}
