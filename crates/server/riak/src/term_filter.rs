//! The `term_regex` option, which filters the results of an index query.

mod pcre;

use cartwheel_core::listing::{Entry, Query};
use regex::bytes::{Regex, RegexBuilder};

const PATTERN_BYTES_MAX: usize = 64 << 10;
const COMPILED_BYTES_MAX: usize = 1 << 20;

#[derive(Clone, Debug)]
pub struct TermFilter {
    regex: Regex,
    /// `false` for the `$key` and `$bucket` indexes, which have no terms. The pattern then applies to the
    /// keys.
    has_terms: bool,
}

impl TermFilter {
    /// Compiles `pattern`. The error is the message for the client.
    pub(crate) fn new(pattern: &[u8], query: &Query) -> Result<Self, String> {
        if pattern.len() > PATTERN_BYTES_MAX {
            return Err(format!(
                "Invalid term regular expression : it has more than {PATTERN_BYTES_MAX} bytes"
            ));
        }

        let regex = compile(pattern).map_err(|why| {
            format!(
                "Invalid term regular expression {:?} : {why}",
                String::from_utf8_lossy(pattern)
            )
        })?;
        Ok(Self {
            regex,
            has_terms: matches!(query, Query::Index { .. }),
        })
    }

    pub fn admits(&self, entry: &Entry) -> bool {
        self.regex
            .is_match(if self.has_terms { &entry.term } else { &entry.key })
    }
}

fn compile(pattern: &[u8]) -> Result<Regex, &'static str> {
    RegexBuilder::new(&pcre::translate(pattern)?)
        .unicode(false)
        .size_limit(COMPILED_BYTES_MAX)
        .build()
        .map_err(|_| "it is too large, or nested too deeply")
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use cartwheel_core::bucket::Bucket;

    use super::*;
    use crate::index::{IndexRequest, TermSelector};

    fn filter(field: &[u8], pattern: &[u8]) -> Result<TermFilter, String> {
        let bucket = Bucket {
            bucket_type: b"default".to_vec(),
            name: b"b".to_vec(),
        };
        let request = IndexRequest::new(bucket, field, &TermSelector::Range("a".into(), "z".into()));
        TermFilter::new(pattern, &request.expect("a query").query)
    }

    /// The expected results are PCRE's.
    #[test]
    fn patterns_match_bytes_as_in_pcre() {
        let cases: &[(&[u8], &[u8], &[u8])] = &[
            (br"^.*\|1980", b"M\xfcller|1980", b"M\n|1980"),
            (br"^[^|]+\|", b"\x01\xff|", b"|"),
            (br"^.{4}$", b"\xc3\xbc\xff\xfe", "üüüü".as_bytes()),
            (br"M\xfc", b"M\xfc", "Mü".as_bytes()),
            (b"M\xfc", b"M\xfc", "M\u{fffd}".as_bytes()),
            ("^ü+$".as_bytes(), b"\xc3\xbc\xbc", "üü".as_bytes()),
            ("^[ü]$".as_bytes(), b"\xbc", "ü".as_bytes()),
            (br"a\<b\>", b"a<b>", b"a b"),
            (br"^\w\d\s$", b"a1\x0b", "ü1 ".as_bytes()),
            (br"\v\h", b"\n\xa0", b"\x0bh"),
            (br"a$", b"a\n", b"a\n\n"),
            (br"a\z", b"a", b"a\n"),
            (br"^(\w+(,|$))+$", b"a,b\n", b"a,,b"),
            (br"^[a&&b]$", b"&", b"c"),
            (br"^[a~~b]$", b"~", b"c"),
            (br"^[+--]$", b",", b"."),
            (br"^[[a]]$", b"[]", b"a"),
            (br"^[]a-]$", b"-", b"b"),
            (br"(?i)^[^k][[:upper:]]$", b"ab", b"Kb"),
            (br"^(a(?i)b|c)d$", b"Cd", b"CD"),
            (br"(?s)a.+?b", b"a\nb", b"ab"),
            (br"^\Qa.\E+{x}$", b"a..{x}", b"ab{x}"),
            (br"\b{start}", b"a{start}", b"a"),
            (br"^(?<n>\0\012\x9\x{41}[\b])", b"\0\n\tA\x08", b""),
        ];
        for (pattern, matching, other) in cases {
            let filter = filter(b"f_bin", pattern).expect("a pattern");
            let admits = |term| {
                filter.admits(&Entry {
                    term: Bytes::copy_from_slice(term),
                    key: "k".into(),
                })
            };
            assert_eq!(
                (admits(matching), admits(other)),
                (true, false),
                "{}",
                pattern.escape_ascii()
            );
        }
    }

    #[test]
    fn what_cannot_be_read_as_in_pcre_is_refused() {
        let patterns = r"a*+a a++ a** a{2}{3} a{,3} a{3,2} a{70000} (?=a) (?<!a) (?>a) (a)\1 (?m)^a (?x)a (?u)a (?R) (*UTF8)a
            \pL \u0041 \x{100} \R \G a$\n (a$|b)c (a$){2} [:alpha:] [[:<:]] [[.a.]] [\d-z] [z-a] [a (a a) \ (a{999}){999}";
        let long = [
            "(".repeat(10_000),
            "a".repeat(PATTERN_BYTES_MAX + 1),
            "a\0b".to_owned(),
        ];
        for pattern in patterns.split_whitespace().chain(long.iter().map(String::as_str)) {
            let why = filter(b"f_bin", pattern.as_bytes()).expect_err(pattern);
            assert!(why.starts_with("Invalid term regular expression"), "{why}");
        }
    }

    #[test]
    fn the_key_is_matched_only_if_the_index_has_no_terms() {
        let entry = Entry {
            term: Bytes::new(),
            key: "k".into(),
        };
        let admits = |field, pattern| filter(field, pattern).expect("a pattern").admits(&entry);
        assert!(admits(b"$key", b"k") && admits(b"f_bin", b"^$"));
        assert!(!admits(b"f_bin", b"k"));
    }
}
