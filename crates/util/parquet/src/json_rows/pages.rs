//! Takes the repetition levels out of a column's pages.
//!
//! The library decodes only whole rows, and a row of a few bytes can have millions of elements. Without these levels,
//! it takes each entry for a row, so that a long list can be read in parts.

use std::collections::VecDeque;
use std::sync::mpsc::Sender;

use parquet::basic::Encoding;
use parquet::column::page::{Page, PageMetadata, PageReader};
use parquet::errors::{ParquetError, Result};

use super::counts;
use crate::guard::varint;

/// The repetition levels of one page, each with the number of consecutive entries that have it.
#[derive(Default)]
pub(super) struct Repetitions {
    runs: VecDeque<(i16, usize)>,
    pub entries: usize,
}

impl Repetitions {
    pub fn peek(&self) -> Option<i16> {
        Some(self.runs.front()?.0)
    }

    pub fn advance(&mut self) {
        if let Some((_, length)) = self.runs.front_mut() {
            *length -= 1;
            self.entries -= 1;
            self.runs.pop_front_if(|(_, length)| *length == 0);
        }
    }

    fn push(&mut self, level: u8, length: usize) {
        self.entries += length;
        match self.runs.back_mut() {
            Some((last, total)) if *last == i16::from(level) => *total += length,
            _ if length > 0 => self.runs.push_back((level.into(), length)),
            _ => {}
        }
    }

    /// Decodes Parquet's hybrid of runs and packed bits, for levels that have `width` bits, at most 8.
    fn decode(mut bytes: &[u8], width: usize, count: usize) -> Option<Self> {
        let mut levels = Self::default();
        if width == 0 {
            levels.push(0, count);
        }
        while levels.entries < count {
            let (header, rest) = varint(bytes)?;
            let length = usize::try_from(header >> 1).ok()?;
            if header & 1 == 0 {
                let level;
                (level, bytes) = rest.split_first()?;
                levels.push(*level, length.min(count - levels.entries));
                continue;
            }

            let groups;
            (groups, bytes) = rest.split_at(length.saturating_mul(width).min(rest.len()));
            for group in groups.chunks(width) {
                let bits = group
                    .iter()
                    .rev()
                    .fold(0, |bits, byte| bits << 8 | u64::from(*byte));
                for index in 0..8.min(count - levels.entries) {
                    levels.push((bits >> (index * width) & ((1 << width) - 1)) as u8, 1);
                }
            }
        }
        Some(levels)
    }
}

pub(super) struct FlatPages {
    pub pages: Box<dyn PageReader>,
    pub level_max: i16,
    pub has_definitions: bool,
    /// Gets the levels of each page that the library takes.
    pub repetitions: Sender<Repetitions>,
}

impl FlatPages {
    fn take_repetitions(&self, page: &mut Page) -> Option<Repetitions> {
        let width = (i16::BITS - self.level_max.leading_zeros()) as usize;
        let count = page.num_values() as usize;
        match page {
            _ if width == 0 => Repetitions::decode(&[], 0, count),
            Page::DataPage {
                buf,
                rep_level_encoding: Encoding::RLE,
                ..
            } => {
                let (length, rest) = buf.split_first_chunk()?;
                let length = u32::from_le_bytes(*length) as usize;
                let levels = Repetitions::decode(rest.get(..length)?, width, count);
                *buf = buf.slice(size_of::<u32>() + length..);
                levels
            }
            Page::DataPageV2 {
                buf,
                rep_levels_byte_len,
                ..
            } => Repetitions::decode(buf.get(..*rep_levels_byte_len as usize)?, width, count),
            Page::DataPage { .. } | Page::DictionaryPage { .. } => None,
        }
    }
}

impl PageReader for FlatPages {
    fn get_next_page(&mut self) -> Result<Option<Page>> {
        // The library would take an empty page for the end of the column.
        let is_empty = |page: &Page| page.is_data_page() && page.num_values() == 0;
        let Some(mut page) = self
            .pages
            .find(|page| !page.as_ref().is_ok_and(is_empty))
            .transpose()?
        else {
            return Ok(None);
        };
        if page.is_data_page() {
            let why = "the repetition levels of a page are damaged, or not in the encoding RLE";
            let levels = self
                .take_repetitions(&mut page)
                .ok_or_else(|| ParquetError::General(why.into()))?;
            _ = self.repetitions.send(levels);
        }
        if !counts::are_plausible(&page, self.has_definitions) {
            return Err(ParquetError::General(
                "a page is damaged, or has too many values".into(),
            ));
        }
        Ok(Some(page))
    }

    fn peek_next_page(&mut self) -> Result<Option<PageMetadata>> {
        self.pages.peek_next_page()
    }

    fn skip_next_page(&mut self) -> Result<()> {
        self.pages.skip_next_page()
    }
}

impl Iterator for FlatPages {
    type Item = Result<Page>;

    fn next(&mut self) -> Option<Self::Item> {
        self.get_next_page().transpose()
    }
}
