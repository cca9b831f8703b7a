//! Counters, and the totals that were removed from them.

use cartwheel_core::datatype::{
    Count, CountPrefix, Counter, DEPTH_MAX, Origin, RecentRequest, RemovedCounts, Totals,
};
use cartwheel_core::version::{Actor, VersionVector};

use super::Clock;
use crate::codec::{
    Fields, Fixed64, Form, Layout, List, OrDefault, Result, Writer, from_halves, out_of_range, to_halves,
};
use crate::error::check_limit;
use crate::limits::{ELEMENTS_MAX, RECENT_REQUESTS_MAX, VECTOR_ENTRIES_MAX};

const COUNTS: List = List(("counts", VECTOR_ENTRIES_MAX));
const REMOVED_FIELDS: List = List(("removed fields", ELEMENTS_MAX));

impl Clock<'_> {
    pub(super) fn put_counter(self, out: &mut Writer, tag: u32, Counter(counts): &Counter) {
        out.list(tag, counts, |out, (actor, count)| {
            self.put_count(out, *actor, count);
        });
    }

    fn put_count(self, out: &mut Writer, actor: Actor, count: &Count) {
        let Count {
            counter,
            increments,
            decrements,
            recent,
            origin,
        } = count;
        out.field(1, &self.position(actor));
        put_fields!(out, 2 counter, 3 increments as Total, 5 decrements as Total);

        out.packed(7, recent.iter().map(|recent| Fixed64(recent.request)));
        out.packed(8, recent.iter().map(|recent| recent.amount));
        if recent.iter().any(|recent| recent.counter > 0) {
            let mut previous = 0;
            let gap = |recent: &RecentRequest| {
                recent
                    .counter
                    .wrapping_sub(std::mem::replace(&mut previous, recent.counter))
            };
            out.packed(9, recent.iter().map(gap).map(u64::cast_signed));
        }
        origin.put_fields(out);
    }

    pub(super) fn read_counter(self, fields: &Fields, tag: u32) -> Result<Counter> {
        COUNTS
            .read_with(fields, tag, |count| self.read_count(count))
            .map(Counter)
    }

    fn read_count(self, fields: &Fields) -> Result<(Actor, Count)> {
        read_fields!(fields, 2 counter, 3 increments as Total, 5 decrements as Total);
        let actor = self.dot(fields.get::<u32>(1)?.into(), counter)?.actor;

        let requests: Vec<Fixed64> = fields.numbers(7)?;
        let amounts = fields.numbers(8)?;
        check_limit("recent requests", requests.len(), RECENT_REQUESTS_MAX)?;
        if requests.len() != amounts.len() {
            return Err(out_of_range("amounts of requests", amounts.len()));
        }
        let mut gaps = fields.numbers(9)?;
        gaps.resize(requests.len(), 0);

        let mut previous: u64 = 0;
        let rows = requests.into_iter().zip(amounts).zip(gaps);
        let recent = rows.map(|((Fixed64(request), amount), gap)| {
            previous = previous.wrapping_add_signed(gap);
            RecentRequest {
                request,
                amount,
                counter: previous,
            }
        });
        let origin = Origin::read_fields(fields)?;
        Ok((
            actor,
            Count {
                counter,
                increments,
                decrements,
                recent: recent.collect(),
                origin,
            },
        ))
    }

    fn put_totals(self, out: &mut Writer, Totals { counts, fields }: &Totals) {
        let numbers =
            |(&actor, prefix): (_, &CountPrefix)| [self.position(actor) as u64, prefix.counter, prefix.first];
        out.packed(2, counts.iter().flat_map(numbers));
        out.packed(
            3,
            counts.values().flat_map(|prefix| to_signed_halves(prefix.total)),
        );
        if !fields.is_empty() {
            out.list(4, fields, |out, (field, totals)| {
                out.field(1, field);
                self.put_totals(out, totals);
            });
        }
    }

    fn read_totals(self, fields: &Fields, depth: usize) -> Result<Totals> {
        check_limit("maps within maps", depth, DEPTH_MAX)?;
        let numbers = fields.numbers(2)?;
        let halves = fields.numbers(3)?;
        let (counts, rest) = numbers.as_chunks();
        if !rest.is_empty() || halves.len() != 2 * counts.len() {
            return Err(out_of_range("totals of removed counts", halves.len()));
        }

        let prefix = |(&[position, counter, first], &halves): (&[u64; 3], _)| {
            let total = from_signed_halves(halves);
            Ok((
                self.dot(position, counter)?.actor,
                CountPrefix {
                    counter,
                    first,
                    total,
                },
            ))
        };
        Ok(Totals {
            counts: counts
                .iter()
                .zip(halves.as_chunks().0)
                .map(prefix)
                .collect::<Result<_>>()?,
            fields: REMOVED_FIELDS.read_any(fields, 4, |inner| {
                Ok((inner.get(1)?, self.read_totals(inner, depth + 1)?))
            })?,
        })
    }
}

const DUPLICATES: Pairs = Pairs("duplicates");
const STEPS: Pairs = Pairs("steps");

message!(Origin { 10 first, 11 removed_up_to, 12 removed_total as Total, 14 duplicates as DUPLICATES, 15 steps as STEPS });

impl Layout for RemovedCounts {
    fn put_fields(&self, out: &mut Writer) {
        if let Some(totals) = self.totals() {
            let clock: VersionVector = totals.dots().into_iter().collect();
            out.field(1, &clock);
            out.nested(2, |out| Clock(&clock).put_totals(out, totals));
        }
        if let Some(deferred) = self.deferred() {
            out.field(3, deferred);
        }
    }

    fn read_fields(fields: &Fields) -> Result<Self> {
        read_fields!(fields, 1 clock, 3 deferred as OrDefault);
        let totals = match clock {
            Some(clock) => Clock(&clock)
                .read_totals(&fields.message(2, "the removed totals")?, 0)?
                .into(),
            None => Self::NONE,
        };
        Ok(totals.with_deferred(deferred))
    }
}

/// A sum of 128 bits in two varints, with the high half first.
struct Total;

impl Form<u128> for Total {
    fn put(&self, total: &u128, tag: u32, out: &mut Writer) {
        let [high, low] = to_halves(*total);
        out.field(tag, &high);
        out.field(tag + 1, &low);
    }

    fn read(&self, fields: &Fields, tag: u32) -> Result<u128> {
        Ok(from_halves([fields.get(tag)?, fields.get(tag + 1)?]))
    }
}

impl Form<i128> for Total {
    fn put(&self, total: &i128, tag: u32, out: &mut Writer) {
        let [high, low] = to_signed_halves(*total);
        out.field(tag, &high);
        out.field(tag + 1, &low);
    }

    fn read(&self, fields: &Fields, tag: u32) -> Result<i128> {
        Ok(from_signed_halves([fields.get(tag)?, fields.get(tag + 1)?]))
    }
}

/// Counters with their amounts, and their name for an error.
struct Pairs(&'static str);

impl Form<Vec<(u64, i64)>> for Pairs {
    fn put(&self, pairs: &Vec<(u64, i64)>, tag: u32, out: &mut Writer) {
        out.packed(
            tag,
            pairs
                .iter()
                .flat_map(|&(counter, amount)| [counter.cast_signed(), amount]),
        );
    }

    fn read(&self, fields: &Fields, tag: u32) -> Result<Vec<(u64, i64)>> {
        let numbers: Vec<i64> = fields.numbers(tag)?;
        let (pairs, _) = numbers.as_chunks();
        check_limit(self.0, pairs.len(), RECENT_REQUESTS_MAX)?;
        Ok(pairs
            .iter()
            .map(|&[counter, amount]| (counter.cast_unsigned(), amount))
            .collect())
    }
}

/// Splits a number so that the high half is 0 if the low one can hold it.
fn to_signed_halves(number: i128) -> [i64; 2] {
    let low = number as i64;
    [(number.wrapping_sub(low.into()) >> 64) as i64, low]
}

fn from_signed_halves([high, low]: [i64; 2]) -> i128 {
    (i128::from(high) << 64).wrapping_add(low.into())
}
