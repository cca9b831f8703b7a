//! The current faults of each link, shared by the network, its detour and the clients.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

/// A fault on one link. `Slow` preserves packet order. `Late` delays some packets by a mean of `by`, so that
/// others can overtake them.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum LinkFault {
    Cut,
    Slow(Duration),
    Late { percent: u32, by: Duration },
    Lossy { per_million: u32 },
}

/// A directed link: the 0-based numbers of the sender and the receiver.
pub type Link = (u32, u32);

#[derive(Clone, Debug, Default)]
pub struct LinkFaults(Arc<Mutex<BTreeMap<Link, Vec<LinkFault>>>>);

impl LinkFaults {
    pub fn add(&self, links: &[Link], fault: LinkFault) {
        let mut faults = self.0.lock();
        for link in links {
            faults.entry(*link).or_default().push(fault);
        }
    }

    pub fn remove(&self, links: &[Link], fault: LinkFault) {
        let mut faults = self.0.lock();
        for link in links {
            let Some(link_faults) = faults.get_mut(link) else {
                continue;
            };
            if let Some(index) = link_faults.iter().position(|one| *one == fault) {
                link_faults.remove(index);
            }
            if link_faults.is_empty() {
                faults.remove(link);
            }
        }
    }

    /// Removes all faults, and returns the links that had any.
    pub fn clear(&self) -> Vec<Link> {
        std::mem::take(&mut *self.0.lock()).into_keys().collect()
    }

    pub fn of(&self, link: Link) -> Vec<LinkFault> {
        self.0.lock().get(&link).cloned().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_fault_is_removed_separately() {
        let faults = LinkFaults::default();
        let links = [(0, 1), (1, 0)];
        let slow = LinkFault::Slow(Duration::from_millis(1));
        let cut = LinkFault::Cut;
        faults.add(&links, slow);
        faults.add(&links[..1], cut);
        faults.add(&links[..1], cut);
        faults.remove(&links, cut);
        assert_eq!(faults.of((0, 1)), [slow, cut]);
        faults.remove(&links, slow);
        assert_eq!(faults.of((1, 0)), []);
        assert_eq!(faults.clear(), [(0, 1)]);
    }
}
