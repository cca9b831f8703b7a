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

pub fn counted(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// Returns `number` followed by the words that agree with it, such as `1 key differs` or `2 keys differ`.
pub fn plural(number: u64, one: &str, many: &str) -> String {
    format!("{number} {}", if number == 1 { one } else { many })
}

/// Formats `value` with `Debug`, but shows each list of printable bytes as a string. The names of buckets,
/// types and properties are such lists.
pub fn readable(value: &impl std::fmt::Debug) -> String {
    let as_name = |piece: &str| {
        let (list, rest) = piece.split_once(']')?;
        let bytes: Vec<u8> = list.split(", ").map(str::parse).collect::<Result<_, _>>().ok()?;
        let name = String::from_utf8(bytes)
            .ok()
            .filter(|name| !name.contains(char::is_control))?;
        Some(format!("{name:?}{rest}"))
    };
    let text = format!("{value:?}");
    let mut pieces = text.split('[');
    let start = pieces.next().unwrap_or_default().to_owned();
    pieces.fold(start, |all, piece| {
        all + &as_name(piece).unwrap_or_else(|| format!("[{piece}"))
    })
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
