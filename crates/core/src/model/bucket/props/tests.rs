use alloc::collections::BTreeMap;
use alloc::vec;

use quickcheck::{Arbitrary, Gen};

use super::*;
use crate::io::config::Config;
use crate::model::bucket::EffectiveProps;
use crate::model::ring::Ring;
use crate::model::version::Policy;

impl Arbitrary for Props {
    fn arbitrary(g: &mut Gen) -> Self {
        let quorums = [
            Quorum::Default,
            Quorum::One,
            Quorum::Majority,
            Quorum::All,
            Quorum::Count(u8::arbitrary(g) % 5),
        ];
        let quorum =
            |g: &mut Gen| bool::arbitrary(g).then(|| *g.choose(&quorums).expect("the list is not empty"));
        let small = |g: &mut Gen| bool::arbitrary(g).then(|| u8::arbitrary(g) % 5);
        Self {
            n_val: small(g),
            r: quorum(g),
            w: quorum(g),
            pr: quorum(g),
            pw: quorum(g),
            dw: quorum(g),
            node_confirms: small(g),
            notfound_ok: Option::arbitrary(g),
            basic_quorum: Option::arbitrary(g),
            allow_mult: Option::arbitrary(g),
            last_write_wins: Option::arbitrary(g),
            datatype: bool::arbitrary(g).then(|| *g.choose(&Datatype::ALL).expect("the list is not empty")),
            hll_precision: small(g),
            write_once: Option::arbitrary(g),
            others: Vec::<(u8, u8)>::arbitrary(g)
                .into_iter()
                .map(|(a, b)| (vec![a % 4], vec![b]))
                .collect(),
            numbers: Numbers::default(),
        }
    }
}

fn cluster() -> Cluster {
    let founders: Vec<NodeId> = (1..=3).map(NodeId).collect();
    Cluster::founded(
        &founders,
        Ring::new(&founders, 8, 3).unwrap(),
        3,
        &BTreeMap::new(),
    )
}

fn bucket(name: u8) -> Bucket {
    Bucket {
        bucket_type: b"default".to_vec(),
        name: vec![name % 3],
    }
}

/// Sets and resets properties on two nodes that cannot reach each other.
fn two_sides(steps: &[(bool, u8, Option<Props>)]) -> [Cluster; 2] {
    let mut sides = [cluster(), cluster()];
    for (side, name, props) in steps {
        let by = NodeId(1 + u64::from(*side));
        let side = &mut sides[usize::from(*side)];
        match props {
            // Invalid properties are rejected and change nothing.
            Some(props) => drop(side.set_props(by, bucket(*name), props.clone())),
            None => side.reset_props(by, &bucket(*name)),
        }
    }
    sides
}

fn merged(a: &Cluster, b: &Cluster) -> Cluster {
    let mut merged = a.clone();
    merged.merge(b);
    merged
}

cartwheel_laws::laws! {
    fn merging_keeps_the_complete_properties_of_one_side(steps: Vec<(bool, u8, Option<Props>)>) -> bool {
        let [a, b] = two_sides(&steps);
        let both = merged(&a, &b);
        both == merged(&b, &a)
            && both.digest() == merged(&b, &a).digest()
            && merged(&both, &a) == both
            && both
                .props
                .iter()
                .all(|(bucket, left)| [&a, &b].into_iter().any(|side| side.props.get(bucket) == Some(left)))
    }

    fn a_later_change_wins_on_all_nodes(steps: Vec<(bool, u8, Option<Props>)>, props: Props) -> bool {
        let [a, b] = two_sides(&steps);
        let mut both = merged(&a, &b);
        let accepted = both.set_props(NodeId(1), bucket(0), props).is_ok();
        let expected = both.props_of(&bucket(0));
        !accepted || merged(&b, &both).props_of(&bucket(0)) == expected
    }

    fn requests_can_meet_all_accepted_properties(props: Props, request: Option<u8>) -> bool {
        use crate::io::boundary::{ReadOptions, WriteOptions};
        use crate::io::quorum::Needs;
        let mut cluster = cluster();
        let Ok(()) = cluster.set_props(NodeId(1), bucket(0), props) else { return true };
        let defaults = Config::new(NodeId(1), cluster.ring.clone()).effective_props();
        let effective_props = defaults.with(&cluster.props_of(&bucket(0)));
        let n = request.map(|n| 1 + n % effective_props.n);
        let fits = |needs: Needs| needs.total >= 1 && needs.total <= needs.n && needs.homes <= needs.n;
        Needs::of_read(&ReadOptions { n, ..ReadOptions::default() }, &effective_props).is_ok_and(fits)
            && Needs::of_write(&WriteOptions { n, ..WriteOptions::default() }, &effective_props)
                .is_ok_and(fits)
    }

    fn digests_differ_exactly_if_properties_differ(a: Props, b: Props) -> bool {
        let with = |props: Props| {
            let mut cluster = cluster();
            cluster.props.entry(bucket(0)).or_default().set(NodeId(1), props);
            cluster.digest()
        };
        (with(a.clone()) == with(b.clone())) == (a == b)
    }
}

#[test]
fn impossible_quorums_are_refused() {
    let check = |props: Props| props.check(3);
    let error = |name, asked, least, n| {
        Err(PropsError::Quorum {
            name,
            asked,
            least,
            n,
        })
    };
    assert_eq!(
        check(Props {
            n_val: Some(0),
            ..Props::default()
        }),
        Err(PropsError::Replicas { asked: 0, n: 3 })
    );
    assert_eq!(
        check(Props {
            n_val: Some(4),
            ..Props::default()
        }),
        Err(PropsError::Replicas { asked: 4, n: 3 })
    );
    let r = |count, n_val| Props {
        r: Some(Quorum::Count(count)),
        n_val,
        ..Props::default()
    };
    assert_eq!(check(r(3, None)), Ok(()));
    assert_eq!(check(r(3, Some(2))), error("r", 3, 1, 2));
    assert_eq!(check(r(0, None)), error("r", 0, 1, 3));
    assert_eq!(
        check(Props {
            pr: Some(Quorum::Count(0)),
            ..Props::default()
        }),
        Ok(())
    );
    assert_eq!(
        check(Props {
            node_confirms: Some(4),
            ..Props::default()
        }),
        error("node_confirms", 4, 0, 3)
    );
}

#[test]
fn the_number_of_buckets_with_properties_is_limited() {
    let mut cluster = cluster();
    let props = Props {
        n_val: Some(2),
        ..Props::default()
    };
    let name = |number: usize| Bucket {
        bucket_type: b"default".to_vec(),
        name: number.to_le_bytes().to_vec(),
    };
    for number in 0..PROPS_BUCKETS_MAX {
        assert_eq!(cluster.set_props(NodeId(1), name(number), props.clone()), Ok(()));
    }
    let full = Err(PropsError::TooMany {
        limit: PROPS_BUCKETS_MAX,
    });
    assert_eq!(
        cluster.set_props(NodeId(1), name(PROPS_BUCKETS_MAX), props.clone()),
        full
    );
    assert_eq!(
        cluster.set_props(
            NodeId(1),
            name(0),
            Props {
                n_val: Some(1),
                ..props.clone()
            }
        ),
        Ok(())
    );
    let long = Bucket {
        bucket_type: vec![b't'; 12],
        name: vec![b'b'; 501],
    };
    assert_eq!(
        cluster.set_props(NodeId(1), long, props),
        Err(PropsError::Name {
            bytes: 513,
            limit: 512
        })
    );
}

#[test]
fn a_reset_frees_the_slot_of_a_bucket_but_its_name_is_remembered() {
    let mut cluster = cluster();
    let name = |number: usize| Bucket {
        bucket_type: b"default".to_vec(),
        name: number.to_le_bytes().to_vec(),
    };
    let set = |cluster: &mut Cluster, number| {
        cluster.set_props(
            NodeId(1),
            name(number),
            Props {
                n_val: Some(2),
                ..Props::default()
            },
        )
    };
    for number in 0..PROPS_NAMES_MAX {
        if let Some(oldest) = number.checked_sub(PROPS_BUCKETS_MAX) {
            cluster.reset_props(NodeId(1), &name(oldest));
        }
        assert_eq!(set(&mut cluster, number), Ok(()));
    }
    assert_eq!(
        set(&mut cluster, 0),
        Err(PropsError::TooMany {
            limit: PROPS_BUCKETS_MAX
        })
    );
    cluster.reset_props(NodeId(1), &name(PROPS_BUCKETS_MAX));
    assert_eq!(
        set(&mut cluster, PROPS_NAMES_MAX),
        Err(PropsError::TooMany {
            limit: PROPS_NAMES_MAX
        })
    );
    assert_eq!(set(&mut cluster, 0), Ok(()));
}

#[test]
fn last_write_wins_overrides_allow_mult_and_a_bucket_overrides_the_node() {
    let with = |policy, allow_mult, last_write_wins| {
        let defaults = Config::new(NodeId(1), cluster().ring).effective_props();
        EffectiveProps { policy, ..defaults }
            .with(&Props {
                allow_mult,
                last_write_wins,
                ..Props::default()
            })
            .policy
    };
    let keep = Policy::KeepSiblings;
    assert_eq!(with(keep, None, None), Policy::KeepSiblings);
    assert_eq!(with(keep, Some(false), None), Policy::OneValue);
    assert_eq!(with(keep, Some(true), Some(true)), Policy::LastWriteWins);
    assert_eq!(
        with(Policy::LastWriteWins, None, Some(false)),
        Policy::KeepSiblings
    );
    assert_eq!(with(Policy::LastWriteWins, None, None), Policy::LastWriteWins);
}

#[test]
fn a_bucket_that_turns_off_last_write_wins_has_the_allow_mult_of_its_type() {
    for (allow_mult, policy) in [(false, Policy::OneValue), (true, Policy::KeepSiblings)] {
        let mut cluster = cluster();
        let of_type = Props {
            allow_mult: Some(allow_mult),
            last_write_wins: Some(true),
            ..Props::default()
        };
        cluster
            .create_type(NodeId(1), b"cache".to_vec(), of_type)
            .unwrap();
        cluster.activate_type(NodeId(1), b"cache").unwrap();
        let key = Key::typed(b"cache", b"pages", b"home");
        let own = Props {
            last_write_wins: Some(false),
            ..Props::default()
        };
        cluster.set_props(NodeId(1), Bucket::of(&key), own).unwrap();
        let defaults = Config::new(NodeId(1), cluster.ring.clone()).effective_props();
        assert_eq!(cluster.effective_props(&key, &defaults).policy, policy);
        assert_eq!(
            cluster.effective_props_of(&Bucket::of(&key), &defaults).policy,
            policy
        );
    }
}

#[test]
fn a_merge_remembers_that_two_first_settings_had_different_homes() {
    let with_homes = |n_val| Props {
        n_val,
        allow_mult: Some(true),
        ..Props::default()
    };
    let [a, b] = two_sides(&[
        (false, 0, Some(with_homes(Some(1)))),
        (true, 0, Some(with_homes(None))),
    ]);
    assert_eq!(b.home_counts_of_bucket(&bucket(0), 3), 3..=3);
    assert_eq!(
        a.home_counts_of_bucket(&bucket(0), 1),
        1..=3,
        "its keys may be older than the setting"
    );
    assert_eq!(merged(&a, &b).home_counts_of_bucket(&bucket(0), 3), 1..=3);

    let [mut a, mut b] = two_sides(&[]);
    a.create_type(NodeId(1), b"logs".to_vec(), with_homes(Some(3)))
        .unwrap();
    b.create_type(NodeId(2), b"logs".to_vec(), with_homes(Some(2)))
        .unwrap();
    let key = Key::typed(b"logs", b"web", b"monday");
    assert_eq!(b.home_counts_of_key(&key, 2), 2..=2);
    assert_eq!(merged(&a, &b).home_counts_of_key(&key, 2), 1..=3);
}

fn with_ttl(seconds: u32) -> Props {
    Props {
        numbers: Numbers::default().with(crate::bucket::NumberProp::Ttl, seconds),
        ..Props::default()
    }
}

#[test]
fn only_a_change_of_n_val_makes_gets_allow_for_former_homes() {
    let mut cluster = cluster();
    for seconds in 1..=3 {
        cluster
            .set_props(NodeId(1), bucket(0), with_ttl(seconds))
            .unwrap();
    }
    cluster.reset_props(NodeId(1), &bucket(0));
    assert_eq!(cluster.home_counts_of_bucket(&bucket(0), 3), 3..=3);

    // The change of `n_val` is undone before the other side hears of it, and then loses the merge.
    let mut other_side = cluster.clone();
    let one_home = Props {
        n_val: Some(1),
        ..Props::default()
    };
    other_side.set_props(NodeId(2), bucket(0), one_home).unwrap();
    other_side.reset_props(NodeId(2), &bucket(0));
    for seconds in 1..=3 {
        cluster
            .set_props(NodeId(1), bucket(0), with_ttl(seconds))
            .unwrap();
    }
    cluster.merge(&other_side);
    assert_eq!(cluster.home_counts_of_bucket(&bucket(0), 3), 1..=3);
}

#[test]
fn a_change_that_an_earlier_release_made_may_have_been_one_of_n_val() {
    let mut cluster = cluster();
    cluster.set_props(NodeId(1), bucket(0), with_ttl(1)).unwrap();
    cluster
        .props
        .get_mut(&bucket(0))
        .unwrap()
        .set(NodeId(2), with_ttl(2));
    cluster.set_props(NodeId(1), bucket(0), with_ttl(3)).unwrap();
    assert_eq!(cluster.home_counts_of_bucket(&bucket(0), 3), 1..=3);
}
