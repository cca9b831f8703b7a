//! Reads the stopped nodes' data directories at the end of a run. Reading through a client instead would let
//! one replica's response hide another's errors.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use cartwheel_check::WriteId;
use cartwheel_core::Key;
use cartwheel_core::storage::{StorageCompletion, StorageOp, StorageRequest, Ticket};
use cartwheel_core::version::{Siblings, Value};
use cartwheel_riak::content::Content;
use cartwheel_store::{Identity, Step, Store};
use parking_lot::Mutex;

use crate::cluster::{CLUSTER, Cluster, Host, N, PARTITIONS};
use crate::shop::{BUCKET, Shop, items};

/// Returns the writes that all homes hold of each cart. The error describes a disk that is wrong, or differs.
pub fn stored(cluster: &Cluster, shop: &Shop) -> Result<BTreeMap<String, BTreeSet<WriteId>>, String> {
    let carts: Vec<String> = shop.carts().collect();
    let mut copies: BTreeMap<String, Vec<(&str, BTreeSet<WriteId>)>> = BTreeMap::new();
    for host in &cluster.hosts {
        let held = read_carts(host, &carts).map_err(|error| format!("{}: {error}", host.name))?;
        for (cart, siblings) in held {
            let versions: Option<_> = siblings
                .versions()
                .iter()
                .map(|version| last_write(&cart, &version.value))
                .collect();
            let versions = versions.ok_or_else(|| format!("{} holds no carts in {cart}", host.name))?;
            copies.entry(cart).or_default().push((&host.name, versions));
        }
    }

    let mut stored = BTreeMap::new();
    for (cart, mut held) in copies {
        if held.len() != N {
            let nodes: Vec<&str> = held.iter().map(|(node, _)| *node).collect();
            let nodes = nodes.join("+");
            return Err(format!(
                "{cart} is stored by {nodes}, but must be stored by its {N} homes"
            ));
        }
        if held.iter().any(|(_, versions)| *versions != held[0].1) {
            return Err(format!("the replicas of {cart} differ: {held:?}"));
        }
        stored.insert(cart, held.swap_remove(0).1);
    }
    Ok(stored)
}

/// Returns the last write in a cart value, or `None` if the value is not a cart.
fn last_write(cart: &str, value: &Value) -> Option<WriteId> {
    let Value::Data(data) = value else { return None };
    let content = Content::from_data(data).ok()?;
    items(cart, std::str::from_utf8(&content.value).ok()?)?
        .last()
        .copied()
        .map(WriteId)
}

/// Opens the store of a stopped node, and returns those of `carts` that it holds.
fn read_carts(host: &Host, carts: &[String]) -> Result<BTreeMap<String, Siblings>, String> {
    let identity = Identity {
        cluster: CLUSTER.to_owned(),
        node: host.name.clone(),
    };
    let opened = Store::open(&host.data, &identity).map_err(|error| error.to_string())?;
    if opened.number > 1 && opened.continuous_since == opened.number {
        return Err("its last stop was not clean".to_owned());
    }

    let done = Arc::new(Mutex::new(Vec::new()));
    let sink = Arc::clone(&done);
    let on_completions = move |new: Vec<StorageCompletion>| {
        sink.lock().extend(new);
    };
    let (store, workers) = opened.start_stepped(PARTITIONS, on_completions, || {});

    // Each read's ticket is the index of its cart.
    for (ticket, cart) in (0..).zip(carts) {
        let key = Key::new(BUCKET.as_bytes(), cart.as_bytes());
        store.submit(StorageRequest {
            ticket: Ticket(ticket),
            op: StorageOp::Read { key },
        });
    }
    // Step the workers until none has anything left to do.
    while workers.iter().any(|worker| worker.step() == Step::Done) {}
    store.close().map_err(|error| error.to_string())?;

    let mut held = BTreeMap::new();
    for completion in std::mem::take(&mut *done.lock()) {
        let StorageCompletion::Read { ticket, result } = completion else {
            continue;
        };
        let siblings = result.map_err(|error| format!("{error:?}"))?;
        if !siblings.is_empty() {
            let cart = &carts[usize::try_from(ticket.0).unwrap_or_default()];
            held.insert(cart.clone(), siblings);
        }
    }
    Ok(held)
}
