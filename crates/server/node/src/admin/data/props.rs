//! The properties that operators have set, for an export. Defaults are omitted, because they belong to the
//! cluster.

use cartwheel_core::bucket::{EffectiveProps, Props};
use cartwheel_core::membership::Cluster;
use cartwheel_riak::props::{Owner, OwnerProps, read_stored, render};
use serde_json::{Map, Value};

use super::PropsLine;

/// Returns the bucket types, followed by the buckets that have properties. `defaults` are a node's settings.
pub fn own_props(cluster: &Cluster, defaults: &EffectiveProps) -> Vec<PropsLine> {
    let mut lines = Vec::new();
    for (name, bucket_type) in &cluster.types {
        let owner = Owner::Type(name.clone());
        lines.push(PropsLine {
            bucket_type: name[..].into(),
            bucket: None,
            active: Some(bucket_type.is_active),
            props: render_own(cluster, defaults, &owner, &bucket_type.props.value),
        });
    }

    for (bucket, stored) in &cluster.props {
        if stored.value == Props::default() {
            continue;
        }
        let owner = Owner::Bucket(bucket.clone());
        lines.push(PropsLine {
            bucket_type: bucket.bucket_type[..].into(),
            bucket: Some(bucket.name[..].into()),
            active: None,
            props: render_own(cluster, defaults, &owner, &stored.value),
        });
    }
    lines
}

/// Renders those properties of `owner` that `own` sets, under Riak's names.
fn render_own(
    cluster: &Cluster,
    defaults: &EffectiveProps,
    owner: &Owner,
    own: &Props,
) -> Map<String, Value> {
    render(owner, &OwnerProps::in_cluster(cluster, defaults, owner))
        .into_iter()
        .filter(|(name, value)| is_set_in(own, name, value, cluster.n))
        .collect()
}

/// Returns whether `own` already has this property, so that setting it again would change nothing.
fn is_set_in(own: &Props, name: &str, value: &Value, n: u8) -> bool {
    let json = Map::from_iter([(name.to_owned(), value.clone())]);
    read_stored(&json, n).is_ok_and(|property| property != Props::default() && property.over(own) == *own)
}
