//! Generators for cluster states.

use super::*;
use cartwheel_core::bucket::{NUMBER_PROPS, Numbers};

pub(super) fn share(g: &mut Gen) -> Share {
    Share {
        weight: any(g),
        zone: text(g),
    }
}

fn text(g: &mut Gen) -> String {
    any::<String>(g).chars().take(60).collect()
}

pub(super) fn contact(g: &mut Gen) -> Contact {
    Contact {
        name: text(g),
        address: text(g),
    }
}

fn register<T>(g: &mut Gen, value: fn(&mut Gen) -> T) -> Register<T> {
    Register {
        count: number(g),
        by: node(g),
        value: value(g),
    }
}

fn member(g: &mut Gen) -> (NodeId, Member) {
    let statuses = [
        MemberStatus::Joining,
        MemberStatus::Member,
        MemberStatus::Leaving,
        MemberStatus::Left,
        MemberStatus::Removed,
    ];
    let seen = RingVersion {
        epoch: RingEpoch(number(g)),
        fingerprint: any(g),
    };
    let received = list(g, |g| Partition(any(g))).into_iter().collect();
    let member = Member {
        status: *g.choose(&statuses).expect("the list is not empty"),
        contact: register(g, contact),
        share: register(g, share),
        progress: Progress { seen, received },
        boots: list(g, |g| (StoreId(number(g)), last_boot(g)))
            .into_iter()
            .collect(),
        lost: register(g, any),
    };
    (node(g), member)
}

fn last_boot(g: &mut Gen) -> LastBoot {
    LastBoot {
        number: number(g),
        nonces: list(g, any).into_iter().collect(),
    }
}

pub(super) fn change(g: &mut Gen) -> (NodeId, Change) {
    let change = match below(g, 5) {
        0 => Change::Join(share(g)),
        1 => Change::Reshare(share(g)),
        2 => Change::Leave,
        3 => {
            let departure = if any(g) { Departure::Alive } else { Departure::Dead };
            Change::Replace {
                with: node(g),
                departure,
            }
        }
        _ => Change::Remove,
    };
    (node(g), change)
}

pub(super) fn ring(g: &mut Gen) -> Ring {
    let partitions = 8_usize << below(g, 3);
    let homes = |g: &mut Gen| {
        let homes_each = if any(g) { 1 } else { 1 + below(g, 4) as usize };
        (0..partitions * homes_each).map(|_| node(g)).collect::<Vec<_>>()
    };
    let now = homes(g);
    let phase = if any(g) { Phase::Copying } else { Phase::Switching };
    let next = any::<bool>(g).then(|| (phase, homes(g)));
    Ring::from_homes(RingEpoch(number(g)), partitions as u32, now, next).expect("a ring")
}

pub(super) fn cluster(g: &mut Gen) -> Cluster {
    let n = any(g);
    Cluster {
        members: list(g, member).into_iter().collect(),
        ring: ring(g),
        staged: register(g, |g| list(g, change).into_iter().collect()),
        n,
        founding: option(g, any),
        fence: any(g),
        props: if n == 0 { BTreeMap::new() } else { props(g, n) },
        types: if n == 0 { BTreeMap::new() } else { types(g, n) },
        metadata: list(g, |g| (any(g), register(g, |g| option(g, opaque))))
            .into_iter()
            .collect(),
    }
}

fn types(g: &mut Gen, n: u8) -> BTreeMap<Vec<u8>, BucketType> {
    let one = |g: &mut Gen| {
        let props = Register {
            count: number(g),
            by: node(g),
            value: props_of_bucket(g, n),
        };
        (
            any(g),
            BucketType {
                is_active: any(g),
                props,
            },
        )
    };
    (0..below(g, 4)).map(|_| one(g)).collect()
}

pub(super) fn opaque(g: &mut Gen) -> MetadataValue {
    MetadataValue(any(g))
}

fn props(g: &mut Gen, n: u8) -> BTreeMap<Bucket, Register<Props>> {
    let one = |g: &mut Gen| {
        let bucket_type = if any(g) {
            Key::DEFAULT_TYPE.to_vec()
        } else {
            any(g)
        };
        let bucket = Bucket {
            bucket_type,
            name: any(g),
        };
        (
            bucket,
            Register {
                count: number(g),
                by: node(g),
                value: props_of_bucket(g, n),
            },
        )
    };
    (0..below(g, 4)).map(|_| one(g)).collect()
}

pub(super) fn props_of_bucket(g: &mut Gen, n: u8) -> Props {
    let n_val = 1 + any::<u8>(g) % n;
    let quorum = |g: &mut Gen| match below(g, 5) {
        0 => None,
        1 => Some(Quorum::One),
        2 => Some(Quorum::Majority),
        3 => Some(Quorum::All),
        _ => Some(Quorum::Count(1 + any::<u8>(g) % n_val)),
    };
    Props {
        n_val: if n_val == n && any(g) { None } else { Some(n_val) },
        r: quorum(g),
        w: quorum(g),
        pr: quorum(g),
        pw: quorum(g),
        dw: quorum(g),
        node_confirms: any::<bool>(g).then_some(n_val),
        notfound_ok: option(g, any),
        basic_quorum: option(g, any),
        allow_mult: option(g, any),
        last_write_wins: option(g, any),
        datatype: option(g, |g| *g.choose(&Datatype::ALL).expect("five")),
        hll_precision: option(g, any),
        write_once: option(g, any),
        others: (0..below(g, 4))
            .map(|index| (vec![index as u8], any(g)))
            .collect(),
        numbers: numbers(g),
    }
}

fn numbers(g: &mut Gen) -> Numbers {
    let mut numbers = Numbers::default();
    for spec in NUMBER_PROPS {
        numbers[spec.prop] = option(g, any);
    }
    numbers
}
