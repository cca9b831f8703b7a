//! Values with units, in human-readable notation.

use std::fmt;
use std::time::Duration;

use cartwheel_core::Quorum;
use serde::de::{self, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::streams::Chance;

/// The longest duration that a file may state.
const SPAN_MAX: Duration = Duration::from_secs(366 * 24 * 60 * 60);

/// A duration, written as `250us`, `5ms`, `1m 30s`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Span(Duration);

#[allow(missing_docs, reason = "the names of the constructors give their units")]
impl Span {
    pub const fn from_ns(ns: u64) -> Self {
        Self(Duration::from_nanos(ns))
    }

    pub const fn from_us(us: u64) -> Self {
        Self(Duration::from_micros(us))
    }

    pub const fn from_ms(ms: u64) -> Self {
        Self(Duration::from_millis(ms))
    }

    /// Returns the duration in nanoseconds, or `u64::MAX` if it does not fit.
    pub fn ns(self) -> u64 {
        u64::try_from(self.0.as_nanos()).unwrap_or(u64::MAX)
    }

    /// Returns the exact value. Unlike [`Self::ns`], it is not limited to 64 bits.
    pub const fn duration(self) -> Duration {
        self.0
    }

    /// Returns whether the duration is zero, which disables settings such as `rest` and `reap_after`.
    pub const fn is_zero(self) -> bool {
        self.0.is_zero()
    }

    /// [`Self::is_zero`] with the signature that serde needs.
    pub(super) const fn is_zero_ref(&self) -> bool {
        self.0.is_zero()
    }
}

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        humantime::format_duration(self.0).fmt(f)
    }
}

impl Serialize for Span {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Span {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Text;

        impl Visitor<'_> for Text {
            type Value = Span;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a duration of 0 or more with its unit, such as \"250us\", \"5ms\" or \"1m 30s\"")
            }

            fn visit_i64<E: de::Error>(self, number: i64) -> Result<Span, E> {
                match number {
                    0 => Ok(Span::default()),
                    _ => Err(E::invalid_type(de::Unexpected::Signed(number), &self)),
                }
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<Span, E> {
                let found = de::Unexpected::Str(text);
                match humantime::parse_duration(text) {
                    Ok(span) if span <= SPAN_MAX => Ok(Span(span)),
                    Ok(_) | Err(humantime::DurationError::NumberOverflow) => {
                        Err(E::invalid_value(found, &"a duration of at most 366 days"))
                    }
                    Err(_) => Err(E::invalid_value(found, &self)),
                }
            }
        }

        deserializer.deserialize_str(Text)
    }
}

/// A latency target: a duration, or `off`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TargetSpec(pub Option<Span>);

impl Default for TargetSpec {
    fn default() -> Self {
        Self(Some(Span::from_ms(50)))
    }
}

impl Serialize for TargetSpec {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Some(span) => span.serialize(serializer),
            None => serializer.serialize_str("off"),
        }
    }
}

impl<'de> Deserialize<'de> for TargetSpec {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        if text == "off" {
            return Ok(Self(None));
        }
        Span::deserialize(de::value::StringDeserializer::new(text))
            .map(|span| Self(Some(span)))
            .map_err(|error: D::Error| de::Error::custom(format!("{error}, or \"off\"")))
    }
}

/// A probability, written in scenario files as a number from 0 to 1. Defaults to 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, PartialOrd)]
pub struct Probability(f64, Chance);

impl Probability {
    /// Creates a probability, or returns `None` if `value` is not between 0 and 1.
    pub fn new(value: f64) -> Option<Self> {
        Chance::from_probability(value).map(|chance| Self(value, chance))
    }

    /// Returns the original value, without rounding.
    pub const fn value(self) -> f64 {
        self.0
    }

    /// Returns the probability in the form that random streams need.
    pub(crate) const fn chance(self) -> Chance {
        self.1
    }
}

impl Serialize for Probability {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_f64(self.0)
    }
}

impl<'de> Deserialize<'de> for Probability {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct NumberOrPercentage;

        impl Visitor<'_> for NumberOrPercentage {
            type Value = f64;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a probability of 0 to 1, or a percentage such as \"1%\"")
            }

            fn visit_f64<E: de::Error>(self, value: f64) -> Result<f64, E> {
                Ok(value)
            }

            fn visit_i64<E: de::Error>(self, value: i64) -> Result<f64, E> {
                Ok(value as f64)
            }

            fn visit_u64<E: de::Error>(self, value: u64) -> Result<f64, E> {
                Ok(value as f64)
            }

            fn visit_str<E: de::Error>(self, text: &str) -> Result<f64, E> {
                // Unlike a division, an exponent gives exactly the number that `0.007` is read as.
                let fraction = text
                    .strip_suffix('%')
                    .and_then(|number| format!("{}e-2", number.trim()).parse().ok());
                fraction.ok_or_else(|| E::invalid_value(de::Unexpected::Str(text), &self))
            }
        }

        let value = deserializer.deserialize_any(NumberOrPercentage)?;
        Self::new(value)
            .ok_or_else(|| de::Error::invalid_value(de::Unexpected::Float(value), &"a probability of 0 to 1"))
    }
}

/// A quorum: a number, or `one`, `quorum`, `all`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct QuorumSpec(pub Quorum);

impl Default for QuorumSpec {
    fn default() -> Self {
        Self(Quorum::Majority)
    }
}

impl Serialize for QuorumSpec {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Quorum::One => serializer.serialize_str("one"),
            Quorum::Default | Quorum::Majority => serializer.serialize_str("quorum"),
            Quorum::All => serializer.serialize_str("all"),
            Quorum::Count(count) => serializer.serialize_u8(count),
        }
    }
}

impl QuorumSpec {
    /// Reads a quorum such as `pw`, which 0 turns off.
    pub(super) fn deserialize_or_zero<'de, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Option<Self>, D::Error> {
        deserializer.deserialize_any(QuorumVisitor { min: 0 }).map(Some)
    }
}

impl<'de> Deserialize<'de> for QuorumSpec {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(QuorumVisitor { min: 1 })
    }
}

struct QuorumVisitor {
    min: u8,
}

impl Visitor<'_> for QuorumVisitor {
    type Value = QuorumSpec;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a number of {} to n, \"one\", \"quorum\" or \"all\"", self.min)
    }

    fn visit_i64<E: de::Error>(self, value: i64) -> Result<QuorumSpec, E> {
        match u8::try_from(value) {
            Ok(count) if count >= self.min => Ok(QuorumSpec(Quorum::Count(count))),
            _ => Err(E::invalid_value(de::Unexpected::Signed(value), &self)),
        }
    }

    fn visit_u64<E: de::Error>(self, value: u64) -> Result<QuorumSpec, E> {
        self.visit_i64(i64::try_from(value).unwrap_or(-1))
    }

    fn visit_str<E: de::Error>(self, word: &str) -> Result<QuorumSpec, E> {
        match word {
            "one" => Ok(QuorumSpec(Quorum::One)),
            "quorum" => Ok(QuorumSpec(Quorum::Majority)),
            "all" => Ok(QuorumSpec(Quorum::All)),
            other => Err(E::invalid_value(de::Unexpected::Str(other), &self)),
        }
    }
}

/// Reads a number of milliseconds, or a duration that may have a sign, such as `"-5s"`.
pub(super) fn signed_ms<'de, D: Deserializer<'de>>(deserializer: D) -> Result<i64, D::Error> {
    #[derive(Deserialize)]
    #[serde(
        untagged,
        expecting = "expected whole milliseconds, or a duration such as \"5s\" or \"-5s\""
    )]
    enum Offset {
        Milliseconds(i64),
        Duration(String),
    }

    let text = match Offset::deserialize(deserializer)? {
        Offset::Milliseconds(ms) => return Ok(ms),
        Offset::Duration(text) => text,
    };
    let unsigned = text.strip_prefix(['-', '+']).unwrap_or(&text);
    let ns = Span::deserialize(de::value::StrDeserializer::<D::Error>::new(unsigned))?.ns();
    if !ns.is_multiple_of(1_000_000) {
        return Err(de::Error::invalid_value(
            de::Unexpected::Str(&text),
            &"whole milliseconds",
        ));
    }

    let ms = (ns / 1_000_000).cast_signed();
    Ok(if text.starts_with('-') { -ms } else { ms })
}
