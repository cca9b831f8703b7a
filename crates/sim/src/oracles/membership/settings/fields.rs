//! Splits the settings, and the requests that change them, into independent fields.

use std::fmt;

use cartwheel_core::AdminOp;
use cartwheel_core::bucket::NUMBER_PROPS;
use cartwheel_core::bucket::{Bucket, Datatype, Props};
use cartwheel_core::membership::Cluster;

/// The value of a field as text, or `None` if it is not set.
pub type Value = Option<String>;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Field {
    OfBucket(Bucket, &'static str),
    OfType(Vec<u8>, &'static str),
    Activation(Vec<u8>),
    Entry(Vec<u8>),
    Byte(Vec<u8>, usize),
}

impl Field {
    pub fn value_in(&self, cluster: &Cluster) -> Value {
        let property = |props: &Props, name| {
            unless_default(properties(props).into_iter().find(|(own, _)| *own == name)?.1)
        };
        match self {
            Self::OfBucket(bucket, name) => property(&cluster.props_of(bucket), *name),
            Self::OfType(bucket_type, name) => property(cluster.props_of_type(bucket_type)?, *name),
            Self::Activation(name) => cluster.has_type(name).then(yes),
            Self::Entry(name) => cluster.metadata_of(name).map(|_| yes()),
            Self::Byte(name, position) => text(cluster.metadata_of(name)?.get(*position)),
        }
    }
}

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OfBucket(bucket, name) => write!(f, "`{name}` of the bucket {bucket}"),
            Self::OfType(bucket_type, name) => {
                write!(f, "`{name}` of the type {}", bucket_type.escape_ascii())
            }
            Self::Activation(name) => write!(f, "the activation of the type {}", name.escape_ascii()),
            Self::Entry(name) => write!(f, "the existence of {}", name.escape_ascii()),
            Self::Byte(name, position) => write!(f, "byte {position} of {}", name.escape_ascii()),
        }
    }
}

/// Returns what `op` asks for. A change of the metadata asks only for what differs from `base`, the state from which
/// it was derived.
pub fn written_by(op: &AdminOp, base: &Cluster) -> Vec<(Field, Value)> {
    let mut writes = Vec::new();
    match op {
        AdminOp::SetProps { bucket, props } => {
            writes.extend(updates(props).map(|(name, value)| (Field::OfBucket(bucket.clone(), name), value)));
        }
        AdminOp::SetTypeProps { name: owner, props } => {
            writes.extend(updates(props).map(|(name, value)| (Field::OfType(owner.clone(), name), value)));
        }
        AdminOp::ResetProps { bucket } => {
            let all = properties(&Props::default());
            writes.extend(
                all.into_iter()
                    .map(|(name, _)| (Field::OfBucket(bucket.clone(), name), None)),
            );
        }
        AdminOp::CreateType { name: owner, props } => {
            let all = properties(&with_defaults_of_types(props));
            writes.extend(
                all.into_iter()
                    .map(|(name, value)| (Field::OfType(owner.clone(), name), unless_default(value))),
            );
        }
        AdminOp::ActivateType { name } => writes.push((Field::Activation(name.clone()), Some(yes()))),
        AdminOp::SetMetadata { changes, .. } => {
            for (name, after) in changes {
                let before = base.metadata_of(name);
                let after = after.as_ref().map(|value| &value.0[..]);
                if before.is_some() != after.is_some() {
                    writes.push((Field::Entry(name.clone()), after.map(|_| yes())));
                }

                for position in 0..before.or(after).map_or(0, <[u8]>::len) {
                    let [old, new] = [before, after].map(|bytes| bytes?.get(position));
                    if old != new {
                        writes.push((Field::Byte(name.clone(), position), text(new)));
                    }
                }
            }
        }
        _ => {}
    }
    writes
}

fn with_defaults_of_types(props: &Props) -> Props {
    Props {
        allow_mult: props.allow_mult.or(Some(true)),
        last_write_wins: props.last_write_wins.or(Some(false)),
        hll_precision: (props.datatype == Some(Datatype::Hll)).then(|| props.hll_precision.unwrap_or(14)),
        ..props.clone()
    }
}

/// Returns the properties that `props` sets or, with the quorum `default`, clears.
fn updates(props: &Props) -> impl Iterator<Item = (&'static str, Value)> {
    let asked = properties(props).into_iter().filter(|(_, value)| value.is_some());
    asked.map(|(name, value)| (name, unless_default(value)))
}

fn unless_default(value: Value) -> Value {
    value.filter(|value| value != "Default")
}

fn properties(props: &Props) -> Vec<(&'static str, Value)> {
    // This names every field, so that a new property does not compile until it is listed.
    let Props {
        n_val,
        r,
        w,
        pr,
        pw,
        dw,
        node_confirms,
        notfound_ok,
        basic_quorum,
        allow_mult,
        last_write_wins,
        datatype,
        hll_precision,
        write_once,
        numbers,
        others,
    } = props;
    let mut all = vec![
        ("n_val", text(*n_val)),
        ("r", text(*r)),
        ("w", text(*w)),
        ("pr", text(*pr)),
        ("pw", text(*pw)),
        ("dw", text(*dw)),
        ("node_confirms", text(*node_confirms)),
        ("notfound_ok", text(*notfound_ok)),
        ("basic_quorum", text(*basic_quorum)),
        ("allow_mult", text(*allow_mult)),
        ("last_write_wins", text(*last_write_wins)),
        ("datatype", text(*datatype)),
        ("hll_precision", text(*hll_precision)),
        ("write_once", text(*write_once)),
    ];
    all.extend(
        NUMBER_PROPS
            .iter()
            .map(|spec| (spec.name, text(numbers[spec.prop]))),
    );
    all.push((
        "own",
        others.get(b"own").map(|json| json.escape_ascii().to_string()),
    ));
    all
}

fn text(value: Option<impl fmt::Debug>) -> Value {
    value.map(|value| format!("{value:?}"))
}

fn yes() -> String {
    "yes".into()
}
