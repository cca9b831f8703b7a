//! Reads many keys at once, but no more of their values than a page holds.

use cartwheel_core::{Answer, ClientOp, Key, ReadOptions};
use cartwheel_riak::serve::{Failure, Reply, Step};

use super::{CALLS_MAX, PAGE_BYTES_MAX, answer_of};
use crate::admin::error::AdminError;
use crate::clients::admission::{size_of_dropped_value, with_margin};
use crate::clients::api::new_request_id;
use crate::clients::connection::ClientConnection;

/// An exported value exists as a state, a record, base64 and JSON.
const COPIES: usize = 5;

type ReadResult = Result<Reply, Failure>;

impl ClientConnection {
    /// Must be called before a page's first read.
    pub(super) async fn reserve_page(&self) -> Result<(), AdminError> {
        Ok(self.memory.reserve(COPIES * PAGE_BYTES_MAX).await?)
    }

    /// Reads the first keys, as many as fit in an empty page, but at least one.
    pub(super) async fn read_first(&self, gets: &[(Key, ReadOptions)]) -> Result<Vec<Answer>, AdminError> {
        let mut bytes = match self.read_within(gets, PAGE_BYTES_MAX).await? {
            Batch::Read(answers) => return Ok(answers),
            Batch::FirstNeeds(bytes) => with_margin(bytes),
        };

        loop {
            self.memory.reserve(COPIES * bytes.max(PAGE_BYTES_MAX)).await?;
            match self.read_within(&gets[..1], bytes).await? {
                Batch::Read(answers) => return Ok(answers),
                Batch::FirstNeeds(needed) => bytes = with_margin(needed),
            }
        }
    }

    /// Reads the first keys, as many as fit in `room` bytes.
    pub(super) async fn read_more(
        &self,
        gets: &[(Key, ReadOptions)],
        room: usize,
    ) -> Result<Vec<Answer>, AdminError> {
        Ok(match self.read_within(gets, room).await? {
            Batch::Read(answers) => answers,
            Batch::FirstNeeds(_) => Vec::new(),
        })
    }

    /// Gives each key an equal share of `room`, and reads those again that have turned out to need more.
    async fn read_within(&self, gets: &[(Key, ReadOptions)], room: usize) -> Result<Batch, AdminError> {
        // Large values would only be read to be dropped.
        let is_large = |(key, _): &(Key, ReadOptions)| self.api.inspector.may_be_large(key);
        let gets = &gets[..gets.len().min(CALLS_MAX)];
        let gets = &gets[..gets.iter().position(is_large).unwrap_or(gets.len()).max(1)];

        let steps = gets.iter().map(|get| step(get, room / gets.len()));
        let mut results = self.call_each(steps.collect()).await?;
        let mut bytes = 0;
        let fitting = results.iter().take_while(|result| {
            bytes += size_of(result);
            bytes <= room
        });
        let count = fitting.count();
        if count == 0 {
            return Ok(Batch::FirstNeeds(size_of(&results[0])));
        }
        results.truncate(count);

        let dropped: Vec<usize> = (0..count)
            .filter(|index| size_of_dropped_value(&results[*index]).is_some())
            .collect();
        let again = |index: &usize| step(&gets[*index], with_margin(size_of(&results[*index])));
        let repeated = self.call_each(dropped.iter().map(again).collect()).await?;
        for (index, result) in dropped.into_iter().zip(repeated) {
            results[index] = result;
        }

        if let Some(bytes) = size_of_dropped_value(&results[0]) {
            return Ok(Batch::FirstNeeds(bytes));
        }
        let read = gets.iter().zip(results);
        let read = read.take_while(|(_, result)| size_of_dropped_value(result).is_none());
        let answers = read.map(|((key, _), result)| answer_of(&self.api, key, result));
        answers.collect::<Result<_, _>>().map(Batch::Read)
    }
}

enum Batch {
    /// Has at least one answer.
    Read(Vec<Answer>),
    FirstNeeds(usize),
}

fn step((key, options): &(Key, ReadOptions), bytes_max: usize) -> Step {
    Step::new(new_request_id(), key, ClientOp::Get(*options), None).reading_at_most(bytes_max)
}

fn size_of(result: &ReadResult) -> usize {
    match result {
        Ok(reply) => reply.answer.siblings.memory_bytes() as usize,
        Err(_) => size_of_dropped_value(result).unwrap_or(0),
    }
}
