//! The request log of a set or map. Requests that did the same share one effect, and effects that changed the
//! same counters share one list of them.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;

use cartwheel_core::datatype::{
    CounterPaths, DEPTH_MAX, Field, FieldKind, LoggedRequest, RequestEffect, RequestLog,
};
use cartwheel_core::version::Dot;

use super::ClockPositions;
use crate::convert::{Result, decode_list, out_of_range, present};
use crate::error::check_limit;
use crate::limits::LOGGED_REQUESTS_MAX;
use crate::proto;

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

impl ClockPositions<'_> {
    pub(super) fn encode_log(&self, log: &RequestLog) -> Option<proto::RequestLog> {
        if log.is_empty() {
            return None;
        }

        let mut encoded = proto::RequestLog::default();
        let mut effects = Table::new();
        let mut counters = Table::new();
        let mut second = 0;
        for entry in log.entries() {
            let effect = self.encode_effect(&entry.effect, counters.index_of(&entry.effect.counters));
            encoded.requests.push(entry.request);
            encoded.dots.extend(self.encode_recent_dots(&[entry.dot]));
            encoded
                .seconds
                .push(entry.second.wrapping_sub(second).cast_signed());
            encoded.effect_indexes.push(effects.index_of(effect));
            second = entry.second;
        }

        encoded.effects = Some(effects.items.into_iter().collect());
        encoded.counters = Some(counters.items.iter().map(|paths| encode_paths(paths)).collect());
        Some(encoded)
    }

    pub(super) fn decode_log(&self, log: Option<proto::RequestLog>) -> Result<RequestLog> {
        let Some(log) = log else {
            return Ok(RequestLog::default());
        };
        let rows = log.requests.len();
        check_limit("logged requests", rows, LOGGED_REQUESTS_MAX)?;
        if [log.dots.len() / 2, log.seconds.len(), log.effect_indexes.len()] != [rows; 3] {
            return Err(out_of_range("rows of a request log", rows));
        }

        let counters = present("request_log.counters", log.counters)?;
        let counters: Vec<_> = decode_list("lists of counters", counters, decode_paths)?;
        let effects = present("request_log.effects", log.effects)?;
        let effects: Vec<_> = decode_list("effects of requests", effects, |effect| {
            self.decode_effect(effect, &counters)
        })?;

        let mut entries = Vec::with_capacity(rows);
        let mut second = 0_u64;
        for (row, dot) in self.decode_recent_dots(&log.dots)?.into_iter().enumerate() {
            second = second.wrapping_add_signed(log.seconds[row]);
            entries.push(Arc::new(LoggedRequest {
                dot,
                request: log.requests[row],
                second,
                effect: item_at("index of an effect", &effects, log.effect_indexes[row])?,
            }));
        }
        Ok(RequestLog::new(entries))
    }

    fn encode_effect(&self, effect: &RequestEffect, counters: u32) -> proto::RequestEffect {
        let removed = (0..).zip(&effect.amounts).filter(|(_, amount)| amount.is_none());
        proto::RequestEffect {
            attempt: effect.attempt,
            seen: self.encode_recent_dots(effect.seen.entries()).collect(),
            replaced: self.encode_recent_dots(&effect.replaced).collect(),
            replaced_earlier: self
                .encode_recent_dots(effect.replaced_earlier.entries())
                .collect(),
            overwrites: effect.overwrites.clone(),
            counters,
            amounts: effect.amounts.iter().map(|amount| amount.unwrap_or(0)).collect(),
            removed: removed.map(|(index, _)| index).collect(),
            count_gaps: effect.count_gaps.clone(),
            revision: effect.revision,
            is_withdrawn: effect.is_withdrawn,
        }
    }

    fn decode_effect(
        &self,
        effect: proto::RequestEffect,
        counters: &[Arc<CounterPaths>],
    ) -> Result<Arc<RequestEffect>> {
        let counters = item_at("index of a list of counters", counters, effect.counters)?;
        if effect.amounts.len() != counters.paths().len() {
            return Err(out_of_range("amounts of a request", effect.amounts.len()));
        }
        check_limit("gaps of a request", effect.count_gaps.len(), effect.amounts.len())?;

        let mut amounts: Vec<_> = effect.amounts.into_iter().map(Some).collect();
        for index in effect.removed {
            let amount = amounts.get_mut(index as usize);
            *amount.ok_or_else(|| out_of_range("index of an amount", index))? = None;
        }

        Ok(Arc::new(RequestEffect {
            attempt: effect.attempt,
            seen: self.decode_recent_dots(&effect.seen)?.into_iter().collect(),
            replaced: self.decode_recent_dots(&effect.replaced)?,
            replaced_earlier: self
                .decode_recent_dots(&effect.replaced_earlier)?
                .into_iter()
                .collect(),
            overwrites: effect.overwrites,
            counters,
            amounts,
            count_gaps: effect.count_gaps,
            revision: effect.revision,
            is_withdrawn: effect.is_withdrawn,
        }))
    }

    /// Encodes each counter as its distance from the clock, which is short even if counters are timestamps.
    fn encode_recent_dots(&self, dots: &[Dot]) -> impl Iterator<Item = u64> {
        dots.iter().flat_map(|dot| {
            let position = self.position(dot.actor);
            [
                position.into(),
                self.0.entries()[position as usize].counter - dot.counter,
            ]
        })
    }

    fn decode_recent_dots(&self, numbers: &[u64]) -> Result<Vec<Dot>> {
        let (pairs, rest) = numbers.as_chunks::<2>();
        if !rest.is_empty() {
            return Err(out_of_range("numbers of dots", numbers.len()));
        }

        let mut dots = Vec::with_capacity(pairs.len());
        for &[position, distance] in pairs {
            let last = self
                .0
                .entries()
                .get(position as usize)
                .map_or(0, |dot| dot.counter);
            dots.push(self.decode_dot(position, last.saturating_sub(distance))?);
        }
        Ok(dots)
    }
}

fn item_at<T: Clone>(name: &'static str, items: &[T], index: u32) -> Result<T> {
    items
        .get(index as usize)
        .cloned()
        .ok_or_else(|| out_of_range(name, index))
}

fn encode_paths(counters: &CounterPaths) -> proto::CounterPaths {
    let fields = || counters.paths().iter().flatten();
    proto::CounterPaths {
        names: fields().flat_map(|field| &field.name).copied().collect(),
        name_lengths: fields().map(|field| field.name.len() as u32).collect(),
        depths: counters.paths().iter().map(|path| path.len() as u32).collect(),
    }
}

fn decode_paths(encoded: proto::CounterPaths) -> Result<Arc<CounterPaths>> {
    let mut names = encoded.names;
    let mut lengths = encoded.name_lengths.into_iter().map(|length| length as usize);

    let mut paths: Vec<Vec<Field>> = Vec::new();
    for depth in encoded.depths {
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
    Ok(Arc::new(CounterPaths::new(paths)))
}
