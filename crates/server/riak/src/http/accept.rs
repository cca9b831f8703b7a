//! Selects the format of a response from the `Accept` and `Accept-Encoding` headers.

use http::HeaderMap;
use http::header::{ACCEPT, ACCEPT_ENCODING, HeaderName};

/// The ranges of an `Accept` or `Accept-Encoding` header with their qualities, most preferred first. If there
/// are none, the client accepts everything.
///
/// Among ranges of equal quality, the last one is preferred, as in Riak. Riak's PHP client sends
/// `*/*, multipart/mixed`, and needs siblings as `multipart/mixed`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct AcceptHeader(Vec<(u16, String)>);

impl AcceptHeader {
    pub fn media_types(headers: &HeaderMap) -> Self {
        Self::parse(headers, &ACCEPT)
    }

    pub fn encodings(headers: &HeaderMap) -> Self {
        Self::parse(headers, &ACCEPT_ENCODING)
    }

    fn parse(headers: &HeaderMap, name: &HeaderName) -> Self {
        let mut ranges: Vec<(u16, String)> = headers
            .get_all(name)
            .iter()
            .filter_map(|value| value.to_str().ok())
            .flat_map(|value| value.split(','))
            .filter_map(range)
            .collect();

        // The sort is stable, so reversing first makes the last of equal ranges win.
        ranges.reverse();
        ranges.sort_by_key(|&(quality, _)| std::cmp::Reverse(quality));
        Self(ranges)
    }

    /// Returns the offer that the client prefers. Without a preference, this is the first offer.
    pub fn choose<'a>(&self, offers: &[&'a str]) -> Option<&'a str> {
        if self.0.is_empty() {
            return offers.first().copied();
        }
        self.0.iter().find_map(|(_, range)| {
            let mut offers = offers.iter().copied();
            offers.find(|offer| admits(range, offer) && !self.refuses(offer))
        })
    }

    /// Returns whether the most specific range that covers `offer` has the quality 0.
    pub fn refuses(&self, offer: &str) -> bool {
        let covering = self.0.iter().filter(|(_, range)| admits(range, offer));
        let most_specific = covering.min_by_key(|(_, range)| (range.starts_with('*'), range.ends_with('*')));
        most_specific.is_some_and(|(quality, _)| *quality == 0)
    }

    pub fn admits(&self, offer: &str) -> bool {
        self.choose(&[offer]).is_some()
    }
}

/// Parses a range and its quality in thousandths: `text/html;q=0.5` becomes `(500, "text/html")`.
fn range(text: &str) -> Option<(u16, String)> {
    let mut parts = text.split(';').map(str::trim);
    let range = parts
        .next()
        .filter(|range| !range.is_empty())?
        .to_ascii_lowercase();
    let quality = parts
        .find_map(|part| part.strip_prefix(['q', 'Q'])?.strip_prefix('='))
        .map_or(1000, thousandths);
    Some((quality, range))
}

/// Converts a quality to thousandths: `0.25` becomes 250. An invalid number counts as 1, so that a client
/// with a malformed preference still gets a response.
fn thousandths(quality: &str) -> u16 {
    let (whole, fraction) = quality.split_once('.').unwrap_or((quality, ""));
    let digits: String = fraction.chars().chain("000".chars()).take(3).collect();
    match (whole, digits.parse()) {
        ("0", Ok(thousandths)) => thousandths,
        _ => 1000,
    }
}

fn admits(range: &str, offer: &str) -> bool {
    let offer = offer
        .split(';')
        .next()
        .unwrap_or(offer)
        .trim()
        .to_ascii_lowercase();
    match range.split_once('/') {
        None => range == "*" || range == offer,
        Some(("*", "*")) => true,
        Some((kind, "*")) => offer.split('/').next() == Some(kind),
        Some(_) => range == offer,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn chosen(accept: &str) -> Option<&'static str> {
        let headers = HeaderMap::from_iter([(ACCEPT, accept.parse().expect("a header value"))]);
        AcceptHeader::media_types(&headers).choose(&["text/plain", "multipart/mixed"])
    }

    #[test]
    fn the_preferred_media_type_is_chosen() {
        assert_eq!(
            AcceptHeader::media_types(&HeaderMap::new()).choose(&["a/b", "c/d"]),
            Some("a/b")
        );
        assert_eq!(chosen("*/*"), Some("text/plain"));
        assert_eq!(chosen("multipart/mixed"), Some("multipart/mixed"));
        assert_eq!(
            chosen("multipart/mixed, application/json, */*;q=0.5"),
            Some("multipart/mixed")
        );
        assert_eq!(
            chosen("multipart/*;q=0.2, text/plain; q=0.1"),
            Some("multipart/mixed")
        );
        assert_eq!(
            chosen("Text/*;Q=0.1, Multipart/Mixed;q=0.2"),
            Some("multipart/mixed"),
            "case is ignored"
        );
        assert_eq!(
            chosen("*/*, multipart/mixed"),
            Some("multipart/mixed"),
            "the last one of equal ranges"
        );
        assert_eq!(chosen("multipart/mixed, */*"), Some("text/plain"));
        assert_eq!(chosen("application/json"), None);
    }

    #[test]
    fn a_quality_of_zero_refuses_unless_a_narrower_range_accepts() {
        assert_eq!(chosen("*/*;q=0"), None);
        assert_eq!(chosen("text/plain;q=0, */*"), Some("multipart/mixed"));
        assert_eq!(chosen("text/*;q=0.0, text/plain;q=0.1"), Some("text/plain"));

        let headers =
            HeaderMap::from_iter([(ACCEPT_ENCODING, "gzip;q=0, *".parse().expect("a header value"))]);
        let encodings = AcceptHeader::encodings(&headers);
        assert!(!encodings.admits("gzip") && encodings.admits("br"));
    }
}
