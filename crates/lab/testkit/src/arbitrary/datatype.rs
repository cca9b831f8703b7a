//! Generators for random data types. Each value's clock covers all its dots.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use cartwheel_core::datatype::{
    Count, CountPrefix, Counter, CounterPaths, DataType, DeferredRemovals, DotSet, Entry, Field, FieldKind,
    FieldOp, FieldValue, Flag, FlagOp, GSet, Hll, LoggedRequest, Map, MapOp, Mutation, Op, Origin, RecentAdd,
    RecentAdds, RecentRequest, Refusal, Register, Removal, RemovalTarget, RemovedCounts, RequestEffect,
    RequestLog, Set, SetOp, State, Totals,
};
use cartwheel_core::version::{Dot, VersionVector};
use quickcheck::Gen;

use super::{any, below, context, number, option, vector};

pub fn data_type(g: &mut Gen) -> DataType {
    let clock = vector(g);
    let state = match below(g, 5) {
        0 => State::Counter(counter(g, &clock)),
        1 => State::Set(set(g, &clock)),
        2 => State::Map(map(g, &clock, 3)),
        3 => State::Hll(hll(g).with_recent_adds(any::<bool>(g).then(|| recent_adds(g, &clock)))),
        _ => State::GSet(GSet::new(set(g, &clock))),
    };
    let log = request_log(g, &clock);
    DataType::from_parts(clock, state, deferred(g))
        .with_request_log(log)
        .with_removed_counts(removed_counts(g))
}

pub fn removed_counts(g: &mut Gen) -> RemovedCounts {
    let depth = below(g, 3) as usize;
    if depth == 0 {
        RemovedCounts::NONE
    } else {
        RemovedCounts::from(totals(g, depth)).with_deferred(deferred(g))
    }
}

fn totals(g: &mut Gen, depth: usize) -> Totals {
    let mut totals = Totals::default();
    for dot in vector(g).entries().iter().take(2) {
        let prefix = CountPrefix {
            counter: dot.counter,
            first: any(g),
            total: any(g),
        };
        totals.counts.insert(dot.actor, prefix);
    }
    if depth > 1 {
        totals.fields.insert(field(g), self::totals(g, depth - 1));
    }
    totals
}

fn request_log(g: &mut Gen, clock: &VersionVector) -> RequestLog {
    let mut entries = Vec::new();
    for &dot in clock.entries().iter().take(3) {
        let mut paths = many(g, |g| {
            [FieldKind::Map, FieldKind::Counter]
                .map(|kind| Field { name: bytes(g), kind })
                .to_vec()
        });
        paths.sort();
        paths.dedup();
        let effect = RequestEffect {
            attempt: any(g),
            seen: clock.clone(),
            replaced: vec![Dot { counter: 1, ..dot }],
            replaced_earlier: any::<bool>(g).then_some(dot).into_iter().collect(),
            overwrites: vec![dot.counter as u32],
            count_gaps: paths.iter().map(|_| any(g)).collect(),
            amounts: paths.iter().map(|_| any(g)).collect(),
            counters: CounterPaths::new(paths).into(),
            revision: any(g),
            is_withdrawn: any(g),
        };
        let entry = LoggedRequest {
            dot,
            request: any(g),
            second: any(g),
            effect: effect.into(),
        };
        entries.push(entry.into());
    }
    RequestLog::new(entries)
}

fn many<T>(g: &mut Gen, mut make: impl FnMut(&mut Gen) -> T) -> Vec<T> {
    (0..below(g, 5)).map(|_| make(g)).collect()
}

fn bytes(g: &mut Gen) -> Bytes {
    Bytes::from(any::<Vec<u8>>(g))
}

fn dots(g: &mut Gen, clock: &VersionVector) -> DotSet {
    many(g, |g| dot_in_clock(g, clock))
        .into_iter()
        .flatten()
        .collect()
}

fn dot_in_clock(g: &mut Gen, clock: &VersionVector) -> Option<Dot> {
    let last = *g.choose(clock.entries())?;
    Some(Dot {
        counter: last.counter.min(number(g).max(1)),
        ..last
    })
}

fn counter(g: &mut Gen, clock: &VersionVector) -> Counter {
    let recent = |g: &mut Gen| RecentRequest {
        request: any(g),
        amount: any(g),
        counter: any(g),
    };
    let count = |g: &mut Gen, dot: Dot| {
        let made = Count {
            counter: dot.counter,
            increments: any(g),
            decrements: any(g),
            recent: many(g, recent),
            origin: Origin {
                first: any(g),
                removed_up_to: any(g),
                removed_total: any(g),
                duplicates: many(g, any),
                steps: many(g, any),
            },
        };
        (dot.actor, made)
    };
    Counter(dots(g, clock).dots().iter().map(|&dot| count(g, dot)).collect())
}

fn set(g: &mut Gen, clock: &VersionVector) -> Set {
    Set(many(g, |g| (bytes(g), dots(g, clock))).into_iter().collect())
}

fn map(g: &mut Gen, clock: &VersionVector, depth: usize) -> Map {
    let entry = |g: &mut Gen| {
        let value = match below(g, if depth > 1 { 5 } else { 4 }) {
            0 => FieldValue::Counter(counter(g, clock)),
            1 => {
                let values: BTreeMap<Dot, Bytes> =
                    dots(g, clock).dots().iter().map(|&dot| (dot, bytes(g))).collect();
                FieldValue::Register(Register(values))
            }
            2 => FieldValue::Flag(Flag(dots(g, clock))),
            3 => FieldValue::Set(set(g, clock)),
            _ => FieldValue::Map(map(g, clock, depth - 1)),
        };
        (
            Field {
                name: bytes(g),
                kind: value.kind(),
            },
            Entry {
                presence: dots(g, clock),
                value,
            },
        )
    };
    Map(many(g, entry).into_iter().collect())
}

fn hll(g: &mut Gen) -> Hll {
    let mut registers = vec![0; 1 << (4 + below(g, 13))];
    let len = registers.len() as u64;
    for rank in many(g, |g| below(g, 40)) {
        let index = below(g, len);
        registers[usize::try_from(index).expect("the index fits")] = u8::try_from(rank).expect("below 40");
    }
    if any(g) {
        registers.fill(3);
    }
    Hll::from_registers(registers).expect("the registers are valid")
}

fn recent_adds(g: &mut Gen, clock: &VersionVector) -> RecentAdds {
    let mut earlier_clock = || dots(g, clock).dots().iter().copied().collect();
    let mut recent = RecentAdds {
        forgotten: earlier_clock(),
        required: earlier_clock(),
        marked: earlier_clock(),
        waiting_since: any(g),
        by_actor: BTreeMap::new(),
    };
    for dot in dots(g, clock).dots() {
        recent.by_actor.entry(dot.actor).or_default().push(RecentAdd {
            counter: dot.counter,
            register: any(g),
            rank: 1 + any::<u8>(g) % RecentAdd::RANK_MAX,
        });
    }
    recent
}

fn deferred(g: &mut Gen) -> DeferredRemovals {
    let removals = |g: &mut Gen| many(g, removal).into_iter().collect::<BTreeSet<_>>();
    DeferredRemovals(
        many(g, |g| (vector(g).entries().to_vec(), removals(g)))
            .into_iter()
            .collect(),
    )
}

fn removal(g: &mut Gen) -> Removal {
    let removed = match below(g, 3) {
        0 => RemovalTarget::Field,
        1 => RemovalTarget::Flag,
        _ => RemovalTarget::Element(bytes(g)),
    };
    Removal {
        path: many(g, field).into_iter().take(16).collect(),
        removed,
    }
}

fn field(g: &mut Gen) -> Field {
    let kinds = [
        FieldKind::Counter,
        FieldKind::Register,
        FieldKind::Map,
        FieldKind::Flag,
        FieldKind::Set,
    ];
    Field {
        name: bytes(g),
        kind: *g.choose(&kinds).expect("the list is not empty"),
    }
}

pub fn mutation(g: &mut Gen) -> Mutation {
    let op = match below(g, 5) {
        0 => Op::Counter(any(g)),
        1 => Op::Set(set_op(g)),
        2 => Op::Map(map_op(g, 3)),
        3 => Op::Hll {
            precision: any(g),
            adds: many(g, bytes),
        },
        _ => Op::GSet(many(g, bytes)),
    };
    Mutation {
        op,
        context: option(g, context),
    }
}

fn set_op(g: &mut Gen) -> SetOp {
    SetOp {
        adds: many(g, bytes),
        removes: many(g, bytes),
    }
}

fn map_op(g: &mut Gen, depth: usize) -> MapOp {
    let update = |g: &mut Gen| {
        let op = match below(g, if depth > 1 { 5 } else { 4 }) {
            0 => FieldOp::Counter(any(g)),
            1 => FieldOp::Register(bytes(g)),
            2 => FieldOp::Flag(if any(g) { FlagOp::Enable } else { FlagOp::Disable }),
            3 => FieldOp::Set(set_op(g)),
            _ => FieldOp::Map(map_op(g, depth - 1)),
        };
        (bytes(g), op)
    };
    MapOp {
        removes: many(g, field),
        updates: many(g, update),
    }
}

fn bound(g: &mut Gen) -> usize {
    any::<u16>(g).into()
}

pub fn refusal(g: &mut Gen) -> Refusal {
    match below(g, 7) {
        5 => Refusal::Changed,
        6 => Refusal::Unseen,
        4 => Refusal::TooLarge {
            bytes: any(g),
            max: any(g),
        },
        0 => Refusal::NoElement(bytes(g)),
        1 => Refusal::NoField(field(g)),
        2 => Refusal::TooDeep { max: bound(g) },
        _ => Refusal::TooManyDeferred { max: bound(g) },
    }
}
