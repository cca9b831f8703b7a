use alloc::vec::Vec;
use core::ops::Range;

use super::sparse_bytes::SparseBytes;
use crate::format::PAGE_BYTES;

/// The contents of a file. Pages are shared between all directory states that include the write that produced
/// them.
#[derive(Clone, Debug, Default)]
pub(super) struct Content {
    /// All pages except the last one are full.
    pages: Vec<SparseBytes>,
}

impl Content {
    pub fn len(&self) -> usize {
        self.pages
            .last()
            .map_or(0, |last| (self.pages.len() - 1) * PAGE_BYTES + last.len())
    }

    /// Writes `bytes` at offset `at`, filling any gap with zeros.
    pub fn write(&mut self, at: usize, bytes: &SparseBytes) {
        let starts_new_page = at == self.pages.len() * PAGE_BYTES && at == self.len();
        if starts_new_page && (1..=PAGE_BYTES).contains(&bytes.len()) {
            self.pages.push(bytes.clone());
            return;
        }

        self.grow(at + bytes.len());

        let mut done = 0;
        while done < bytes.len() {
            let page = (at + done) / PAGE_BYTES;
            let within = (at + done) % PAGE_BYTES;
            let old = &mut self.pages[page];
            let count = (old.len() - within).min(bytes.len() - done);
            let new = bytes.slice(done..done + count);
            if count == old.len() {
                *old = new;
            } else {
                let mut merged = old.to_vec();
                merged[within..within + count].copy_from_slice(&new.to_vec());
                *old = SparseBytes::new(&merged);
            }
            done += count;
        }
    }

    /// Appends zeros until the file has at least `len` bytes.
    fn grow(&mut self, len: usize) {
        while self.len() < len {
            let missing = len - self.len();
            match self.pages.last_mut().filter(|last| last.len() < PAGE_BYTES) {
                Some(last) => {
                    let mut longer = last.to_vec();
                    longer.resize((last.len() + missing).min(PAGE_BYTES), 0);
                    *last = SparseBytes::new(&longer);
                }
                None => self.pages.push(SparseBytes::zeros(missing.min(PAGE_BYTES))),
            }
        }
    }

    /// Reads a range. The result is short if the file ends first.
    pub fn read(&self, bytes: Range<usize>) -> Vec<u8> {
        let start = bytes.start.min(self.len());
        let end = bytes.end.min(self.len());

        let mut read = Vec::with_capacity(end.saturating_sub(start));
        let mut at = start;
        while at < end {
            let page = &self.pages[at / PAGE_BYTES];
            let within = at % PAGE_BYTES;
            let until = page.len().min(within + end - at);
            page.slice(within..until).append_to(&mut read);
            at += until - within;
        }
        read
    }
}
