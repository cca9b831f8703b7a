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
    items.into_iter().map(|item| item.to_string()).collect::<Vec<_>>().join(separator)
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
