//! Counters, and the totals that were removed from them.

use cartwheel_core::datatype::{
    Count, CountPrefix, Counter, DEPTH_MAX, Field, Origin, RecentRequest, RemovedCounts, Totals,
};
use cartwheel_core::version::{Actor, VersionVector};

use super::ClockPositions;
use crate::convert::{
    Result, decode_list, from_halves, optional, out_of_range, present, required, to_halves,
};
use crate::error::{DecodeError, check_limit};
use crate::limits::RECENT_REQUESTS_MAX;
use crate::proto;

impl ClockPositions<'_> {
    pub(super) fn encode_counter(&self, Counter(counts): &Counter) -> proto::CountList {
        counts
            .iter()
            .map(|(&actor, count)| self.encode_count(actor, count))
            .collect()
    }

    fn encode_count(&self, actor: Actor, count: &Count) -> proto::Count {
        let Count {
            counter,
            increments,
            decrements,
            ref recent,
            ref origin,
        } = *count;

        let mut request_counters = Vec::new();
        if recent.iter().any(|recent| recent.counter > 0) {
            let mut previous = 0;
            request_counters.extend(recent.iter().map(|recent| {
                let gap = recent.counter.wrapping_sub(previous);
                previous = recent.counter;
                gap.cast_signed()
            }));
        }

        let (increments_high, increments_low) = to_halves(increments);
        let (decrements_high, decrements_low) = to_halves(decrements);
        let [removed_total_high, removed_total_low] = to_signed_halves(origin.removed_total);
        proto::Count {
            actor: self.position(actor),
            counter,
            increments_high,
            increments_low,
            decrements_high,
            decrements_low,
            requests: recent.iter().map(|recent| recent.request).collect(),
            amounts: recent.iter().map(|recent| recent.amount).collect(),
            request_counters,
            first: origin.first,
            removed_up_to: origin.removed_up_to,
            removed_total_high,
            removed_total_low,
            duplicates: encode_pairs(&origin.duplicates),
            steps: encode_pairs(&origin.steps),
        }
    }

    pub(super) fn decode_counter(&self, counter: proto::CountList) -> Result<Counter> {
        decode_list("counts", counter.decoded, |count| self.decode_count(count)).map(Counter)
    }

    fn decode_count(&self, count: proto::Count) -> Result<(Actor, Count)> {
        let proto::Count {
            actor,
            counter,
            increments_high,
            increments_low,
            decrements_high,
            decrements_low,
            requests,
            amounts,
            mut request_counters,
            first,
            removed_up_to,
            removed_total_high,
            removed_total_low,
            duplicates,
            steps,
        } = count;

        let dot = self.decode_dot(actor.into(), counter)?;
        check_limit("recent requests", requests.len(), RECENT_REQUESTS_MAX)?;
        if requests.len() != amounts.len() {
            return Err(out_of_range("amounts of requests", amounts.len()));
        }

        request_counters.resize(requests.len(), 0);
        let mut previous: u64 = 0;
        let rows = requests.into_iter().zip(amounts).zip(request_counters);
        let recent = rows.map(|((request, amount), gap)| {
            previous = previous.wrapping_add_signed(gap);
            RecentRequest {
                request,
                amount,
                counter: previous,
            }
        });

        let count = Count {
            counter: dot.counter,
            increments: from_halves(increments_high, increments_low),
            decrements: from_halves(decrements_high, decrements_low),
            recent: recent.collect(),
            origin: Origin {
                first,
                removed_up_to,
                removed_total: from_signed_halves([removed_total_high, removed_total_low]),
                duplicates: decode_pairs("duplicates", &duplicates)?,
                steps: decode_pairs("steps", &steps)?,
            },
        };
        Ok((dot.actor, count))
    }

    fn encode_totals(
        &self,
        field: Option<&Field>,
        Totals { counts, fields }: &Totals,
    ) -> proto::RemovedTotals {
        let numbers =
            |(&actor, prefix): (_, &CountPrefix)| [self.position(actor).into(), prefix.counter, prefix.first];
        let inner = fields
            .iter()
            .map(|(field, totals)| self.encode_totals(Some(field), totals));
        proto::RemovedTotals {
            field: field.map(Into::into),
            counts: counts.iter().flat_map(numbers).collect(),
            totals: counts
                .values()
                .flat_map(|prefix| to_signed_halves(prefix.total))
                .collect(),
            fields: (!fields.is_empty()).then(|| inner.collect()),
        }
    }

    fn decode_totals(&self, encoded: proto::RemovedTotals, depth: usize) -> Result<Totals> {
        check_limit("maps within maps", depth, DEPTH_MAX)?;
        let (counts, rest) = encoded.counts.as_chunks();
        if !rest.is_empty() || encoded.totals.len() != 2 * counts.len() {
            return Err(out_of_range("totals of removed counts", encoded.totals.len()));
        }

        let mut totals = Totals::default();
        for (&[position, counter, first], &halves) in counts.iter().zip(encoded.totals.as_chunks().0) {
            let total = from_signed_halves(halves);
            let actor = self.decode_dot(position, counter)?.actor;
            totals.counts.insert(
                actor,
                CountPrefix {
                    counter,
                    first,
                    total,
                },
            );
        }
        totals.fields = decode_list(
            "removed fields",
            encoded.fields.unwrap_or_default(),
            |mut inner| {
                let field: Field = required("removed_totals.field", inner.field.take())?;
                Ok((field, self.decode_totals(inner, depth + 1)?))
            },
        )?;
        Ok(totals)
    }
}

pub fn encode_removed(removed: &RemovedCounts) -> Option<proto::RemovedCounts> {
    (*removed != RemovedCounts::NONE).then(|| removed.into())
}

impl From<&RemovedCounts> for proto::RemovedCounts {
    fn from(removed: &RemovedCounts) -> Self {
        let deferred = removed.deferred().map(Into::into);
        let Some(totals) = removed.totals() else {
            return Self {
                deferred,
                ..Self::default()
            };
        };
        let clock: VersionVector = totals.dots().into_iter().collect();
        Self {
            totals: Some(ClockPositions(&clock).encode_totals(None, totals)),
            clock: Some((&clock).into()),
            deferred,
        }
    }
}

impl TryFrom<proto::RemovedCounts> for RemovedCounts {
    type Error = DecodeError;
    fn try_from(
        proto::RemovedCounts {
            clock,
            totals,
            deferred,
        }: proto::RemovedCounts,
    ) -> Result<Self> {
        let deferred = optional(deferred)?.unwrap_or_default();
        let Some(clock) = clock else {
            return Ok(Self::NONE.with_deferred(deferred));
        };
        let clock = VersionVector::try_from(clock)?;
        let totals = present("removed_counts.totals", totals)?;
        Ok(Self::from(ClockPositions(&clock).decode_totals(totals, 0)?).with_deferred(deferred))
    }
}

fn encode_pairs(pairs: &[(u64, i64)]) -> Vec<i64> {
    pairs
        .iter()
        .flat_map(|&(counter, amount)| [counter.cast_signed(), amount])
        .collect()
}

fn decode_pairs(what: &'static str, numbers: &[i64]) -> Result<Vec<(u64, i64)>> {
    let (pairs, _) = numbers.as_chunks();
    check_limit(what, pairs.len(), RECENT_REQUESTS_MAX)?;
    Ok(pairs
        .iter()
        .map(|&[counter, amount]| (counter.cast_unsigned(), amount))
        .collect())
}

/// Splits a number so that the high half is 0 if the low one can hold it.
fn to_signed_halves(number: i128) -> [i64; 2] {
    let low = number as i64;
    [(number.wrapping_sub(low.into()) >> 64) as i64, low]
}

fn from_signed_halves([high, low]: [i64; 2]) -> i128 {
    (i128::from(high) << 64).wrapping_add(low.into())
}
