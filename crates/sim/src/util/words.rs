//! Formatting of times and lists for reports, recordings and oracles.

/// Formats a time in seconds with milliseconds, such as `2.310 s`.
pub fn seconds(ns: u64) -> String {
    format!("{}.{:03} s", ns / 1_000_000_000, ns / 1_000_000 % 1_000)
}

/// Formats a time in milliseconds with two decimals, such as `2.31 ms`.
pub fn milliseconds(us: u64) -> String {
    format!("{}.{:02} ms", us / 1_000, us % 1_000 / 10)
}

pub fn join(items: impl IntoIterator<Item = impl ToString>, separator: &str) -> String {
    items
        .into_iter()
        .map(|item| item.to_string())
        .collect::<Vec<_>>()
        .join(separator)
}

/// The length of the longest list that [`and`] names in full.
const NAMED_MAX: usize = 7;

/// Returns a list such as `n1, n2 and n3`. The tail of a long list is replaced with a count.
pub fn and(items: impl IntoIterator<Item = impl ToString>) -> String {
    let mut items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    if items.len() > NAMED_MAX {
        let others = format!("{} others", items.len() - (NAMED_MAX - 1));
        items.splice(NAMED_MAX - 1.., [others]);
    }

    match items.pop() {
        Some(last) if !items.is_empty() => format!("{} and {last}", items.join(", ")),
        last => last.unwrap_or_default(),
    }
}

/// Returns `number` followed by a noun with a regular plural, such as `1 key` or `2 keys`.
pub fn counted(number: usize, noun: &str) -> String {
    let suffix = if number == 1 { "" } else { "s" };
    format!("{number} {noun}{suffix}")
}

/// Returns `number` followed by the words that agree with it, such as `1 key differs` or `2 keys differ`.
pub fn plural(number: u64, one: &str, many: &str) -> String {
    let words = if number == 1 { one } else { many };
    format!("{number} {words}")
}

/// Formats `value` with `Debug`, but shows each list of printable bytes as a string. The names of buckets,
/// types and properties are such lists.
pub fn readable(value: &impl std::fmt::Debug) -> String {
    let text = format!("{value:?}");
    let mut pieces = text.split('[');
    let mut readable = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        if let Some((list, rest)) = piece.split_once(']')
            && let Some(name) = printable_bytes(list)
        {
            readable += &format!("{name:?}{rest}");
        } else {
            readable += &format!("[{piece}");
        }
    }
    readable
}

/// Decodes a list such as `104, 105`, if it is UTF-8 without control characters.
fn printable_bytes(list: &str) -> Option<String> {
    let bytes: Vec<u8> = list.split(", ").map(str::parse).collect::<Result<_, _>>().ok()?;
    String::from_utf8(bytes)
        .ok()
        .filter(|text| !text.contains(char::is_control))
}

#[cfg(test)]
mod tests {
    #[test]
    fn names_are_strings_and_other_lists_stay_lists() {
        assert_eq!(
            super::readable(&[&b"carts"[..], &[1, 2], &[]]),
            r#"["carts", [1, 2], []]"#
        );
    }
}
