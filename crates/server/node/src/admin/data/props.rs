//! The properties that operators have set, for an export. Defaults are omitted, because they belong to the
//! cluster.

use cartwheel_core::bucket::{EffectiveProps, Props};
use cartwheel_core::membership::Cluster;
use cartwheel_riak::props::{Owner, OwnerProps, read, render};
use serde_json::{Map, Value};

use super::PropsLine;

/// Returns the bucket types, followed by the buckets that have properties. `defaults` are a node's settings.
pub fn own_props(cluster: &Cluster, defaults: &EffectiveProps) -> Vec<PropsLine> {
    let set_props = |owner: &Owner, own: &Props| -> Map<String, Value> {
        let is_set = |(name, value): &(String, Value)| {
            let one = read(&Map::from_iter([(name.clone(), value.clone())]), cluster.n);
            one.is_ok_and(|one| one != Props::default() && one.over(own) == *own)
        };
        render(owner, &OwnerProps::in_cluster(cluster, defaults, owner))
            .into_iter()
            .filter(is_set)
            .collect()
    };
    let types = cluster.types.iter().map(|(name, bucket_type)| PropsLine {
        bucket_type: name[..].into(),
        bucket: None,
        active: Some(bucket_type.is_active),
        props: set_props(&Owner::Type(name.clone()), &bucket_type.props.value),
    });
    let buckets = cluster
        .props
        .iter()
        .filter(|(_, stored)| stored.value != Props::default());
    let buckets = buckets.map(|(bucket, stored)| PropsLine {
        bucket_type: bucket.bucket_type[..].into(),
        bucket: Some(bucket.name[..].into()),
        active: None,
        props: set_props(&Owner::Bucket(bucket.clone()), &stored.value),
    });
    types.chain(buckets).collect()
}
