//! Escaping of user-supplied bytes, so that they cannot control a terminal or forge a log line.

use cartwheel_core::Key;

const NAME_CHARS_MAX: usize = 200;

/// Keeps printable characters of any script and escapes everything else. Truncates with `…` after `chars_max`
/// characters.
pub fn printable(bytes: &[u8], chars_max: usize) -> String {
    let escape = |char: char| match char {
        '"' | '\'' => char.to_string(),
        other => other.escape_debug().to_string(),
    };
    let mut pieces = bytes.utf8_chunks().flat_map(|chunk| {
        let valid = chunk.valid().chars().map(escape);
        let invalid = chunk.invalid().iter().map(|byte| format!("\\x{byte:02x}"));
        valid.chain(invalid)
    });

    let text: String = pieces.by_ref().take(chars_max).collect();
    if pieces.next().is_some() {
        text + "…"
    } else {
        text
    }
}

/// Returns `BUCKET/KEY`, or `TYPE/BUCKET/KEY`.
pub fn printable_key(key: &Key) -> String {
    let bucket_type = Some(key.bucket_type()).filter(|name| *name != Key::DEFAULT_TYPE);
    let names = bucket_type.into_iter().chain([key.bucket(), key.key()]);
    names
        .map(|name| printable(name, NAME_CHARS_MAX))
        .collect::<Vec<_>>()
        .join("/")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_printable_characters_stay_as_they_are() {
        assert_eq!(printable("\"Käse\" 牛".as_bytes(), 8), "\"Käse\" 牛");
        assert_eq!(printable(b"a\n\x1b[2J\xff\\", 8), r"a\n\u{1b}[2J\xff\\");
        assert_eq!(printable("a\u{202e}bc".as_bytes(), 3), r"a\u{202e}b…");
    }
}
