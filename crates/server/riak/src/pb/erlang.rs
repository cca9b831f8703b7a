//! Formats terms like Erlang. Riak's error messages contain such terms, and clients compare the messages.

use crate::excerpt::start_of;

/// Formats a binary: `<<"text">>` if all bytes are printable, otherwise `<<1,2,3>>`.
pub fn binary(bytes: &[u8]) -> String {
    let (bytes, more) = start_of(bytes);
    let is_text = |byte: &u8| (0x20..0x7f).contains(byte);
    if !bytes.is_empty() && bytes.iter().all(is_text) {
        return format!("<<{:?}{more}>>", String::from_utf8_lossy(bytes));
    }
    let numbers: Vec<String> = bytes.iter().map(u8::to_string).collect();
    format!("<<{}{more}>>", numbers.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn binaries_are_formatted_like_riaks() {
        let formatted = [&b"bad"[..], b"say \"no\"", b"\x00\xff", b""].map(binary);
        assert_eq!(
            formatted,
            ["<<\"bad\">>", "<<\"say \\\"no\\\"\">>", "<<0,255>>", "<<>>"]
        );
    }
}
