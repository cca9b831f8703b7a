//! A key's preference list, in the form that Riak's clients expect.

use cartwheel_core::bucket::Bucket;
use cartwheel_core::id::NodeId;
use cartwheel_core::{Key, Status};

use super::message::RpbBucketKeyPreflistItem;

/// Returns the preference list for `key`: its homes in order, with fallbacks in place of suspected ones.
pub fn preference_list(
    status: &Status<'_>,
    key: &Key,
    name_of: impl Fn(NodeId) -> String,
) -> Vec<RpbBucketKeyPreflistItem> {
    let ring = &status.cluster().ring;
    let n = status.effective_props(&Bucket::of(key)).n;
    let first = ring.partition(key.token()).index();
    let list = ring.preference_list(key.token(), n);
    let suspected = status.suspected();
    let mut fallbacks = list.fallbacks().iter().filter(|node| !suspected.contains(node));
    let owners = ring.owners();

    let mut items = Vec::new();
    for (position, home) in list.homes().iter().enumerate() {
        let is_home = !suspected.contains(home);
        let node = if is_home { Some(home) } else { fallbacks.next() };
        let Some(&node) = node else { continue };

        // Find the first partition that `home` owns, starting from the key's partition.
        let steps = (0..owners.len()).find(|step| owners[(first + step) % owners.len()] == *home);
        let partition = (first + steps.unwrap_or(position)) % owners.len();
        items.push(RpbBucketKeyPreflistItem {
            partition: partition as i64,
            node: name_of(node).into(),
            primary: is_home,
        });
    }
    items
}
