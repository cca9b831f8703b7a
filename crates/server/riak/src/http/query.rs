//! Parses the query string: quorums, timeouts and other options.

use std::time::Duration;

use cartwheel_core::{Quorum, ReadOptions, WriteOptions};
use percent_encoding::percent_decode_str;

use super::call::Defaults;
use super::refusal::Refusal;
use crate::json_text::InvalidBytes;
use crate::limits::{EXPIRES_AT_ALLOWED, is_in_microseconds};
use crate::{Fill, quorum};

/// A parsed query string. If a parameter occurs twice, the first one wins.
pub(super) struct Query<'a> {
    parameters: Vec<Parameter>,
    pub defaults: &'a Defaults,
}

struct Parameter {
    name: String,
    bytes: Vec<u8>,
    /// The value as text, with invalid UTF-8 replaced.
    text: String,
}

impl<'a> Query<'a> {
    pub fn parse(query: Option<&str>, defaults: &'a Defaults) -> Self {
        let decode = |text: &str| percent_decode_str(&text.replace('+', " ")).collect::<Vec<u8>>();
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let parameters = query.unwrap_or_default().split_terminator('&').map(|pair| {
            let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
            let bytes = decode(value);
            Parameter {
                name: text(&decode(name)),
                text: text(&bytes),
                bytes,
            }
        });

        Self {
            parameters: parameters.collect(),
            defaults,
        }
    }

    fn find(&self, name: &str) -> Option<&Parameter> {
        self.parameters.iter().find(|parameter| parameter.name == name)
    }

    pub fn text(&self, name: &str) -> Option<&str> {
        self.find(name).map(|parameter| parameter.text.as_str())
    }

    pub fn bytes(&self, name: &str) -> Option<Vec<u8>> {
        self.find(name).map(|parameter| parameter.bytes.clone())
    }

    pub fn invalid_bytes(&self) -> InvalidBytes {
        if self.text("names") == Some("escaped") {
            InvalidBytes::Escaped
        } else {
            InvalidBytes::Refused
        }
    }

    pub fn read_options(&self) -> Result<ReadOptions, Refusal> {
        self.read_options_with("r")
    }

    pub fn write_options(&self) -> Result<WriteOptions, Refusal> {
        self.write_options_with("w")
    }

    /// Returns the options for the read of a delete and for its tombstone. `rw` is the default for `r` and
    /// `w`.
    pub fn delete_options(&self) -> Result<(ReadOptions, WriteOptions), Refusal> {
        let name = |name| if self.text(name).is_some() { name } else { "rw" };
        Ok((
            self.read_options_with(name("r"))?,
            self.write_options_with(name("w"))?,
        ))
    }

    fn read_options_with(&self, r: &'static str) -> Result<ReadOptions, Refusal> {
        let r = self.required_quorum(r)?;
        self.refuse_unsupported()?;
        Ok(ReadOptions {
            r,
            pr: self.optional_quorum("pr")?,
            node_confirms: self.node_confirms()?,
            notfound_ok: self.switch("notfound_ok")?,
            basic_quorum: self.switch("basic_quorum")?,
            sloppy: self.switch("sloppy_quorum")?.unwrap_or(true),
            n: self.n()?,
            is_for_write: false,
            bytes_max: None,
        })
    }

    fn write_options_with(&self, w: &'static str) -> Result<WriteOptions, Refusal> {
        let w = self.required_quorum(w)?;
        self.refuse_unsupported()?;
        Ok(WriteOptions {
            w,
            pw: self.optional_quorum("pw")?,
            dw: self.optional_quorum("dw")?,
            node_confirms: self.node_confirms()?,
            sloppy: self.switch("sloppy_quorum")?.unwrap_or(true),
            n: self.n()?,
            condition: None,
            ttl: self.ttl()?,
            expires_at: None,
            keeps_expiry: self.switch("keep_expiry")?.unwrap_or(false),
            read_counts: None,
            is_ordered: false,
        })
    }

    pub fn fill(&self) -> Result<Fill, Refusal> {
        match self.text("fill") {
            None | Some("default") => Ok(Fill::Default),
            Some("never") => Ok(Fill::Never),
            Some("with_siblings") => Ok(Fill::WithSiblings),
            Some(other) => Err(Refusal::Parameter {
                name: "fill",
                value: other.to_owned(),
                allowed: "default, never or with_siblings",
            }),
        }
    }

    pub fn expires_at_us(&self) -> Result<Option<u64>, Refusal> {
        let Some(text) = self.text("expires_at") else {
            return Ok(None);
        };
        let time_us = text.parse().ok().filter(|time| is_in_microseconds(*time));
        time_us.map(Some).ok_or_else(|| Refusal::Parameter {
            name: "expires_at",
            value: text.to_owned(),
            allowed: EXPIRES_AT_ALLOWED,
        })
    }

    fn ttl(&self) -> Result<Option<u32>, Refusal> {
        let Some(text) = self.text("ttl").filter(|text| *text != "default") else {
            return Ok(None);
        };
        let allowed = cartwheel_core::bucket::NumberProp::Ttl.spec().expected;
        text.parse().map(Some).map_err(|_| Refusal::Parameter {
            name: "ttl",
            value: text.to_owned(),
            allowed,
        })
    }

    fn node_confirms(&self) -> Result<Option<u8>, Refusal> {
        let quorum = self.optional_quorum("node_confirms")?;
        Ok(quorum.map(crate::node_confirms::encode))
    }

    pub fn n(&self) -> Result<Option<u8>, Refusal> {
        let Some(text) = self.text("n_val").filter(|text| *text != "default") else {
            return Ok(None);
        };
        match text.parse() {
            Ok(n) if (1..=self.defaults.n).contains(&n) => Ok(Some(n)),
            _ => Err(Refusal::Replicas {
                asked: text.to_owned(),
                n: self.defaults.n,
            }),
        }
    }

    pub fn timeout(&self) -> Result<Option<Duration>, Refusal> {
        let Some(text) = self.text("timeout") else {
            return Ok(None);
        };
        match text.parse::<i64>() {
            Ok(millis) if millis <= 0 => Err(Refusal::TimedOut),
            Ok(millis) => Ok(Some(Duration::from_millis(millis.unsigned_abs()))),
            Err(_) => Err(Refusal::Timeout(text.to_owned())),
        }
    }

    pub fn timeout_unless_zero(&self) -> Result<Option<Duration>, Refusal> {
        if self.text("timeout") == Some("0") {
            Ok(None)
        } else {
            self.timeout()
        }
    }

    /// Parses a boolean parameter. Returns `None` if its default applies.
    pub fn switch(&self, name: &'static str) -> Result<Option<bool>, Refusal> {
        match self.text(name).map(str::to_ascii_lowercase).as_deref() {
            None | Some("default") => Ok(None),
            Some("true") => Ok(Some(true)),
            Some("false") => Ok(Some(false)),
            Some(_) => Err(Refusal::Boolean { name }),
        }
    }

    /// Returns whether a parameter is exactly `true`. For some parameters, Riak ignores any other value.
    pub fn is_true(&self, name: &str) -> bool {
        self.text(name) == Some("true")
    }

    fn refuse_unsupported(&self) -> Result<(), Refusal> {
        let name = "asis";
        if self.switch(name)? == Some(true) {
            let value = self.text(name).unwrap_or_default().to_owned();
            return Err(Refusal::Unsupported { name, value });
        }
        Ok(())
    }

    fn required_quorum(&self, name: &'static str) -> Result<Quorum, Refusal> {
        let quorum = self.quorum(name)?.unwrap_or_default();
        match self.count(quorum)? {
            0 => Err(Refusal::QuorumZero { name }),
            _ => Ok(quorum),
        }
    }

    /// Parses a quorum that may be 0. Returns `None` if the bucket's default applies.
    pub fn optional_quorum(&self, name: &'static str) -> Result<Option<Quorum>, Refusal> {
        match self.quorum(name)? {
            None | Some(Quorum::Default) => Ok(None),
            Some(quorum) => {
                self.count(quorum)?;
                Ok(Some(quorum))
            }
        }
    }

    fn quorum(&self, name: &'static str) -> Result<Option<Quorum>, Refusal> {
        let Some(text) = self.text(name) else {
            return Ok(None);
        };
        if let Some(quorum) = quorum::from_word(text) {
            return Ok(Some(quorum));
        }

        let count: i64 = text.parse().map_err(|_| Refusal::QuorumWord { name })?;
        let count = u8::try_from(count).map_err(|_| Refusal::QuorumBeyondN { n: self.defaults.n })?;
        Ok(Some(Quorum::Count(count)))
    }

    /// Returns the number of nodes in `quorum`, after checking it against N. The result is meaningless for
    /// the default quorum, which is always valid.
    fn count(&self, quorum: Quorum) -> Result<u8, Refusal> {
        let n = self.n()?.unwrap_or(self.defaults.n);
        match quorum.resolve(Quorum::One, n) {
            Ok(count) => Ok(count),
            Err(_) if quorum == Quorum::Count(0) => Ok(0),
            Err(_) => Err(Refusal::QuorumBeyondN { n }),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DEFAULTS: Defaults = Defaults::new(3);

    fn query(text: &str) -> Query<'static> {
        Query::parse(Some(text), &DEFAULTS)
    }

    fn w(text: &str) -> Result<Quorum, Refusal> {
        query(text).write_options().map(|options| options.w)
    }

    #[test]
    fn options_are_parsed_and_defaults_are_omitted() {
        let plain = query("pr=default&dw=default&sync_on_write=all&unheard_of=1");
        assert_eq!(plain.read_options(), Ok(ReadOptions::default()));
        assert_eq!(plain.write_options(), Ok(WriteOptions::default()));
        let none = query("pr=0&node_confirms=0").read_options();
        let zero = Some(Quorum::Count(0));
        assert_eq!(
            none,
            Ok(ReadOptions {
                pr: zero,
                node_confirms: Some(0),
                ..ReadOptions::default()
            })
        );
        let asks = query("r=1&pr=quorum&notfound_ok=false&basic_quorum=true&sloppy_quorum=false&n_val=2");
        let options = ReadOptions {
            r: Quorum::Count(1),
            pr: Some(Quorum::Majority),
            node_confirms: None,
            notfound_ok: Some(false),
            basic_quorum: Some(true),
            sloppy: false,
            n: Some(2),
            is_for_write: false,
            bytes_max: None,
        };
        assert_eq!(asks.read_options(), Ok(options));
        let asks = query("w=1&pw=one&dw=all&node_confirms=2").write_options();
        let options = WriteOptions {
            w: Quorum::Count(1),
            pw: Some(Quorum::One),
            dw: Some(Quorum::All),
            node_confirms: Some(2),
            ..WriteOptions::default()
        };
        assert_eq!(asks, Ok(options));
    }

    #[test]
    fn quorums_must_not_exceed_n() {
        assert_eq!(w("w=4"), Err(Refusal::QuorumBeyondN { n: 3 }));
        assert_eq!(w("w=2&n_val=1"), Err(Refusal::QuorumBeyondN { n: 1 }));
        assert_eq!(w("w=-1"), Err(Refusal::QuorumBeyondN { n: 3 }));
        assert_eq!(w("pw=4"), Err(Refusal::QuorumBeyondN { n: 3 }));
        assert_eq!(w("w=0"), Err(Refusal::QuorumZero { name: "w" }));
        assert_eq!(w("w=some"), Err(Refusal::QuorumWord { name: "w" }));
    }

    #[test]
    fn rw_is_the_default_for_r_and_w_of_a_delete() {
        let r = |text| query(text).delete_options().map(|(read, _)| read.r);
        let w = |text| query(text).delete_options().map(|(_, write)| write.w);
        assert_eq!(r("rw=all"), Ok(Quorum::All));
        assert_eq!(r("rw=all&r=1"), Ok(Quorum::Count(1)));
        assert_eq!(w("rw=all"), Ok(Quorum::All));
        assert_eq!(w("rw=all&w=1"), Ok(Quorum::Count(1)));
    }

    #[test]
    fn unsupported_options_are_refused() {
        assert!(matches!(
            query("asis=true").write_options(),
            Err(Refusal::Unsupported { .. })
        ));
    }

    #[test]
    fn a_zero_timeout_has_expired() {
        let timeout = |text| query(text).timeout();
        assert_eq!(timeout("timeout=250"), Ok(Some(Duration::from_millis(250))));
        assert_eq!(timeout("timeout=0"), Err(Refusal::TimedOut));
        assert_eq!(timeout("timeout=1s"), Err(Refusal::Timeout("1s".to_owned())));
    }
}
