//! The local part of repairing a store that has lost data. Afterwards the store has a new ID, and tells the
//! core which ranges may be missing records. Every step can be repeated after a crash.

use cartwheel_core::id::StoreId;
use cartwheel_core::membership::Cluster;

use crate::boot::BootFile;
use crate::database::{ALL_TOKENS, Gaps};
use crate::engine::Engine;
use crate::error::OpenError;
use crate::identity::Identity;

/// The files next to the engine that the repair checks it against. A field is `None` if its file is missing
/// or damaged.
pub struct Witnesses<'a> {
    pub store: Option<StoreId>,
    pub boot: Option<BootFile>,
    pub cluster: Option<&'a Cluster>,
}

/// Checks that the engine belongs to `identity`, and repairs it if it has lost data. Returns the store ID.
pub fn check_and_repair(
    engine: &Engine,
    identity: &Identity,
    witnesses: &Witnesses,
) -> Result<StoreId, OpenError> {
    let dir = engine.data_directory();
    let failed = || OpenError::engine(engine.path());
    let owner = engine.identity();
    if let Ok((owner, _)) = &owner {
        identity.check_owner(owner, engine.path())?;
    }
    let gaps = match Gaps::read(engine.path()).filter(|gaps| !gaps.is_repaired) {
        // Without the boot file, there is no way to tell whether the engine has lost more than it has
        // recorded.
        Some(gaps) if witnesses.boot.is_some() => gaps,
        Some(_) => Gaps::add(engine.path(), [ALL_TOKENS]).map_err(failed())?,
        None => {
            let (_, store) = owner?;
            let Some((loss, is_unsafe)) = find_loss(engine, store, witnesses) else {
                if witnesses.store.is_none() {
                    engine.count_damage(1);
                    identity.write(dir, store)?;
                }
                return Ok(store);
            };
            tracing::error!(dir = %dir.display(), loss, "the data directory is damaged");
            let gaps = Gaps::add(engine.path(), [ALL_TOKENS]).map_err(failed())?;
            Gaps {
                may_hold_reaped: gaps.may_hold_reaped || is_unsafe,
                ..gaps
            }
        }
    };
    let is_covered = witnesses
        .cluster
        .is_some_and(|cluster| engine.db.removals_cover(cluster.fence));
    let gaps = Gaps {
        may_hold_reaped: gaps.may_hold_reaped || !is_covered,
        ..gaps
    };
    gaps.write(engine.path()).map_err(failed())?;
    let store = StoreId(getrandom::u64()?);
    // If the first start crashed, there was nothing to lose, and later starts must not mistake this one for a
    // repair.
    let is_first_start = witnesses.boot.is_none() && witnesses.cluster.is_none() && engine.commits() == 0;
    engine.set_owner(identity, store, !is_first_start)?;
    let uncovered = engine.remove_uncovered(&gaps.tokens).map_err(failed())?;
    engine.rebuild_indexes(&gaps.tokens).map_err(failed())?;
    engine.db.acknowledge_losses().map_err(failed())?;
    identity.write(dir, store)?;
    let number = witnesses.boot.map_or(0, |boot| boot.number);
    BootFile {
        store,
        number,
        continuous_since: number,
        is_stopped: false,
        commits: 0,
    }
    .write(dir)?;
    Gaps {
        is_repaired: true,
        ..gaps.clone()
    }
    .write(engine.path())
    .map_err(failed())?;
    if is_first_start {
        return Gaps::remove(engine.path())
            .map(|()| store)
            .map_err(OpenError::io("remove", engine.path()));
    }
    engine.count_damage(u64::from(engine.db.repairs == 0));
    let share: f64 = gaps
        .tokens
        .iter()
        .map(|range| (range.end() - range.start()) as f64 / u64::MAX as f64)
        .sum();
    tracing::warn!(
        dir = %dir.display(),
        store = store.0,
        percent_of_keys = format!("{:.2}", 100.0 * share.min(1.0)),
        uncovered,
        "the data directory lost data; it continues as a new store, and compares the affected keys \
         with the other replicas"
    );
    Ok(store)
}

/// Returns why the directory is not in the state that `store` left it in, and whether it may hold reaped
/// values regardless of its removal log.
fn find_loss(engine: &Engine, store: StoreId, witnesses: &Witnesses) -> Option<(&'static str, bool)> {
    match witnesses.boot {
        _ if witnesses.store.is_some_and(|named| named != store) => {
            Some(("its engine data belongs to another store", true))
        }
        None => Some(("its boot file is missing or unusable", false)),
        Some(boot) if boot.store != store => Some(("its boot file belongs to another store", true)),
        Some(boot) if engine.commits() < boot.commits => {
            Some(("its engine lost commits that were durable", false))
        }
        Some(_) => {
            let is_open = witnesses
                .cluster
                .is_some_and(|cluster| engine.is_repair_open(store, cluster));
            (is_open && Gaps::read(engine.path()).is_none()).then_some(("its list of gaps is missing", true))
        }
    }
}
