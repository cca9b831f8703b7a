//! Counts of the items removed from carts, and of the removals that a union of siblings undoes (section 4.4
//! of the Dynamo paper).

use std::collections::BTreeMap;

use cartwheel_check::WriteId;
use cartwheel_core::version::Siblings;

use super::Truth;
use super::value::Items;

#[derive(Debug, Default)]
pub struct Removals {
    /// The removals of each item that have not been both acknowledged and undone.
    open: BTreeMap<u64, Vec<Removal>>,
    /// The item of each removal that has not been acknowledged.
    items: BTreeMap<WriteId, u64>,
    pub acknowledged: u64,
    /// The number of acknowledged removals for which a get returned the item together with the removal, or
    /// with a version whose writer had seen it.
    pub undone: u64,
}

#[derive(Debug)]
struct Removal {
    write: WriteId,
    is_acknowledged: bool,
    is_undone: bool,
}

impl Removals {
    pub fn begin(&mut self, write: WriteId, item: u64) {
        self.items.insert(write, item);
        self.open.entry(item).or_default().push(Removal {
            write,
            is_acknowledged: false,
            is_undone: false,
        });
    }

    pub fn on_acknowledged(&mut self, write: WriteId) {
        let Some(item) = self.items.remove(&write) else {
            return;
        };
        self.acknowledged += 1;
        self.update(item, |removal| removal.is_acknowledged |= removal.write == write);
    }

    pub fn on_read(&mut self, truth: &Truth, shown: &Siblings) {
        if self.open.is_empty() {
            return;
        }

        let known = truth.known_in(shown);
        for item in Items::of(shown).iter() {
            self.update(item, |removal| {
                removal.is_undone |= truth.is_among(removal.write, &known);
            });
        }
    }

    /// Applies `change` to the open removals of `item`, and closes those that are acknowledged and undone.
    fn update(&mut self, item: u64, mut change: impl FnMut(&mut Removal)) {
        let Some(removals) = self.open.get_mut(&item) else {
            return;
        };
        for removal in removals.iter_mut() {
            change(removal);
        }

        let open_before = removals.len();
        removals.retain(|removal| !(removal.is_acknowledged && removal.is_undone));
        self.undone += (open_before - removals.len()) as u64;
    }

    pub fn forget(&mut self, truth: &Truth) {
        self.items.retain(|write, _| !truth.is_forgotten(*write));
        self.open.retain(|_, removals| {
            removals.retain(|removal| !truth.is_forgotten(removal.write));
            !removals.is_empty()
        });
    }
}
