//! Delta debugging, which finds a small part of a list that still causes a failure.

/// Removes as much as possible from a list of length `len`.
///
/// Tries to remove halves first, then smaller parts, down to `part_min` items. Each pass starts at the end,
/// where items are most likely to be unnecessary. `remove` returns whether it removed the given range from
/// the list.
///
/// This is Zeller's ddmin algorithm without the step that tests each part on its own.
pub fn remove_parts(mut len: usize, part_min: usize, mut remove: impl FnMut(std::ops::Range<usize>) -> bool) {
    let mut part = len.div_ceil(2).max(1);
    while len > 0 {
        let mut end = len;
        while end > 0 {
            let start = end.saturating_sub(part);
            if remove(start..end) {
                len -= end - start;
            }
            end = start;
        }

        if part <= part_min.max(1) {
            break;
        }
        part = (part / 2).max(1);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    cartwheel_laws::laws! {
        /// If a list fails as long as it has all `needed` items, exactly those items remain.
        fn exactly_the_needed_items_remain(len: u8, needed: Vec<u8>) -> bool {
            let needed: Vec<u8> = needed.into_iter().filter(|item| *item < len).collect();
            let mut list: Vec<u8> = (0..len).collect();
            remove_parts(list.len(), 1, |part| {
                let rest: Vec<u8> = [&list[..part.start], &list[part.end..]].concat();
                let fails = needed.iter().all(|item| rest.contains(item));
                if fails {
                    list = rest;
                }
                fails
            });
            list.iter().all(|item| needed.contains(item)) && needed.iter().all(|item| list.contains(item))
        }
    }
}
