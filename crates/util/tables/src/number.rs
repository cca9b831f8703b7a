//! Exact parsing of numbers with a decimal point or comma, thousands separators, and an exponent.

use crate::Value;

/// Spreadsheets show integers of at least this size in scientific notation, and save only the digits shown.
const ROUNDED_MIN: i128 = 100_000_000_000;

/// An `f64` represents every integer up to this size exactly.
pub const EXACT_FLOAT_MAX: f64 = (1_u64 << 53) as f64;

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
                let is_large = || number.times(1).is_none_or(|whole| whole.abs() >= ROUNDED_MIN);
                let is_rounded = number.exponent > 0 && text.contains('E') && is_large();
                if is_rounded {
                    Err(NumberError::Rounded)
                } else {
                    Ok(number)
                }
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
        let is_certain = || is_known || (self == Self::ProbablyPoint && !text.contains(','));
        let number = Decimal::parse(text, mark);
        if let Some(number) = number.filter(|_| is_certain()) {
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
        let (sign, text) = match text.strip_prefix(['-', '\u{2212}']) {
            Some(rest) => (-1, rest),
            None => (1, text.strip_prefix('+').unwrap_or(text)),
        };
        let (whole, decimals) = text.split_once(mark).unwrap_or((text, ""));
        let are_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
        let has_thousands = || {
            let mut groups = whole.split([',', '.', '\'', '\u{2019}', ' ', '\u{a0}', '\u{202f}']);
            let is_first =
                |group: &str| (1..=3).contains(&group.len()) && are_digits(group) && !group.starts_with('0');
            groups.next().is_some_and(is_first) && groups.all(|group| group.len() == 3 && are_digits(group))
        };
        if whole.len() + decimals.len() == 0
            || !are_digits(decimals)
            || !(are_digits(whole) || has_thousands())
        {
            return None;
        }
        let mut digits = text.bytes().filter(u8::is_ascii_digit);
        let digits = digits.try_fold(0_i128, |sum, digit| {
            sum.checked_mul(10)?.checked_add((digit - b'0').into())
        })?;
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
        power.map_or(Some(0), |power| {
            Some(product.checked_add(product.signum() * power / 2)? / power)
        })
    }

    /// Returns the number as an integer, or `None` if it has a fractional part.
    pub fn whole(self) -> Option<i128> {
        let power = 10_i128.checked_pow(self.exponent.min(0).unsigned_abs())?;
        self.times(1).filter(|_| self.digits % power == 0)
    }

    pub fn to_f64(self) -> f64 {
        format!("{}e{}", self.digits, self.exponent)
            .parse()
            .expect("digits and an exponent make a number")
    }
}

/// Splits `1.5 ms` into `1.5` and `ms`. The unit can be empty.
pub(crate) fn split_unit(text: &str) -> (&str, &str) {
    let text = text.trim();
    let (number, unit) = text.split_at(text.trim_end_matches(char::is_alphabetic).len());
    (number.trim_end(), unit)
}
