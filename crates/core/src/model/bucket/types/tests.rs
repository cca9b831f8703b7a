use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;

use quickcheck::{Arbitrary, Gen};

use super::*;
use crate::io::config::Config;
use crate::model::bucket::quorum::Quorum;
use crate::model::bucket::unknown_props::OTHERS_BYTES_MAX;
use crate::model::bucket::{EffectiveProps, UnknownProps};
use crate::model::membership::{METADATA_ENTRIES_MAX, MetadataError, MetadataValue};
use crate::model::ring::Ring;
use crate::model::version::Policy;

#[derive(Clone, Debug)]
enum Step {
    Create(Props),
    Activate,
    Update(Props),
    SetBucketProps(Props),
    /// `None` removes the entry.
    SetMetadata(Option<u8>),
}

impl Arbitrary for Step {
    fn arbitrary(g: &mut Gen) -> Self {
        match u8::arbitrary(g) % 7 {
            0 | 1 => Self::Create(Props::arbitrary(g)),
            2 | 3 => Self::Activate,
            4 => Self::Update(Props::arbitrary(g)),
            5 => Self::SetBucketProps(Props::arbitrary(g)),
            _ => Self::SetMetadata(Option::arbitrary(g)),
        }
    }
}

/// Operations on two nodes. The `bool` selects the node, and the `u8` selects the type or entry.
type History = Vec<(bool, u8, Step)>;

fn cluster() -> Cluster {
    let founders: Vec<NodeId> = (1..=3).map(NodeId).collect();
    Cluster::founded(
        &founders,
        Ring::new(&founders, 8, 3).unwrap(),
        3,
        &BTreeMap::new(),
    )
}

fn defaults() -> EffectiveProps {
    Config::new(NodeId(1), cluster().ring).effective_props()
}

fn bucket(of_type: &[u8]) -> Bucket {
    Bucket {
        bucket_type: of_type.to_vec(),
        name: b"b".to_vec(),
    }
}

/// Runs a step, and asserts that it changes nothing if it is rejected.
fn run_step(cluster: &mut Cluster, by: NodeId, name: Vec<u8>, step: Step) {
    let before = cluster.clone();
    let is_accepted = match step {
        Step::Create(props) => cluster.create_type(by, name, props).is_ok(),
        Step::Activate => cluster.activate_type(by, &name).is_ok(),
        Step::Update(props) => cluster.set_type_props(by, &name, props).is_ok(),
        Step::SetBucketProps(props) => cluster.set_props(by, bucket(&name), props).is_ok(),
        Step::SetMetadata(value) => {
            let value = value.map(|value| MetadataValue(vec![value]));
            cluster.set_metadata(by, vec![(name, value)]).is_ok()
        }
    };
    assert!(
        is_accepted || *cluster == before,
        "a rejected change must not modify the properties"
    );
}

fn two_sides(history: History) -> [Cluster; 2] {
    let mut sides = [cluster(), cluster()];
    for (side, name, step) in history {
        let by = NodeId(1 + u64::from(side));
        run_step(&mut sides[usize::from(side)], by, vec![name % 3], step);
    }
    sides
}

fn merge(a: &Cluster, b: &Cluster) -> Cluster {
    let mut merged = a.clone();
    merged.merge(b);
    merged
}

cartwheel_laws::laws! {
    fn the_order_of_a_merge_does_not_matter(history: History) -> bool {
        let [a, b] = two_sides(history);
        let both = merge(&a, &b);
        both == merge(&b, &a)
            && both.digest() == merge(&b, &a).digest()
            && merge(&both, &a) == both
            && merge(&both, &b) == both
    }

    fn merging_keeps_types_active_and_the_complete_properties_of_one_side(history: History) -> bool {
        let [a, b] = two_sides(history);
        let both = merge(&a, &b);
        (0..3).all(|name: u8| {
            let name = [name];
            let left =
                |side: &Cluster| side.types.get(&name[..]).map(|bucket_type| bucket_type.props.clone());
            both.has_type(&name) == (a.has_type(&name) || b.has_type(&name))
                && [left(&a), left(&b)].contains(&left(&both))
        })
    }

    fn an_active_type_keeps_its_data_type_and_write_once(history: History) -> bool {
        let mut side = cluster();
        history.into_iter().all(|(_, name, step)| {
            let fixed = |side: &Cluster| -> Vec<_> {
                let active = side.types.iter().filter(|(_, bucket_type)| bucket_type.is_active);
                let fixed = |bucket_type: &BucketType| {
                    let props = &bucket_type.props.value;
                    (props.datatype, props.write_once == Some(true))
                };
                active.map(|(name, bucket_type)| (name.clone(), fixed(bucket_type))).collect()
            };
            let before = fixed(&side);
            run_step(&mut side, NodeId(1), vec![name % 3], step);
            before.iter().all(|of_one| fixed(&side).contains(of_one))
        })
    }

    fn data_types_always_keep_siblings(history: History) -> bool {
        let mut side = cluster();
        for (_, name, step) in history {
            run_step(&mut side, NodeId(1), vec![name % 3], step);
        }
        (0..3).all(|name: u8| {
            let effective_props = side.effective_props_of(
                &bucket(&[name]),
                &EffectiveProps { policy: Policy::OneValue, ..defaults() },
            );
            effective_props.datatype.is_none() || effective_props.policy == Policy::KeepSiblings
        })
    }

    fn a_bucket_overrides_its_type_and_the_type_overrides_the_node(of_type: Props, own: Props) -> bool {
        let mut cluster = cluster();
        let name = b"t".to_vec();
        let Ok(()) = cluster.create_type(NodeId(1), name.clone(), of_type) else { return true };
        cluster.activate_type(NodeId(1), &name).unwrap();
        let of_type = cluster.effective_props_of(&bucket(&name), &defaults());
        let Ok(()) = cluster.set_props(NodeId(1), bucket(&name), own) else { return true };
        let own = cluster.props_of(&bucket(&name));
        let effective_props = cluster.effective_props_of(&bucket(&name), &defaults());
        effective_props.r == own.r.unwrap_or(of_type.r)
            && effective_props.n == own.n_val.unwrap_or(of_type.n)
            && effective_props.pw == own.pw.unwrap_or(of_type.pw)
            && effective_props == cluster.effective_props(&Key::typed(&name, b"b", b"k"), &defaults())
            && cluster.effective_props_of(&bucket(b"t2"), &defaults()).r == defaults().r
    }

    fn digests_differ_exactly_if_types_or_entries_differ(a: History, b: History) -> bool {
        let [a, b] = [a, b].map(|history| {
            let mut side = cluster();
            history
                .into_iter()
                .for_each(|(_, name, step)| run_step(&mut side, NodeId(1), vec![name % 3], step));
            side
        });
        (a.digest() == b.digest()) == (a == b)
    }
}

fn cluster_with_type(props: Props) -> Cluster {
    let mut cluster = cluster();
    cluster
        .create_type(NodeId(1), b"t".to_vec(), props)
        .expect("the properties are valid");
    cluster
        .activate_type(NodeId(1), b"t")
        .expect("the bucket type exists");
    cluster
}

fn unfit_property(result: &Result<(), TypeError>) -> Option<&'static str> {
    match result {
        Err(TypeError::Props(PropsError::Unfit { name, .. })) => Some(*name),
        _ => None,
    }
}

#[test]
fn a_type_is_created_then_activated_and_then_can_only_be_changed() {
    let mut cluster = cluster();
    let me = NodeId(1);
    let name = b"t".to_vec();
    let one = Props {
        n_val: Some(1),
        ..Props::default()
    };
    assert_eq!(cluster.activate_type(NodeId(1), &name), Err(TypeError::Undefined));
    assert_eq!(
        cluster.set_type_props(me, &name, one.clone()),
        Err(TypeError::NotActive)
    );
    assert_eq!(
        cluster.set_props(me, bucket(&name), one.clone()),
        Err(PropsError::NoType)
    );
    assert_eq!(cluster.create_type(me, name.clone(), Props::default()), Ok(()));
    assert!(!cluster.has_type(&name), "not yet visible to clients");
    assert_eq!(
        cluster.set_type_props(me, &name, one.clone()),
        Err(TypeError::NotActive)
    );
    assert_eq!(
        cluster.create_type(me, name.clone(), one.clone()),
        Ok(()),
        "an inactive type can be created again"
    );
    assert_eq!(cluster.activate_type(NodeId(1), &name), Ok(()));
    assert_eq!(
        cluster.activate_type(NodeId(1), &name),
        Ok(()),
        "activation is idempotent"
    );
    assert!(cluster.has_type(&name));
    assert_eq!(
        cluster.create_type(me, name.clone(), one.clone()),
        Err(TypeError::AlreadyActive)
    );
    assert_eq!(cluster.effective_props_of(&bucket(&name), &defaults()).n, 1);
    let two = Props {
        n_val: Some(2),
        ..Props::default()
    };
    assert_eq!(cluster.set_type_props(me, &name, two), Ok(()));
    assert_eq!(cluster.effective_props_of(&bucket(&name), &defaults()).n, 2);
    for default in [
        cluster.create_type(me, b"default".to_vec(), one.clone()),
        cluster.activate_type(NodeId(1), b"default"),
        cluster.set_type_props(me, b"default", one),
    ] {
        assert_eq!(default, Err(TypeError::Default));
    }
}

#[test]
fn a_created_type_keeps_siblings_whatever_the_settings_of_the_node() {
    let node = EffectiveProps {
        policy: Policy::OneValue,
        ..defaults()
    };
    let of = |cluster: &Cluster, name: &[u8]| cluster.effective_props_of(&bucket(name), &node).policy;
    let plain = cluster_with_type(Props::default());
    assert_eq!(of(&plain, b"t"), Policy::KeepSiblings);
    assert_eq!(of(&plain, b"default"), Policy::OneValue);
    assert_eq!(
        of(&plain, b"not heard of yet"),
        Policy::KeepSiblings,
        "an unknown type may be one that keeps siblings"
    );
    let one = cluster_with_type(Props {
        allow_mult: Some(false),
        ..Props::default()
    });
    assert_eq!(of(&one, b"t"), Policy::OneValue);
    let once = cluster_with_type(Props {
        write_once: Some(true),
        ..Props::default()
    });
    assert_eq!(
        of(&once, b"t"),
        Policy::OneValue,
        "a write-once bucket may keep any one value"
    );
}

#[test]
fn a_data_type_cannot_change_and_keeps_siblings() {
    let me = NodeId(1);
    let mut maps = cluster_with_type(Props {
        datatype: Some(Datatype::Map),
        ..Props::default()
    });
    let change = |props| maps.clone().set_type_props(me, b"t", props);
    let set = Props {
        datatype: Some(Datatype::Set),
        ..Props::default()
    };
    assert_eq!(
        change(set.clone()),
        Err(PropsError::Datatype(Datatype::Set).into())
    );
    assert_eq!(
        unfit_property(&change(Props {
            allow_mult: Some(false),
            ..Props::default()
        })),
        Some("allow_mult")
    );
    assert_eq!(
        unfit_property(&change(Props {
            last_write_wins: Some(true),
            ..Props::default()
        })),
        Some("last_write_wins")
    );
    assert_eq!(
        unfit_property(&change(Props {
            write_once: Some(true),
            ..Props::default()
        })),
        Some("write_once")
    );
    let own = Props {
        allow_mult: Some(false),
        ..Props::default()
    };
    assert!(matches!(
        maps.set_props(me, bucket(b"t"), own),
        Err(PropsError::Unfit {
            name: "allow_mult",
            ..
        })
    ));
    assert_eq!(
        maps.set_props(me, bucket(b"default"), set.clone()),
        Ok(()),
        "the property has no effect in the default type"
    );
    assert_eq!(
        maps.effective_props_of(&bucket(b"default"), &defaults()).datatype,
        None
    );
    assert_eq!(
        unfit_property(&cluster_with_type(Props::default()).set_type_props(me, b"t", set)),
        Some("datatype")
    );
    let both = Props {
        datatype: Some(Datatype::Set),
        allow_mult: Some(false),
        ..Props::default()
    };
    assert_eq!(
        unfit_property(&cluster().create_type(me, b"t".to_vec(), both)),
        Some("allow_mult")
    );
}

#[test]
fn hll_precision_can_be_reduced_but_not_increased() {
    let hll = |hll_precision| Props {
        datatype: Some(Datatype::Hll),
        hll_precision,
        ..Props::default()
    };
    assert_eq!(
        cluster_with_type(hll(None))
            .effective_props_of(&bucket(b"t"), &defaults())
            .hll_precision,
        14
    );
    for wrong in [3, 17] {
        let refused = cluster().create_type(NodeId(1), b"t".to_vec(), hll(Some(wrong)));
        assert_eq!(refused, Err(PropsError::Precision(wrong).into()));
    }
    let mut hlls = cluster_with_type(hll(Some(12)));
    let set = |bits| Props {
        hll_precision: Some(bits),
        ..Props::default()
    };
    assert_eq!(
        hlls.set_type_props(NodeId(1), b"t", set(13)),
        Err(PropsError::Precision(13).into())
    );
    assert_eq!(hlls.set_type_props(NodeId(1), b"t", set(7)), Ok(()));
    assert_eq!(
        hlls.set_props(NodeId(1), bucket(b"t"), set(8)),
        Err(PropsError::Precision(8))
    );
}

#[test]
fn uninterpreted_properties_are_limited() {
    let of = |bytes: usize| {
        let others: UnknownProps = [(b"n".to_vec(), vec![b'1'; bytes - 1])].into_iter().collect();
        Props {
            others,
            r: Some(Quorum::One),
            ..Props::default()
        }
    };
    let mut cluster = cluster();
    let me = NodeId(1);
    let name = |number: usize| Bucket {
        name: number.to_le_bytes().to_vec(),
        ..bucket(b"default")
    };
    let beyond = cluster.set_props(me, name(0), of(OTHERS_BYTES_MAX + 1));
    assert!(
        matches!(
            beyond,
            Err(PropsError::Others {
                limit: OTHERS_BYTES_MAX,
                ..
            })
        ),
        "{beyond:?}"
    );
    for number in 0..OTHERS_BYTES_OF_ALL_MAX / OTHERS_BYTES_MAX {
        assert_eq!(cluster.set_props(me, name(number), of(OTHERS_BYTES_MAX)), Ok(()));
    }
    let full = cluster.create_type(me, b"t".to_vec(), of(2));
    assert!(matches!(
        full,
        Err(TypeError::Props(PropsError::Others {
            limit: OTHERS_BYTES_OF_ALL_MAX,
            ..
        }))
    ));
    assert_eq!(cluster.set_props(me, name(0), of(2)), Ok(()));
    assert_eq!(cluster.create_type(me, b"t".to_vec(), of(2)), Ok(()));
}

#[test]
fn the_numbers_of_types_and_entries_are_limited() {
    let mut cluster = cluster();
    let name = |number: usize| number.to_le_bytes().to_vec();
    for number in 0..TYPES_MAX {
        assert_eq!(
            cluster.create_type(NodeId(1), name(number), Props::default()),
            Ok(())
        );
    }
    let full = Err(TypeError::TooMany { limit: TYPES_MAX });
    assert_eq!(
        cluster.create_type(NodeId(1), name(TYPES_MAX), Props::default()),
        full
    );
    let entry = |number| vec![(name(number), Some(MetadataValue(vec![1])))];
    let all = (0..METADATA_ENTRIES_MAX).flat_map(entry).collect();
    assert_eq!(cluster.set_metadata(NodeId(1), all), Ok(()));
    let full = Err(MetadataError::TooMany {
        limit: METADATA_ENTRIES_MAX,
    });
    assert_eq!(cluster.set_metadata(NodeId(1), entry(METADATA_ENTRIES_MAX)), full);
    assert_eq!(cluster.set_metadata(NodeId(1), vec![(name(0), None)]), Ok(()));
    assert_eq!(cluster.metadata_of(&name(0)), None);
    assert_eq!(cluster.metadata_of(&name(1)), Some(&[1][..]));
}
