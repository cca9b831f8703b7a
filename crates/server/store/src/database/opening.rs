//! Opening a database and repairing its damaged files. Anything that a repair loses is recorded in [`Gaps`]
//! first.

use std::fs;
use std::path::Path;

use cartwheel_journal::{DamageReport, Journal};

use super::files::Directory;
use super::gaps::{ALL_TOKENS, Gaps};
use super::lsm::{Caches, Entry, Table, Tree};
use super::memory::Generation;
use super::removals::{self, Header, Removal, Removals};
use super::{Batch, Change, Database, EngineError, KEYSPACES, Keyspace, salt, try_each};
use crate::system::file_system::{remove_directory, sync_directory};

/// A file that exists once damage has been found, with one line per damaged table. If it is empty, all tables
/// are suspect.
pub const SUSPECT: &str = "suspect";
/// A file that exists from the moment a damaged index is dropped until the indexes have been rebuilt.
const REINDEX: &str = "reindex";

/// The result of replaying the journal: the writes that are not in the tables yet.
pub struct Replay {
    pub recent: Generation,
    pub journal: Journal<Directory>,
    pub found: DamageReport,
    removals: Vec<Removal>,
    /// Whether the journal has a delta whose base was lost.
    pub has_lost_base: bool,
}

impl Database {
    /// Opens a database. The caller must handle the [gaps](Gaps::read) and
    /// [`needs_reindex`](Self::needs_reindex).
    pub fn open(path: &Path) -> Result<(Self, DamageReport), EngineError> {
        let mut opening = Opening::new(path);
        let trees = try_each(|keyspace| opening.open_tree(keyspace))?;
        let Replay {
            recent,
            mut journal,
            found,
            removals: mut recent_removals,
            has_lost_base,
        } = read_journal(path, in_tables(&trees))?;
        let removals = opening.open_removals(&trees)?;

        // The removal log covers only synced batches, so a journal that ends before it has lost some.
        let through = removals.header().through;
        if found.is_loss() || has_lost_base || journal.last_sequence() < through {
            let engine = path.display();
            let last = journal.last_sequence();
            tracing::error!(%engine, %found, last, synced = through.max(last), "the journal is damaged");
            Gaps::add(path, [ALL_TOKENS])?;
        }

        match journal.begin() {
            // The database can be read, but accepts no writes until there is free space.
            Err(cartwheel_journal::FileError::NoRoom) => {
                tracing::error!(path = %path.display(), "no space to start the journal: nothing can be written");
            }
            begun => begun?,
        }

        recent_removals.retain(|removal| removal.sequence > through);
        removals.add(recent_removals);
        // The last batch may still be unsynced, if there was no space to begin the journal.
        let unsynced_batches = u64::from(!journal.is_durable());
        removals.note_synced(journal.last_sequence() - unsynced_batches);

        let mut database = Self::start(path, trees, opening.caches.slack, journal, recent, removals)?;
        database.repairs = opening.repairs;
        if has_lost_base {
            tracing::error!(engine = %path.display(), "the damage has also lost later changes to large sets or maps");
            // Otherwise every start would find the same loss and repair the store again.
            if let Err(error) = database.shared.empty_journal() {
                tracing::warn!(%error, "the next start will repair the store again");
            }
        }

        if opening.suspects.is_some() {
            fs::remove_file(path.join(SUSPECT))?;
        }
        Ok((database, found))
    }

    /// Returns whether a damaged index was replaced by an empty one, which the caller must fill.
    pub fn needs_reindex(&self) -> bool {
        self.path().join(REINDEX).exists()
    }

    /// Clears the reindex marker. Call this once the missing indexes are certain to be built, even after a
    /// crash.
    pub fn finish_reindex(&self) -> Result<(), EngineError> {
        Ok(fs::remove_file(self.path().join(REINDEX))?)
    }
}

struct Opening<'a> {
    path: &'a Path,
    caches: Caches,
    /// The contents of the [`SUSPECT`] file.
    suspects: Option<String>,
    /// The number of damaged files that were replaced.
    repairs: u64,
}

impl<'a> Opening<'a> {
    fn new(path: &'a Path) -> Self {
        let file = path.join(SUSPECT);
        let suspects = if file.exists() {
            Some(fs::read_to_string(file).unwrap_or_default())
        } else {
            None
        };
        if suspects.as_deref() == Some("") {
            tracing::warn!(path = %path.display(), "an earlier read failed: checking all tables");
        }
        Self {
            path,
            caches: Caches::default(),
            suspects,
            repairs: 0,
        }
    }

    /// Opens the tables of a keyspace. Damaged tables of records are salvaged, whereas any other damaged
    /// keyspace starts empty.
    fn open_tree(&mut self, keyspace: Keyspace) -> Result<Tree, EngineError> {
        let path = self.path.join(keyspace.name());
        let opened = self.caches.open(&path);
        let checked = opened.and_then(|tree| Ok((self.find_damaged(keyspace, &tree)?, tree)));

        match checked {
            Ok((damaged, tree)) if damaged.is_empty() => Ok(tree),
            Ok((damaged, tree)) if keyspace == Keyspace::Records => {
                for table in damaged {
                    self.repairs += 1;
                    tree.rewrite(&table, |gaps| Gaps::add(self.path, gaps).map(drop))?;
                }
                drop(tree);
                self.caches.open(&path)
            }
            Ok((_, tree)) => {
                drop(tree);
                self.replace_tree(keyspace)
            }
            Err(error) if error.is_damage() && keyspace != Keyspace::Records => {
                tracing::error!(%error, "tables cannot be opened");
                self.replace_tree(keyspace)
            }
            Err(error) => Err(error),
        }
    }

    fn find_damaged(&self, keyspace: Keyspace, tree: &Tree) -> Result<Vec<Table>, EngineError> {
        let Some(suspects) = &self.suspects else {
            return Ok(Vec::new());
        };

        let mut damaged = Vec::new();
        for table in tree.tables() {
            let name = keyspace.table_name(table.number());
            let is_suspect = suspects.is_empty() || suspects.lines().any(|line| line == name);
            if !is_suspect {
                continue;
            }
            match table.check(|_| true) {
                Err(error) if error.is_damage() => {
                    tracing::error!(%error, "a table fails its checksum");
                    damaged.push(table);
                }
                checked => checked?,
            }
        }
        Ok(damaged)
    }

    /// Replaces a keyspace other than the records with an empty one.
    fn replace_tree(&mut self, keyspace: Keyspace) -> Result<Tree, EngineError> {
        tracing::error!(
            keyspace = keyspace.name(),
            "an index is damaged; rebuilding it from the records"
        );
        self.repairs += 1;
        if keyspace == Keyspace::Meta {
            // The commit count, by which peers recognize this store, is lost.
            Gaps::add(self.path, [])?;
        }

        // The marker comes first, so that a crash cannot leave an empty index that looks complete.
        fs::File::create(self.path.join(REINDEX))?.sync_all()?;
        sync_directory(self.path)?;

        let path = self.path.join(keyspace.name());
        remove_directory(&path)?;
        let tree = self.caches.create(&path)?;
        sync_directory(self.path)?;
        Ok(tree)
    }

    /// Opens the removal log. If it is damaged, or an earlier release did not maintain it, it is rebuilt from
    /// the tables. It then covers no fence, so a repair during this start does not rely on it.
    fn open_removals(&mut self, trees: &[Tree; KEYSPACES.len()]) -> Result<Removals, EngineError> {
        let flushed = in_tables(trees).into_iter().max().unwrap_or(0);
        match Removals::open(self.path) {
            Some(log) if log.header().through >= flushed => return Ok(log),
            None if self.path.join(removals::FILE).exists() => {
                tracing::error!(engine = %self.path.display(), "the removal log is damaged; rebuilding it");
                self.repairs += 1;
            }
            _ => {}
        }

        // Each removal is assumed to have freed a record of average size.
        let records = &trees[Keyspace::Records as usize];
        let total = |count: fn(&Table) -> u64| records.tables().iter().map(count).sum::<u64>();
        let freed_bytes = records.bytes() / total(Table::value_count).max(1) * total(Table::removal_count);
        Removals::create(
            self.path,
            Header::new(flushed, freed_bytes),
            removals_in_tables(trees),
        )
    }
}

/// Returns the removals that are still visible in the tables. This misses keys that have since been rewritten
/// and merged.
pub fn removals_in_tables(
    trees: &[Tree; KEYSPACES.len()],
) -> impl Iterator<Item = Result<Removal, EngineError>> + use<> {
    let with_removals = trees[Keyspace::Records as usize]
        .tables()
        .into_iter()
        .filter(|table| table.removal_count() > 0);
    let tombstones = trees[Keyspace::Tombstones as usize].tables();

    let tables = [
        (Keyspace::Records, with_removals.collect()),
        (Keyspace::Tombstones, tombstones),
    ];
    let entries = tables.into_iter().flat_map(|(keyspace, tables)| {
        tables
            .into_iter()
            .flat_map(|table| table.scan())
            .map(move |entry| {
                let Entry { key, sequence, value } = entry?;
                Ok(Removal::of(sequence, &Change { keyspace, key, value }))
            })
    });
    entries.filter_map(Result::transpose)
}

/// Returns the last batch in the tables of each keyspace.
fn in_tables(trees: &[Tree; KEYSPACES.len()]) -> [u64; KEYSPACES.len()] {
    trees.each_ref().map(|tree| tree.last_sequence().unwrap_or(0))
}

/// Replays the journal into memory, skipping changes that are already in the tables. Writes nothing.
pub fn read_journal(path: &Path, in_tables: [u64; KEYSPACES.len()]) -> Result<Replay, EngineError> {
    let recent = Generation::default();
    let mut removals = Vec::new();
    let mut unreadable = None;
    let mut has_lost_base = false;
    let replay_batch = |sequence, payload: &[u8]| {
        let Some(mut batch) = Batch::decode(payload) else {
            unreadable = Some(sequence);
            return;
        };

        if sequence > in_tables[Keyspace::Records as usize] {
            for links in batch.take_links() {
                let is_applied = recent.write().apply_links(sequence, links, None);
                has_lost_base |= !is_applied;
            }
        }
        removals.extend(batch.removals(sequence));
        let is_new = |change: &Change| sequence > in_tables[change.keyspace as usize];
        recent
            .write()
            .apply(sequence, batch.into_changes().filter(is_new), None);
    };

    let flushed = in_tables.into_iter().max().unwrap_or(0);
    let (journal, found) = Journal::open(Directory::new(path)?, flushed, salt()?, replay_batch)?;
    if let Some(sequence) = unreadable {
        // The batch's checksum is valid, so this is not ordinary journal damage.
        let reason = format!("batch {sequence} of its journal is malformed");
        return Err(EngineError::damaged(path, reason));
    }

    Ok(Replay {
        recent,
        journal,
        found,
        removals,
        has_lost_base,
    })
}
