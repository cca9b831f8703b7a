//! Opening and repairing the data directory. Everything here blocks on the disk, possibly for minutes.

use std::sync::Arc;

use cartwheel_core::Boot;
use cartwheel_core::membership::Cluster;
use cartwheel_core::storage::StorageCompletion;
use cartwheel_riak::index;
use cartwheel_store::{Identity, Indexing, OpenError, OpenedStore, RebuildReport, Store, StoreHandle};
use tokio::sync::mpsc;

use super::start_error::StartError;
use crate::admin::cluster::Names;
use crate::config::Settings;
use crate::config::founders::Founders;
use cartwheel_driver::PlantedBug;
use cartwheel_runtime as runtime;

pub(super) fn identity(settings: &Settings) -> Identity {
    Identity {
        cluster: settings.file.cluster.clone(),
        node: settings.file.node.clone(),
    }
}

pub(super) fn open_store(settings: &Settings) -> Result<OpenedStore, OpenError> {
    let indexing = Indexing {
        version: index::INDEXER_VERSION,
        indexer: index::entries,
    };
    let opened = Store::open_indexed(&settings.file.data, &identity(settings), indexing)?;
    opened.keep_free(settings.file.disk_reserve_bytes);
    Ok(opened)
}

/// Opens the store and starts its workers. Also returns what the core needs to know about this boot.
pub(super) fn open(
    settings: &Settings,
    completion_sender: mpsc::UnboundedSender<Vec<StorageCompletion>>,
) -> Result<(Boot, StoreHandle), StartError> {
    let mut opened = open_store(settings)?;
    opened.scrub_regularly(settings.reloader.present().scrub);
    opened.count_damage_in(Arc::clone(&settings.damaged_files));

    let cluster = opened.cluster.take();
    if let Some(cluster) = &cluster {
        check_settings(settings, cluster)?;
    }
    if settings.planted_bug == Some(PlantedBug::HintScanSkipped) {
        opened.hint_totals.clear();
    }

    let boot = Boot {
        store: opened.store,
        number: opened.number,
        continuous_since: opened.continuous_since,
        hint_totals: opened.hint_totals.clone(),
        cluster: cluster.map(Arc::new),
        seed: runtime::random(),
    };
    let on_completions = move |completions| drop(completion_sender.send(completions));
    let store = runtime::start_store(opened, settings.file.partitions, on_completions);
    Ok((boot, store.map_err(StartError::Threads)?))
}

/// Checks the settings against the `cluster` state in the data directory.
pub(super) fn check_settings(settings: &Settings, cluster: &Cluster) -> Result<(), StartError> {
    check_shape(settings, cluster)?;
    if settings.core.is_new_cluster {
        return Err(StartError::NotNew);
    }

    if !settings.has_run && cluster.is_active(settings.core.node) {
        let members = Names(cluster).all(&Vec::from_iter(cluster.active()));
        Founders::of(&settings.file).check(&settings.file.node, &members)?;
    }
    Ok(())
}

/// Checks that the configuration does not change a setting that was fixed when the cluster was bootstrapped.
pub(super) fn check_shape(settings: &Settings, cluster: &Cluster) -> Result<(), StartError> {
    let file = &settings.file;
    let kept = cluster.ring.partitions();
    for (key, asked, kept) in [
        ("partitions", file.partitions, kept),
        ("n", file.n.into(), cluster.n.into()),
    ] {
        if asked != kept {
            return Err(StartError::Shape { key, asked, kept });
        }
    }
    Ok(())
}

/// Salvages the readable part of a stopped node's damaged data, and returns a human-readable summary. On its
/// next start, the node is treated as having lost data, and fetches what it is missing. On error, the data is
/// unchanged.
pub(super) fn rebuild(settings: &Settings) -> Result<String, StartError> {
    let settings = &settings.clone().of_data();
    let RebuildReport {
        records,
        gaps,
        kept_as,
    } = Store::rebuild(&settings.file.data, &identity(settings))?;

    let kept_as = kept_as.display();
    Ok(format!(
        "{records} records could be read, with {gaps} gaps; the damaged engine is kept as {kept_as}"
    ))
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use super::*;
    use crate::config::{ConfigFile, Member};

    #[test]
    fn a_node_that_has_rejoined_can_rebuild_its_store() {
        let dir = tempfile::tempdir().expect("a directory");
        let [http, peer] = [1, 2].map(|port| SocketAddr::from(([127, 0, 0, 1], port)));
        let mut file = ConfigFile::new(
            "shop".into(),
            "n1".into(),
            http,
            peer,
            vec![Member::new("n1".into(), peer)],
        );
        file.n = 1;
        file.data = dir.path().join("data");
        let configured = Settings::new(file).expect("valid");

        let mut rejoined = configured.clone();
        rejoined.rename("n1~2");
        drop(open_store(&rejoined).expect("a new store"));

        rebuild(&configured).expect("rebuilt");
        assert_eq!(configured.of_data().file.node, "n1~2");
    }
}
