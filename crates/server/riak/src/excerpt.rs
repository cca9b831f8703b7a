//! Keeps error messages short, however large the input that they quote.

const QUOTED_BYTES_MAX: usize = 1_000;
/// The part of a long message that is kept at each end. The end usually says what to do.
const END_BYTES: usize = 2_000;

/// Returns the part of `input` that a message quotes, and an ellipsis if there is more.
pub(crate) fn start_of(input: &[u8]) -> (&[u8], &'static str) {
    if input.len() > QUOTED_BYTES_MAX {
        (&input[..QUOTED_BYTES_MAX], "...")
    } else {
        (input, "")
    }
}

/// Leaves out the middle of a long error message.
pub fn shorten(message: String) -> String {
    if message.len() <= 2 * END_BYTES {
        return message;
    }
    let start = &message[..message.floor_char_boundary(END_BYTES)];
    let end = &message[message.ceil_char_boundary(message.len() - END_BYTES)..];
    format!("{start}...{end}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_message_keeps_both_ends() {
        assert_eq!(shorten("short".into()), "short");
        let short = shorten(format!("bad: {}; try again", "€".repeat(1 << 20)));
        assert!(short.starts_with("bad: €") && short.ends_with("€; try again"));
        assert!(short.len() <= 2 * END_BYTES + 3);
    }
}
