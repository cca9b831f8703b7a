//! Exact parsing of numbers with a decimal point or comma, thousands separators, and an exponent.
//!
//! `1,200` is twelve hundred in English and 1.2 in German. So a file's [`Notation`] is taken from a number
//! that is valid in only one of them, such as `0,5`. If there is none, `1,200` is rejected as ambiguous.

use crate::Value;

/// Spreadsheets show integers of at least this size in scientific notation, and save only the digits shown.
const ROUNDED_MIN: i128 = 100_000_000_000;

/// An `f64` represents every integer up to this size exactly.
pub const EXACT_FLOAT_MAX: f64 = (1_u64 << 53) as f64;

/// Commas, points, two kinds of apostrophes, and three kinds of spaces.
const THOUSANDS_SEPARATORS: [char; 7] = [',', '.', '\'', '\u{2019}', ' ', '\u{a0}', '\u{202f}'];

const UNICODE_MINUS: char = '\u{2212}';

/// A file's decimal mark. `1,200` and `1.200` are ambiguous without it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Notation {
    Point,
    Comma,
    /// No number reveals the notation, but the cells are separated by commas.
    ProbablyPoint,
    Unknown,
}

/// The number `digits * 10^exponent`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Decimal {
    digits: i128,
    exponent: i32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NumberError {
    NoNumber,
    Ambiguous,
    /// The number uses a different decimal mark from the rest of the file.
    OtherNotation,
    Rounded,
}

impl NumberError {
    /// Returns the error message. `allowed` describes the column's valid values.
    pub fn problem(self, allowed: &str) -> String {
        match self {
            Self::NoNumber => format!("allowed: {allowed}"),
            Self::Ambiguous => {
                "the separator could mark decimals or thousands, and no other number shows which; save the \
                                file with commas between cells, decimal points, and no thousands separators"
                    .into()
            }
            Self::OtherNotation => {
                "other numbers use a different decimal mark; allowed: either points or commas".into()
            }
            Self::Rounded => "a spreadsheet has rounded it; allowed: the number with all its digits".into(),
        }
    }
}

impl Notation {
    /// Returns the notation if `text` is a valid number in only one of them, like `0,5` or `1,200.5`. A unit
    /// may follow the number.
    pub(crate) fn shown_by(text: &str) -> Option<Self> {
        let (number, _) = split_unit(text);
        match (Decimal::parse(number, '.'), Decimal::parse(number, ',')) {
            (Some(_), None) => Some(Self::Point),
            (None, Some(_)) => Some(Self::Comma),
            _ => None,
        }
    }

    pub fn read(self, value: Value<'_>) -> Result<Decimal, NumberError> {
        match value {
            Value::Int(digits) => Ok(Decimal { digits, exponent: 0 }),
            // The shortest representation is what the writer meant: 0.1, not 0.1000000000000000055.
            Value::Float(float) => Decimal::parse(&format!("{float:e}"), '.').ok_or(NumberError::NoNumber),
            Value::Text(text) => {
                let number = self.read_text(text.trim())?;
                if is_rounded_by_spreadsheet(text, number) {
                    return Err(NumberError::Rounded);
                }
                Ok(number)
            }
            _ => Err(NumberError::NoNumber),
        }
    }

    fn read_text(self, text: &str) -> Result<Decimal, NumberError> {
        let (mark, other_mark) = if self == Self::Comma {
            (',', '.')
        } else {
            ('.', ',')
        };
        let is_known = matches!(self, Self::Point | Self::Comma);
        let is_certain = is_known || (self == Self::ProbablyPoint && !text.contains(','));

        let number = Decimal::parse(text, mark);
        if is_certain && let Some(number) = number {
            return Ok(number);
        }

        match (number, Decimal::parse(text, other_mark)) {
            (Some(number), Some(other)) if number != other => Err(NumberError::Ambiguous),
            (None, Some(_)) if is_known => Err(NumberError::OtherNotation),
            (number, other) => number.or(other).ok_or(NumberError::NoNumber),
        }
    }
}

impl Decimal {
    fn parse(text: &str, mark: char) -> Option<Self> {
        let (text, exponent) = match text.split_once(['e', 'E']) {
            Some((text, exponent)) => (text, i32::from(exponent.parse::<i16>().ok()?)),
            None => (text, 0),
        };
        let (sign, text) = match text.strip_prefix(['-', UNICODE_MINUS]) {
            Some(rest) => (-1, rest),
            None => (1, text.strip_prefix('+').unwrap_or(text)),
        };

        let (whole, decimals) = text.split_once(mark).unwrap_or((text, ""));
        let is_empty = whole.is_empty() && decimals.is_empty();
        let is_well_formed = are_digits(decimals) && (are_digits(whole) || is_grouped_in_thousands(whole));
        if is_empty || !is_well_formed {
            return None;
        }

        let mut digits: i128 = 0;
        for digit in text.bytes().filter(u8::is_ascii_digit) {
            digits = digits.checked_mul(10)?.checked_add((digit - b'0').into())?;
        }
        Some(Self {
            digits: sign * digits,
            exponent: exponent - i32::try_from(decimals.len()).ok()?,
        })
    }

    /// Returns the product rounded to an integer, or `None` on overflow.
    pub fn times(self, factor: i128) -> Option<i128> {
        let product = self.digits.checked_mul(factor)?;
        let power = 10_i128.checked_pow(self.exponent.unsigned_abs());
        if self.exponent >= 0 {
            return product.checked_mul(power?);
        }

        // A divisor that overflows is so large that the quotient rounds to zero.
        let Some(divisor) = power else {
            return Some(0);
        };
        let half_away_from_zero = product.signum() * divisor / 2;
        Some(product.checked_add(half_away_from_zero)? / divisor)
    }

    /// Returns the number as an integer, or `None` if it has a fractional part.
    pub fn whole(self) -> Option<i128> {
        let power = 10_i128.checked_pow(self.exponent.min(0).unsigned_abs())?;
        if self.digits % power != 0 {
            return None;
        }
        self.times(1)
    }

    pub fn to_f64(self) -> f64 {
        format!("{}e{}", self.digits, self.exponent)
            .parse()
            .expect("digits and an exponent make a number")
    }
}

fn are_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Returns whether `text` has the form `12,345,678`, with any of the [`THOUSANDS_SEPARATORS`].
fn is_grouped_in_thousands(text: &str) -> bool {
    let mut groups = text.split(THOUSANDS_SEPARATORS);
    let first = groups.next().unwrap_or_default();
    let is_first_valid = (1..=3).contains(&first.len()) && are_digits(first) && !first.starts_with('0');
    is_first_valid && groups.all(|group| group.len() == 3 && are_digits(group))
}

/// Returns whether `text`, which was parsed as `number`, looks like a large integer that has lost its last
/// digits, such as `1.23457E+11`.
fn is_rounded_by_spreadsheet(text: &str, number: Decimal) -> bool {
    number.exponent > 0
        && text.contains('E')
        && number.times(1).is_none_or(|whole| whole.abs() >= ROUNDED_MIN)
}

/// Splits `1.5 ms` into `1.5` and `ms`. The unit can be empty.
pub(crate) fn split_unit(text: &str) -> (&str, &str) {
    let text = text.trim();
    let (number, unit) = text.split_at(text.trim_end_matches(char::is_alphabetic).len());
    (number.trim_end(), unit)
}
