//! Records when a store last wrote a record, so that a [rescue](crate::machines::rescue) can tell new records from
//! those that the cluster may have deleted and reaped. Dots and timestamps do not show that: they come from the
//! coordinator, or from another cluster.

use super::Record;

/// The state of the node that issues an update.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Writer {
    pub boot: u64,
    /// The node's fence, or `u64::MAX` while its disk is unconfirmed, and its own fence may be out of date.
    pub fence: u64,
    /// Whether the update brings versions that no dot of this store accounts for, and of which it may get the only
    /// copy: by an import or a touch, or from a fallback.
    pub has_imported: bool,
}

/// When a record last received versions. It is never sent to other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Provenance {
    /// The writer's fence at that time.
    pub fence: u64,
    /// No later boot has imported the key.
    pub import_boot: u64,
}

/// Selects the records that a rescue must send whole. That includes all without a [`Provenance`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Cutoff {
    /// Selects those written under this fence or a higher one.
    pub(crate) fence: Option<u64>,
    /// Selects those imported in this boot or a later one.
    pub(crate) import_boot: Option<u64>,
}

impl Cutoff {
    pub(super) fn selects(self, record: &Record) -> bool {
        record.provenance.is_none_or(|own| {
            self.fence.is_some_and(|fence| own.fence >= fence)
                || self.import_boot.is_some_and(|boot| own.import_boot >= boot)
        })
    }
}

impl Provenance {
    /// Returns the provenance after a write to `stored`. One that changes no version counts too, because it can
    /// acknowledge the import of a reaped value.
    pub(super) fn after_write(stored: Option<&Record>, writer: Writer) -> Self {
        let import_boot = match stored.map(|record| record.provenance) {
            _ if writer.has_imported => writer.boot,
            None => 0,
            Some(Some(before)) => before.import_boot,
            // An earlier release wrote the record.
            Some(None) => writer.boot.saturating_sub(1),
        };
        Self {
            fence: writer.fence,
            import_boot,
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    cartwheel_laws::laws! {
        /// Each boot writes the record. One without a fence runs a release that drops the provenance.
        fn later_writes_hide_no_import(boots: Vec<(Option<u8>, bool)>) -> bool {
            let mut stored = None;
            let mut last_import = None;
            (1..).zip(boots).all(|(boot, (fence, has_imported))| {
                let writer = fence.map(|fence| Writer { boot, fence: fence.into(), has_imported });
                let provenance = writer.map(|writer| Provenance::after_write(stored.as_ref(), writer));
                let record = stored.insert(Record { provenance, ..Record::default() });
                last_import = has_imported.then_some(boot).or(last_import);
                last_import.is_none() || Cutoff { fence: None, import_boot: last_import }.selects(record)
            })
        }
    }
}
