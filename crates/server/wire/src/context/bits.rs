//! Reading and writing numbers that are not byte-aligned. Bits are ordered least significant first, in both
//! numbers and bytes.

use crate::error::DecodeError;

/// Returns the number of bits without the leading zeros.
pub fn width_of(number: u64) -> u32 {
    u64::BITS - number.leading_zeros()
}

fn low_bits(bits: u128, width: u32) -> u64 {
    (bits & ((1 << width) - 1)) as u64
}

#[derive(Default)]
pub struct BitWriter {
    bytes: Vec<u8>,
    pending: u128,
    pending_width: u32,
}

impl BitWriter {
    /// Writes the lowest `width` bits of `number`.
    pub fn fixed(&mut self, number: u64, width: u32) {
        self.pending |= u128::from(low_bits(number.into(), width)) << self.pending_width;
        self.pending_width += width;
        while self.pending_width >= 8 {
            self.bytes.push(self.pending as u8);
            self.pending >>= 8;
            self.pending_width -= 8;
        }
    }

    /// Writes `number` in a variant of the exponential Golomb code: one 0 for each bit by which it is wider
    /// than `usual`, then a 1, then the number itself. That takes `usual` bits or, for a wider number, all
    /// but its highest bit.
    ///
    /// With a usual width of 2, for example, 3 is written as `1 11`, and 5 (binary 101) as `01 10`.
    pub fn variable(&mut self, number: u64, usual: u32) {
        let excess = width_of(number).saturating_sub(usual);
        self.fixed(0, excess);
        self.fixed(1, 1);
        self.fixed(number, usual + excess.saturating_sub(1));
    }

    pub fn whole_bytes(&self) -> usize {
        self.bytes.len()
    }

    /// Pads the last byte with zeros, and returns the bytes.
    pub fn finish(mut self) -> Vec<u8> {
        self.fixed(0, 7);
        self.bytes
    }
}

pub struct BitReader<'a> {
    bytes: &'a [u8],
    pending: u128,
    pending_width: u32,
}

impl<'a> BitReader<'a> {
    pub fn new(bytes: &'a [u8]) -> Self {
        Self {
            bytes,
            pending: 0,
            pending_width: 0,
        }
    }

    /// Returns whether only padding is left.
    pub fn is_at_end(&self) -> bool {
        self.bytes.is_empty() && self.pending == 0
    }

    /// Reads a number of `width` bits, at most 64.
    pub fn fixed(&mut self, width: u32) -> Result<u64, DecodeError> {
        while self.pending_width < width {
            let byte = self.bytes.split_off_first().ok_or(DecodeError::Missing {
                field: "the end of a context",
            })?;
            self.pending |= u128::from(*byte) << self.pending_width;
            self.pending_width += 8;
        }

        let number = low_bits(self.pending, width);
        self.pending >>= width;
        self.pending_width -= width;
        Ok(number)
    }

    /// Reads a number that [`BitWriter::variable`] wrote with the same `usual` width.
    pub fn variable(&mut self, usual: u32) -> Result<u64, DecodeError> {
        for width in usual..=u64::BITS {
            if self.fixed(1)? == 0 {
                continue;
            }
            if width == usual {
                return self.fixed(width);
            }
            // The highest bit of a wider number is always 1, and was left out.
            return Ok(self.fixed(width - 1)? | 1 << (width - 1));
        }
        Err(DecodeError::TooMany {
            what: "bits of a number in a context",
            max: 64,
        })
    }
}
