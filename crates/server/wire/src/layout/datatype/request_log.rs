//! The request log of a set or map. Requests that did the same share one effect, and effects that changed the
//! same counters share one list of them.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;

use bytes::Bytes;
use cartwheel_core::datatype::{
    CounterPaths, DEPTH_MAX, Field, FieldKind, LoggedRequest, RequestEffect, RequestLog,
};
use cartwheel_core::version::Dot;

use super::{Clock, read_pairs};
use crate::codec::{Fields, Fixed32, Fixed64, Layout, List, NUMBERS, Result, Writer, out_of_range};
use crate::error::check_limit;
use crate::limits::LOGGED_REQUESTS_MAX;

const EFFECTS: List = List(("effects of requests", LOGGED_REQUESTS_MAX));
const COUNTERS: List = List(("lists of counters", LOGGED_REQUESTS_MAX));

/// Distinct items, in the order of their first use.
struct Table<T> {
    items: Vec<T>,
    indexes: HashMap<T, u32>,
    last_used: u32,
}

impl<T: Clone + Eq + Hash> Table<T> {
    fn new() -> Self {
        Self {
            items: Vec::new(),
            indexes: HashMap::new(),
            last_used: 0,
        }
    }

    fn index_of(&mut self, item: T) -> u32 {
        // Most items equal the previous one, and comparing is cheaper than hashing.
        if self.items.get(self.last_used as usize) != Some(&item) {
            let next = self.items.len() as u32;
            self.last_used = *self.indexes.entry(item.clone()).or_insert(next);
            if self.last_used == next {
                self.items.push(item);
            }
        }
        self.last_used
    }
}

impl Clock<'_> {
    pub(super) fn put_log(self, out: &mut Writer, log: &RequestLog) {
        out.packed(1, log.entries().map(|entry| Fixed64(entry.request)));
        self.put_recent_dots(out, 2, log.entries().map(|entry| &entry.dot));
        let mut second = 0;
        let gaps = log.entries().map(|entry| {
            entry
                .second
                .wrapping_sub(std::mem::replace(&mut second, entry.second))
        });
        out.packed(3, gaps.map(u64::cast_signed));

        let mut effects = Table::new();
        out.packed(4, log.entries().map(|entry| effects.index_of(&entry.effect)));
        let mut counters = Table::new();
        out.list(5, effects.items, |out, effect| {
            self.put_effect(out, effect, counters.index_of(&effect.counters));
        });
        out.list(6, counters.items, |out, paths| paths.put_fields(out));
    }

    pub(super) fn read_log(self, fields: &Fields) -> Result<RequestLog> {
        let requests: Vec<Fixed64> = fields.numbers(1)?;
        let rows = requests.len();
        check_limit("logged requests", rows, LOGGED_REQUESTS_MAX)?;
        let dots: Vec<_> = self.read_recent_dots(fields, 2)?;
        let gaps = fields.numbers(3)?;
        let effect_indexes = fields.numbers(4)?;
        if [dots.len(), gaps.len(), effect_indexes.len()] != [rows; 3] {
            return Err(out_of_range("rows of a request log", rows));
        }

        let counters: Vec<_> = COUNTERS.read_with(fields, 6, Layout::read_fields)?;
        let effects: Vec<_> = EFFECTS.read_with(fields, 5, |effect| self.read_effect(effect, &counters))?;

        let mut entries = Vec::with_capacity(rows);
        let mut second = 0_u64;
        for (row, dot) in dots.into_iter().enumerate() {
            second = second.wrapping_add_signed(gaps[row]);
            entries.push(Arc::new(LoggedRequest {
                dot,
                request: requests[row].0,
                second,
                effect: item_at("index of an effect", &effects, effect_indexes[row])?,
            }));
        }
        Ok(RequestLog::new(entries))
    }

    fn put_effect(self, out: &mut Writer, effect: &RequestEffect, counters: u32) {
        let RequestEffect {
            attempt,
            amounts,
            count_gaps,
            revision,
            is_withdrawn,
            ..
        } = effect;
        out.field(1, attempt);
        self.put_recent_dots(out, 2, effect.seen.entries());
        self.put_recent_dots(out, 3, &effect.replaced);
        out.field(5, &counters);
        out.packed(6, amounts.iter().map(|amount| amount.unwrap_or(0)));
        out.packed(7, (0..amounts.len()).filter(|index| amounts[*index].is_none()));
        put_fields!(out, 8 count_gaps as NUMBERS, 9 revision, 10 is_withdrawn);
        self.put_recent_dots(out, 11, effect.replaced_earlier.entries());
        out.packed(12, effect.overwrites.iter().copied().map(Fixed32));
    }

    fn read_effect(self, fields: &Fields, counters: &[Arc<CounterPaths>]) -> Result<Arc<RequestEffect>> {
        let counters = item_at("index of a list of counters", counters, fields.get(5)?)?;
        let mut amounts = Vec::from_iter(fields.numbers(6)?.into_iter().map(Some));
        if amounts.len() != counters.paths().len() {
            return Err(out_of_range("amounts of a request", amounts.len()));
        }
        for index in fields.numbers::<u32>(7)? {
            let amount = amounts.get_mut(index as usize);
            *amount.ok_or_else(|| out_of_range("index of an amount", index))? = None;
        }
        let count_gaps = fields.numbers(8)?;
        check_limit("gaps of a request", count_gaps.len(), amounts.len())?;

        Ok(Arc::new(RequestEffect {
            attempt: fields.get(1)?,
            seen: self.read_recent_dots(fields, 2)?,
            replaced: self.read_recent_dots(fields, 3)?,
            replaced_earlier: self.read_recent_dots(fields, 11)?,
            overwrites: fields
                .numbers(12)?
                .into_iter()
                .map(|Fixed32(hash)| hash)
                .collect(),
            counters,
            amounts,
            count_gaps,
            revision: fields.get(9)?,
            is_withdrawn: fields.get(10)?,
        }))
    }

    /// Encodes each counter as its distance from the clock, which is short even if counters are timestamps.
    fn put_recent_dots<'b>(self, out: &mut Writer, tag: u32, dots: impl IntoIterator<Item = &'b Dot>) {
        let numbers = |dot: &Dot| {
            let position = self.position(dot.actor);
            [position as u64, self.0.entries()[position].counter - dot.counter]
        };
        out.packed(tag, dots.into_iter().flat_map(numbers));
    }

    fn read_recent_dots<C: FromIterator<Dot>>(self, fields: &Fields, tag: u32) -> Result<C> {
        read_pairs(fields, tag, |position, distance| {
            self.dot(
                position,
                self.last_dot(position)?.counter.saturating_sub(distance),
            )
        })
    }
}

fn item_at<T: Clone>(name: &'static str, items: &[T], index: u32) -> Result<T> {
    items
        .get(index as usize)
        .cloned()
        .ok_or_else(|| out_of_range(name, index))
}

impl Layout for CounterPaths {
    fn put_fields(&self, out: &mut Writer) {
        let names = self.paths().iter().flatten().map(|field| &field.name);
        out.field(1, &Vec::from_iter(names.clone().flatten().copied()));
        out.packed(2, names.map(Bytes::len));
        out.packed(3, self.paths().iter().map(Vec::len));
    }

    fn read_fields(fields: &Fields) -> Result<Self> {
        let mut names: Bytes = fields.get(1)?;
        let mut lengths = fields
            .numbers::<u32>(2)?
            .into_iter()
            .map(|length| length as usize);
        let mut paths: Vec<Vec<Field>> = Vec::new();
        for depth in fields.numbers::<u32>(3)? {
            check_limit("maps within maps", depth as usize, DEPTH_MAX)?;
            let mut path = Vec::with_capacity(depth as usize);
            for level in 1..=depth {
                let Some(length) = lengths.next().filter(|length| *length <= names.len()) else {
                    return Err(out_of_range("names of counters", names.len()));
                };
                let kind = if level == depth {
                    FieldKind::Counter
                } else {
                    FieldKind::Map
                };
                path.push(Field {
                    name: names.split_to(length),
                    kind,
                });
            }

            if path.is_empty() || paths.last() >= Some(&path) {
                return Err(out_of_range("position of a counter", paths.len()));
            }
            paths.push(path);
        }
        Ok(Self::new(paths))
    }
}
