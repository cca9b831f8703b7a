//! The local part of repairing a store that has lost data. Afterwards the store has a new ID, and tells the
//! core which ranges may be missing records. Every step can be repeated after a crash.
//!
//! A loss shows in the [gaps](Gaps) that opening the engine has recorded, or in a disagreement with the files
//! next to it. If the boot file counts 100 durable commits and the engine has 90, for example, any key may
//! lack a write. The ID must change because peers remember the old one's commit count.

use cartwheel_core::id::StoreId;
use cartwheel_core::membership::Cluster;

use crate::database::{ALL_TOKENS, Gaps};
use crate::directory::boot::BootFile;
use crate::directory::identity::Identity;
use crate::engine::Engine;
use crate::error::OpenError;

/// The files next to the engine that the repair checks it against. A field is `None` if its file is missing
/// or damaged.
pub struct Witnesses<'a> {
    pub store: Option<StoreId>,
    pub boot: Option<BootFile>,
    pub cluster: Option<&'a Cluster>,
}

/// A sign that a directory is not in the state that its store left it in.
#[derive(Clone, Copy)]
enum Loss {
    ForeignEngine,
    MissingBootFile,
    ForeignBootFile,
    MissingCommits,
    MissingGaps,
}

impl Loss {
    fn reason(self) -> &'static str {
        match self {
            Self::ForeignEngine => "its engine data belongs to another store",
            Self::MissingBootFile => "its boot file is missing or unusable",
            Self::ForeignBootFile => "its boot file belongs to another store",
            Self::MissingCommits => "its engine lost commits that were durable",
            Self::MissingGaps => "its list of gaps is missing",
        }
    }

    /// Returns whether the store may hold reaped values, regardless of its removal log.
    fn may_hold_reaped(self) -> bool {
        match self {
            Self::ForeignEngine | Self::ForeignBootFile | Self::MissingGaps => true,
            Self::MissingBootFile | Self::MissingCommits => false,
        }
    }
}

/// Checks that the engine belongs to `identity`, and repairs it if it has lost data. Returns the store ID.
pub fn check_and_repair(
    engine: &Engine,
    identity: &Identity,
    witnesses: &Witnesses,
) -> Result<StoreId, OpenError> {
    let dir = engine.data_directory();
    let owner = engine.identity();
    if let Ok((owner, _)) = &owner {
        identity.check_owner(owner, engine.path())?;
    }

    let recorded = Gaps::read(engine.path());
    let has_new_gaps = recorded.as_ref().is_some_and(|gaps| !gaps.is_repaired);
    let store = match owner {
        Ok((_, store)) => Some(store),
        // The damage has hit the engine's own ID and commit count, so there is nothing to compare.
        Err(_) if has_new_gaps => None,
        Err(error) => return Err(error),
    };
    let loss = match store {
        // The files disagree about the store ID only because a crash has interrupted the repair.
        Some(store) if has_new_gaps && is_half_repaired(engine, store, witnesses) => None,
        // Recorded gaps do not rule out a second, larger loss.
        Some(store) => find_loss(engine, store, witnesses),
        None => witnesses.boot.is_none().then_some(Loss::MissingBootFile),
    };

    // A store that has lost nothing keeps its ID. At most, its identity file has to be rewritten.
    let is_intact = loss.is_none() && !has_new_gaps;
    if is_intact && let Some(store) = store {
        if witnesses.store.is_none() {
            engine.count_damage(1);
            identity.write(dir, store)?;
        }
        return Ok(store);
    }

    let mut gaps = recorded.unwrap_or_default();
    gaps.is_repaired = false;
    if let Some(loss) = loss {
        tracing::error!(dir = %dir.display(), loss = loss.reason(), "the data directory is damaged");
        gaps.tokens = vec![ALL_TOKENS];
        gaps.may_hold_reaped |= loss.may_hold_reaped();
    }
    repair(engine, identity, witnesses, gaps)
}

/// Returns whether a repair has given the engine the ID `store`, but has not reached the boot file.
fn is_half_repaired(engine: &Engine, store: StoreId, witnesses: &Witnesses) -> bool {
    engine.was_repaired_as(store) && witnesses.boot.is_some_and(|boot| boot.store != store)
}

/// Makes the records and indexes within `gaps` consistent, under a new store ID, which it returns.
fn repair(
    engine: &Engine,
    identity: &Identity,
    witnesses: &Witnesses,
    mut gaps: Gaps,
) -> Result<StoreId, OpenError> {
    let dir = engine.data_directory();
    let failed = || OpenError::engine(engine.path());

    // A removal log that is older than the cluster state may lack keys that have been reaped.
    let is_log_complete = witnesses
        .cluster
        .is_some_and(|cluster| engine.db.removals_cover(cluster.fence));
    gaps.may_hold_reaped |= !is_log_complete;
    gaps.write(engine.path()).map_err(failed())?;

    let store = StoreId(getrandom::u64()?);
    // If the first start crashed, there was nothing to lose, and later starts must not mistake this one for a
    // repair.
    let is_first_start = witnesses.boot.is_none() && witnesses.cluster.is_none() && engine.commits() == 0;
    engine.set_owner(identity, store, !is_first_start)?;
    let reappeared = engine.remove_uncovered(&gaps.tokens).map_err(failed())?;
    engine.rebuild_indexes(&gaps.tokens).map_err(failed())?;
    engine.db.acknowledge_losses().map_err(failed())?;

    identity.write(dir, store)?;
    let number = witnesses.boot.map_or(0, |boot| boot.number);
    let boot = BootFile {
        store,
        number,
        continuous_since: number,
        is_stopped: false,
        commits: 0,
    };
    boot.write(dir)?;

    // This comes last, so that the next start repeats a repair that a crash has interrupted.
    gaps.is_repaired = true;
    gaps.write(engine.path()).map_err(failed())?;
    if is_first_start {
        Gaps::remove(engine.path()).map_err(OpenError::io("remove", engine.path()))?;
        return Ok(store);
    }

    // Files that the database has replaced are counted already.
    if engine.db.repairs == 0 {
        engine.count_damage(1);
    }
    tracing::warn!(
        dir = %dir.display(),
        store = store.0,
        percent_of_keys = format!("{:.2}", percent_of_keys(&gaps)),
        uncovered = reappeared,
        "the data directory lost data; it continues as a new store, and compares the affected keys \
         with the other replicas"
    );
    Ok(store)
}

fn percent_of_keys(gaps: &Gaps) -> f64 {
    let share: f64 = gaps
        .tokens
        .iter()
        .map(|range| (range.end() - range.start()) as f64 / u64::MAX as f64)
        .sum();
    100.0 * share.min(1.0)
}

/// Compares the engine of `store` with the files next to it, and returns the first sign of a loss.
fn find_loss(engine: &Engine, store: StoreId, witnesses: &Witnesses) -> Option<Loss> {
    if witnesses.store.is_some_and(|named| named != store) {
        return Some(Loss::ForeignEngine);
    }

    let Some(boot) = witnesses.boot else {
        return Some(Loss::MissingBootFile);
    };
    if boot.store != store {
        return Some(Loss::ForeignBootFile);
    }
    if engine.commits() < boot.commits {
        return Some(Loss::MissingCommits);
    }

    // The gaps are kept until the core has acknowledged the repair.
    let is_open = witnesses
        .cluster
        .is_some_and(|cluster| engine.is_repair_open(store, cluster));
    if is_open && Gaps::read(engine.path()).is_none() {
        return Some(Loss::MissingGaps);
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::database::Tokens;
    use crate::testing::{directory, identity, new_store, open};

    const DAMAGED: Tokens = 10..=20;

    /// Restarts a store that has recorded a small gap, after `also` has happened to it.
    fn gaps_after_restart(also: impl FnOnce(&Engine, BootFile)) -> Vec<Tokens> {
        let (dir, opened) = new_store(directory());
        Gaps::add(opened.engine.path(), [DAMAGED]).expect("written");
        also(&opened.engine, opened.boot);
        drop(opened);

        Gaps::read(open(dir.path()).engine.path()).expect("gaps").tokens
    }

    #[test]
    fn a_damaged_table_does_not_hide_lost_commits() {
        let tokens = gaps_after_restart(|engine, mut boot| {
            boot.commits += 10;
            boot.write(engine.data_directory()).expect("written");
        });
        assert_eq!(tokens, [ALL_TOKENS]);
    }

    #[test]
    fn an_interrupted_repair_keeps_its_gaps_small() {
        assert_eq!(gaps_after_restart(|_, _| {}), [DAMAGED]);
        let tokens = gaps_after_restart(|engine, _| {
            engine.set_owner(&identity(), StoreId(7), true).expect("written");
        });
        assert_eq!(tokens, [DAMAGED]);
    }
}
