//! Collects the properties of a bucket or a bucket type as a client reads them.

use cartwheel_core::bucket::{EffectiveProps, NUMBER_PROPS, NumberSpec, Props};
use cartwheel_core::membership::Cluster;
use cartwheel_core::version::Policy;
use cartwheel_core::{Key, Quorum, Status};
use serde_json::{Map, Value, json};

use super::read::{stored_switch, stored_value};
use super::{Owner, fixed_props, stored_defaults};
use crate::quorum;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnerProps {
    /// The properties that were set. For a bucket, its own properties override those of its type.
    pub props: Props,
    pub effective_props: EffectiveProps,
    /// Whether the bucket type is active, and so usable by clients. Ignored for the default type.
    pub is_active: bool,
    /// The member that is reported as Riak's claimant. Ignored for the default type.
    pub claimant: String,
    /// Whether Riak's defaults apply. Only affects untyped buckets.
    pub riak_defaults: bool,
}

impl OwnerProps {
    /// Returns the properties as a node with this `status` knows them, even if the bucket type is not active.
    pub fn of(status: &Status<'_>, owner: &Owner, claimant: String) -> Self {
        let defaults = status.effective_props_of_type(Key::DEFAULT_TYPE);
        Self {
            claimant,
            ..Self::in_cluster(status.cluster(), &defaults, owner)
        }
    }

    /// Like [`Self::of`], for a cluster state and the properties of its default type.
    pub fn in_cluster(cluster: &Cluster, defaults: &EffectiveProps, owner: &Owner) -> Self {
        let (props, effective_props) = match owner {
            Owner::Bucket(bucket) => (
                cluster.props_with_type(bucket),
                cluster.effective_props_of(bucket, defaults),
            ),
            Owner::Type(name) => {
                let props = cluster.props_of_type(name).cloned();
                (
                    props.unwrap_or_else(Props::default),
                    cluster.effective_props_of_type(name, defaults),
                )
            }
        };

        let riak_defaults = defaults.policy == Policy::OneValue;
        Self {
            props,
            effective_props,
            is_active: true,
            claimant: String::new(),
            riak_defaults,
        }
    }
}

/// Returns all properties of `owner` by name: those that Riak returns, and all others that were set.
pub fn render(owner: &Owner, effective: &OwnerProps) -> Map<String, Value> {
    let OwnerProps {
        props,
        effective_props,
        is_active,
        claimant,
        riak_defaults,
    } = effective;
    let is_untyped = owner.bucket_type() == Key::DEFAULT_TYPE;
    let mut rendered: Map<String, Value> = Map::new();
    let mut add = |name: &str, value: Value| _ = rendered.insert(name.to_owned(), value);

    // Defaults come first, so that the properties that were set overwrite them.
    for (name, value) in fixed_props().into_iter().chain(stored_defaults()) {
        add(name, value);
    }
    if is_untyped {
        add("repl", json!(true));
        add("write_once", json!(false));
    } else {
        add("active", json!(is_active));
        add("claimant", json!(claimant));
    }
    let dvv_default = !(is_untyped && *riak_defaults);
    let dvv_enabled = stored_switch(props, "dvv_enabled").unwrap_or(dvv_default);
    add("dvv_enabled", json!(dvv_enabled));

    add_replication_props(effective_props, &mut add);

    let policy = effective_props.policy;
    let allow_mult = props.allow_mult.unwrap_or(policy != Policy::OneValue);
    add("allow_mult", json!(allow_mult));
    add("last_write_wins", json!(policy == Policy::LastWriteWins));

    add_optional_props(props, &mut add);
    if let Owner::Bucket(bucket) = owner {
        add("name", json!(String::from_utf8_lossy(&bucket.name)));
    }
    rendered
}

fn add_replication_props(props: &EffectiveProps, mut add: impl FnMut(&str, Value)) {
    let EffectiveProps { r, w, pr, pw, .. } = *props;
    // Only durable writes count towards W, so the default of DW is W.
    let dw = if props.dw == Quorum::Count(0) { w } else { props.dw };
    for (name, quorum) in [("r", r), ("w", w), ("pr", pr), ("pw", pw), ("dw", dw)] {
        add(name, quorum::to_json(quorum));
    }

    add("n_val", json!(props.n));
    add("node_confirms", json!(props.node_confirms));
    add("notfound_ok", json!(props.notfound_ok));
    add("basic_quorum", json!(props.basic_quorum));
}

fn add_optional_props(props: &Props, mut add: impl FnMut(&str, Value)) {
    if let Some(datatype) = props.datatype {
        add("datatype", json!(datatype.name()));
    }
    if let Some(bits) = props.hll_precision {
        add("hll_precision", json!(bits));
    }
    if let Some(is_on) = props.write_once {
        add("write_once", json!(is_on));
    }
    for spec in NUMBER_PROPS {
        if let Some(number) = props.numbers[spec.prop] {
            add(spec.name, json!(number));
        }
    }

    // A `ttl` stored by an older release has no effect, but would take effect if a client sent it back. A name that is no
    // text is a later release's number.
    let names = props
        .others
        .iter()
        .filter_map(|(name, _)| str::from_utf8(name).ok());
    for name in names.filter(|name| NumberSpec::named(name).is_none()) {
        add(name, stored_value(props, name).unwrap_or(Value::Null));
    }
}
