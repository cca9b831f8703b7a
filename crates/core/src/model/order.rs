//! Fast comparison of byte strings that are often empty.

use core::cmp::Ordering;

/// Equivalent to `a.cmp(b)`. An empty slice often has a dangling pointer, which makes `memcmp` a hundred
/// times slower on processors with masked loads.
#[inline]
pub(crate) fn compare_bytes(a: &[u8], b: &[u8]) -> Ordering {
    if a.is_empty() || b.is_empty() {
        a.len().cmp(&b.len())
    } else {
        a.cmp(b)
    }
}

#[cfg(test)]
mod tests {
    use alloc::string::String;

    use crate::model::listing::Entry;
    use crate::model::membership::{Contact, Share};

    cartwheel_laws::laws! {
        fn entries_contacts_and_shares_are_ordered_by_their_fields(a: (u8, u8), b: (u8, u8)) -> bool {
            let text = |number: u8| String::from(["", "a", "ab", "b"][usize::from(number % 4)]);
            let entry = |(term, key)| Entry { term: text(term).into(), key: text(key).into() };
            let contact = |(name, address)| Contact { name: text(name), address: text(address) };
            let share = |(weight, zone): (u8, u8)| Share { weight: u16::from(weight % 4), zone: text(zone) };
            let orders = [entry(a).cmp(&entry(b)), contact(a).cmp(&contact(b)), share(a).cmp(&share(b))];
            orders == [(a.0 % 4, a.1 % 4).cmp(&(b.0 % 4, b.1 % 4)); 3]
        }
    }
}
