//! Merges the sorted entries of several nodes into one sorted list without duplicates.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use crate::model::listing::{ENTRIES_PER_PAGE_MAX, Entry, PAGE_BYTES_MAX};

/// The entries of one stream that have not been merged yet.
#[derive(Debug, Default)]
pub(super) struct Source {
    pub entries: VecDeque<Entry>,
    /// Whether the stream may return more entries.
    pub is_open: bool,
}

impl Source {
    /// Returns whether the next entry is unknown until the stream has read another page.
    pub fn needs_page(&self) -> bool {
        self.is_open && self.entries.is_empty()
    }

    pub fn is_done(&self) -> bool {
        !self.is_open && self.entries.is_empty()
    }
}

#[derive(Debug, Default)]
pub(super) struct PartBuilder {
    entries: Vec<Entry>,
    bytes: usize,
}

impl PartBuilder {
    /// Returns whether the part has reached the size of a page, or the `most` entries that the caller still
    /// wants.
    pub fn is_full(&self, most: usize) -> bool {
        self.entries.len() >= most.min(ENTRIES_PER_PAGE_MAX) || self.bytes >= PAGE_BYTES_MAX
    }

    pub fn len(&self) -> usize {
        self.entries.len()
    }

    /// Merges entries in order, until the part is full or a source needs its next page. `last` is the last
    /// entry of the listing so far. Entries up to `last` are duplicates, and are left out.
    pub fn take(&mut self, sources: &mut [&mut Source], last: &mut Option<Entry>, most: usize) {
        while !self.is_full(most) && !sources.iter().any(|source| source.needs_page()) {
            let non_empty = sources.iter_mut().filter(|source| !source.entries.is_empty());
            let least = non_empty.min_by(|a, b| a.entries.front().cmp(&b.entries.front()));
            let Some(entry) = least.and_then(|source| source.entries.pop_front()) else {
                return;
            };

            if last.as_ref().is_none_or(|last| *last < entry) {
                self.bytes += entry.bytes();
                *last = Some(entry.clone());
                self.entries.push(entry);
            }
        }
    }

    pub fn finish(&mut self) -> Vec<Entry> {
        self.bytes = 0;
        core::mem::take(&mut self.entries)
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;
    use alloc::vec;

    use super::*;

    fn entry(number: u16) -> Entry {
        Entry {
            term: vec![(number >> 8) as u8 % 4].into(),
            key: vec![number as u8 % 16].into(),
        }
    }

    cartwheel_laws::laws! {
        /// The result depends neither on the page boundaries nor on the order in which the pages arrive.
        fn the_merged_list_is_sorted_and_has_no_duplicates(
            answers: Vec<Vec<u16>>,
            sizes: Vec<u8>,
            most: u8,
        ) -> bool {
            let sets: Vec<BTreeSet<Entry>> =
                answers.iter().map(|answer| answer.iter().copied().map(entry).collect()).collect();
            let all: BTreeSet<Entry> = sets.iter().flatten().cloned().collect();
            let mut turns = sizes.iter().cycle();
            let mut size = || usize::from(turns.next().copied().unwrap_or(1) % 5);
            let mut sources = Vec::new();
            let mut coming = Vec::new();
            for set in sets {
                let mut rest: Vec<Entry> = set.into_iter().collect();
                let mut pages = VecDeque::new();
                while !rest.is_empty() {
                    // Some of the pages are empty.
                    let page = rest.drain(..size().min(rest.len())).collect();
                    pages.push_back(page);
                    if pages.len() > 1_000 {
                        pages.push_back(core::mem::take(&mut rest));
                    }
                }
                sources.push(Source { entries: VecDeque::new(), is_open: !pages.is_empty() });
                coming.push(pages);
            }
            let mut got = Vec::new();
            let mut last = None;
            let mut part = PartBuilder::default();
            let most = 1 + usize::from(most);
            loop {
                part.take(&mut sources.iter_mut().collect::<Vec<_>>(), &mut last, most);
                if part.is_full(most) {
                    got.extend(part.finish());
                    continue;
                }
                let Some(waiting) = sources.iter().position(Source::needs_page) else { break };
                sources[waiting].entries.extend(coming[waiting].pop_front().unwrap_or_default());
                sources[waiting].is_open = !coming[waiting].is_empty();
            }
            got.extend(part.finish());
            got == all.into_iter().collect::<Vec<_>>()
        }
    }

    #[test]
    fn the_size_of_a_part_is_limited() {
        let long = |n: u8| Entry {
            term: vec![n; 30_000].into(),
            key: vec![n].into(),
        };
        let mut source = Source {
            entries: (0..10).map(long).collect(),
            is_open: false,
        };
        let mut part = PartBuilder::default();
        part.take(&mut [&mut source], &mut None, 100);
        assert_eq!(part.finish().len(), 3);
    }
}
