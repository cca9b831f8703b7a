//! Limits how many large records the store reads at a time, for this node's clients and its peers alike. Otherwise
//! each of its reader threads could hold one, and reads of small records would wait for a thread.

use std::collections::VecDeque;

use cartwheel_core::storage::{StorageCompletion, StorageRequest, Ticket};

const RUNNING_MAX: usize = 4;

#[derive(Debug, Default)]
pub struct LargeReads {
    running: Vec<Ticket>,
    waiting: VecDeque<StorageRequest>,
}

impl LargeReads {
    /// Returns `read` if it may start now.
    pub fn admit(&mut self, read: StorageRequest) -> Option<StorageRequest> {
        if self.running.len() == RUNNING_MAX {
            self.waiting.push_back(read);
            return None;
        }
        self.running.push(read.ticket);
        Some(read)
    }

    /// Returns the read that may start in place of the one that has completed.
    pub fn on_completion(&mut self, completion: &StorageCompletion) -> Option<StorageRequest> {
        let StorageCompletion::Read { ticket, .. } = completion else {
            return None;
        };
        let index = self.running.iter().position(|running| running == ticket)?;
        self.running.swap_remove(index);
        let next = self.waiting.pop_front()?;
        self.admit(next)
    }
}

#[cfg(test)]
mod tests {
    use cartwheel_core::Key;
    use cartwheel_core::storage::StorageOp;
    use cartwheel_core::version::Siblings;

    use super::*;

    #[test]
    fn each_completion_of_a_large_read_starts_the_next() {
        let mut reads = LargeReads::default();
        let started = (0..6).filter_map(|number| {
            let key = Key::new(b"photos", b"cat");
            reads.admit(StorageRequest {
                ticket: Ticket(number),
                op: StorageOp::Read { key },
            })
        });
        assert_eq!(started.count(), RUNNING_MAX);

        let next = [99, 2, 4, 0].map(|number| {
            let completion = StorageCompletion::Read {
                ticket: Ticket(number),
                result: Ok(Siblings::default()),
            };
            reads.on_completion(&completion).map(|read| read.ticket.0)
        });
        assert_eq!(next, [None, Some(4), Some(5), None]);
    }
}
