use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

use crate::format::{PAGE_BYTES, padded};

/// The number of leading bytes that a short page stores.
const HEAD_BYTES: usize = 64;
/// The number of trailing bytes that a short page stores.
const TAIL_BYTES: usize = 32;

static ZEROS: [u8; PAGE_BYTES] = [0; PAGE_BYTES];

/// A cheaply cloned byte string that omits the zeros in the middle of its pages.
///
/// A simulated journal writes a full page for just a few bytes: a header at the start, the same header at the
/// end, and zeros in between.
#[derive(Clone, Debug)]
pub(super) enum SparseBytes {
    /// At most one page, with only zeros between `head` and `tail`. Needs no allocation.
    Short {
        len: u16,
        head: [u8; HEAD_BYTES],
        tail: [u8; TAIL_BYTES],
    },
    /// At most one page, stored in full.
    Dense(Arc<[u8]>),
    /// Several pages. All except the last one are full.
    Pages(Arc<[Self]>),
}

impl SparseBytes {
    pub fn new(bytes: &[u8]) -> Self {
        if bytes.len() > PAGE_BYTES {
            return Self::Pages(bytes.chunks(PAGE_BYTES).map(Self::new).collect());
        }

        if let Some((head, rest)) = bytes.split_first_chunk()
            && let Some((middle, tail)) = rest.split_last_chunk()
            && *middle == ZEROS[..middle.len()]
        {
            return Self::Short {
                len: bytes.len() as u16,
                head: *head,
                tail: *tail,
            };
        }

        Self::Dense(bytes.into())
    }

    /// Returns a page that has zeros between `head` and `tail`.
    pub fn page(head: &[u8], tail: &[u8]) -> Self {
        if head.len() > HEAD_BYTES || tail.len() > TAIL_BYTES {
            return Self::new(&padded::<PAGE_BYTES>(head, tail));
        }
        Self::Short {
            len: PAGE_BYTES as u16,
            head: padded(head, &[]),
            tail: padded(&[], tail),
        }
    }

    pub fn zeros(len: usize) -> Self {
        match len {
            PAGE_BYTES => Self::Short {
                len: len as u16,
                head: [0; HEAD_BYTES],
                tail: [0; TAIL_BYTES],
            },
            ..PAGE_BYTES => Self::new(&ZEROS[..len]),
            _ => Self::new(&alloc::vec![0; len]),
        }
    }

    pub fn len(&self) -> usize {
        match self {
            Self::Short { len, .. } => usize::from(*len),
            Self::Dense(bytes) => bytes.len(),
            Self::Pages(pages) => (pages.len() - 1) * PAGE_BYTES + pages[pages.len() - 1].len(),
        }
    }

    pub fn slice(&self, range: Range<usize>) -> Self {
        if range == (0..self.len()) {
            return self.clone();
        }

        // A range within one page does not need a copy of the others.
        if let Self::Pages(pages) = self {
            let page = range.start / PAGE_BYTES;
            let within = range.start % PAGE_BYTES;
            if let Some(page) = pages.get(page)
                && within + range.len() <= page.len()
            {
                return page.slice(within..within + range.len());
            }
        }

        Self::new(&self.to_vec()[range])
    }

    pub fn append_to(&self, bytes: &mut Vec<u8>) {
        match self {
            Self::Short { len, head, tail } => {
                bytes.extend_from_slice(head);
                bytes.extend_from_slice(&ZEROS[..usize::from(*len) - HEAD_BYTES - TAIL_BYTES]);
                bytes.extend_from_slice(tail);
            }
            Self::Dense(stored) => bytes.extend_from_slice(stored),
            Self::Pages(pages) => {
                for page in pages.iter() {
                    page.append_to(bytes);
                }
            }
        }
    }

    pub fn to_vec(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.len());
        self.append_to(&mut bytes);
        bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;

    #[test]
    fn all_slices_contain_the_original_bytes() {
        for (before, zeros, after) in [(0, 0, 0), (20, 0, 3), (1, 200, 64), (0, 500, 0), (70, 300, 100)] {
            let bytes = [vec![7; before], vec![0; zeros], vec![8; after]].concat();
            let sparse = SparseBytes::new(&bytes);
            assert_eq!((sparse.len(), sparse.to_vec()), (bytes.len(), bytes.clone()));
            for start in 0..=bytes.len() {
                for end in start..=bytes.len() {
                    assert_eq!(
                        sparse.slice(start..end).to_vec(),
                        bytes[start..end],
                        "{start}..{end}"
                    );
                }
            }
        }
    }

    #[test]
    fn slices_of_several_pages_contain_the_original_bytes() {
        let mut bytes = vec![0; 3 * PAGE_BYTES + 200];
        for at in [
            0,
            HEAD_BYTES - 1,
            PAGE_BYTES - TAIL_BYTES,
            PAGE_BYTES + HEAD_BYTES,
            3 * PAGE_BYTES + 199,
        ] {
            bytes[at] = 9;
        }
        let sparse = SparseBytes::new(&bytes);
        let edges = [
            0,
            1,
            PAGE_BYTES - 1,
            PAGE_BYTES,
            PAGE_BYTES + 512,
            2 * PAGE_BYTES,
            3 * PAGE_BYTES,
            bytes.len(),
        ];
        for start in edges {
            for end in edges.into_iter().filter(|end| *end >= start) {
                assert_eq!(
                    sparse.slice(start..end).to_vec(),
                    bytes[start..end],
                    "{start}..{end}"
                );
            }
        }
    }

    #[test]
    fn a_page_has_zeros_between_its_head_and_its_tail() {
        for (head, tail) in [
            (0, 0),
            (HEAD_BYTES, TAIL_BYTES),
            (HEAD_BYTES + 1, 1),
            (1, TAIL_BYTES + 1),
            (4_076, 20),
        ] {
            let parts = [vec![7; head], vec![0; PAGE_BYTES - head - tail], vec![8; tail]];
            assert_eq!(SparseBytes::page(&parts[0], &parts[2]).to_vec(), parts.concat());
        }
    }

    #[test]
    fn a_page_with_few_bytes_takes_little_memory() {
        let mut page = vec![0; 4096];
        page[..30].fill(1);
        page[4076..].fill(1);
        assert!(matches!(SparseBytes::new(&page), SparseBytes::Short { .. }));
        assert_eq!(SparseBytes::zeros(4096).to_vec(), vec![0; 4096]);
    }
}
