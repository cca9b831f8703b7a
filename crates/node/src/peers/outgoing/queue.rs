//! The queue of each peer is limited. When it is full, background messages are dropped first.

use std::collections::{BTreeMap, VecDeque};

use cartwheel_core::internal::Message;
use cartwheel_core::listing::ListingMessage;
use cartwheel_core::message::{ForwardMessage, ReplicaMessage};

/// Returns the kind of a message, for counting, and whether it is a background message: such a message is repeated
/// later, and no client waits for it. The delivery of a hint uses an ordinary replica write, and counts as one.
fn classify(message: &Message) -> (&'static str, bool) {
    match message {
        Message::Replica(ReplicaMessage::Confirm { .. }) => ("handoff", true),
        Message::Replica(_) => ("replica", false),
        Message::Forward(_) => ("forward", false),
        Message::Liveness(_) | Message::Lease(_) => ("liveness", false),
        Message::AntiEntropy(_) => ("anti_entropy", true),
        Message::Membership(_) => ("gossip", true),
        Message::Reap(_) => ("reap", true),
        Message::Swim(_) => ("swim", false),
        Message::Coverage(_) => ("coverage", false),
    }
}

/// The maximum size of all values in the queue, in bytes. One message that is larger by itself does not count.
const BYTES_MAX: u64 = 128 << 20;

/// Returns the memory that the values in `message` need. The rest of a message is small, and limited by the number of
/// queued messages.
fn value_bytes(message: &Message) -> u64 {
    match message {
        Message::Replica(
            ReplicaMessage::Write { siblings, .. } | ReplicaMessage::ReadReply { result: Ok(siblings), .. },
        ) => siblings.value_bytes(),
        Message::Forward(ForwardMessage::Request { value, .. } | ForwardMessage::Offer { value, .. }) => {
            value.value_bytes()
        }
        Message::Forward(ForwardMessage::Reply { result: Ok(answer), .. }) => answer.siblings.value_bytes(),
        Message::Coverage(ListingMessage::Answer { result: Ok(page), .. }) => {
            page.entries.iter().map(|entry| entry.bytes() as u64).sum()
        }
        _ => 0,
    }
}

/// Keeps foreground and background messages apart. Each message has a sequence number, so that all messages are sent in
/// the order in which they were queued.
#[derive(Debug, Default)]
pub(crate) struct Queue {
    foreground: VecDeque<(u64, Message)>,
    background: VecDeque<(u64, Message)>,
    last_sequence: u64,
    bytes: u64,
    /// The size of the queued message that exceeds the limit by itself, or 0.
    oversized_bytes: u64,
    pub dropped: BTreeMap<&'static str, u64>,
}

impl Queue {
    pub fn len(&self) -> usize {
        self.foreground.len() + self.background.len()
    }

    /// If the queue has more than `max` messages after the push, it drops the oldest background message. If there
    /// is none, it drops the oldest message, because the sender of that message has waited longest, and gives up first.
    /// If the values take too much memory, the queue drops the oldest foreground messages, because only they can have
    /// values.
    pub fn push(&mut self, message: Message, max: usize) {
        self.last_sequence += 1;
        let bytes = value_bytes(&message);
        if bytes > BYTES_MAX {
            if self.oversized_bytes > 0 {
                return self.count(&message);
            }
            self.oversized_bytes = bytes;
        }
        self.bytes += bytes;
        let entry = (self.last_sequence, message);
        let (_, is_background) = classify(&entry.1);
        let queue = if is_background { &mut self.background } else { &mut self.foreground };
        queue.push_back(entry);
        if self.len() > max {
            let oldest = self.background.pop_front().or_else(|| self.foreground.pop_front());
            self.drop_one(oldest);
        }
        while self.bytes - self.oversized_bytes > BYTES_MAX && !self.foreground.is_empty() {
            let oldest = self.foreground.pop_front();
            self.drop_one(oldest);
        }
    }

    fn drop_one(&mut self, entry: Option<(u64, Message)>) {
        let Some((_, message)) = entry else { return };
        self.release(&message);
        self.count(&message);
    }

    fn release(&mut self, message: &Message) {
        let bytes = value_bytes(message);
        self.bytes -= bytes;
        if bytes > BYTES_MAX {
            self.oversized_bytes = 0;
        }
    }

    pub fn pop(&mut self) -> Option<Message> {
        let first =
            |queue: &VecDeque<(u64, Message)>| queue.front().map_or(u64::MAX, |(sequence, _)| *sequence);
        let next = if first(&self.background) < first(&self.foreground) {
            self.background.pop_front()
        } else {
            self.foreground.pop_front()
        };
        let (_, message) = next?;
        self.release(&message);
        Some(message)
    }

    pub fn clear(&mut self) {
        while let Some(message) = self.pop() {
            self.count(&message);
        }
    }

    pub fn count(&mut self, message: &Message) {
        let (kind, _) = classify(message);
        *self.dropped.entry(kind).or_default() += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    use bytes::Bytes;
    use cartwheel_core::id::{OpId, RequestId};
    use cartwheel_core::membership::ClusterDigest;
    use cartwheel_core::message::{LivenessMessage, MembershipMessage};
    use cartwheel_core::version::{Context, Expiry, Value};
    use cartwheel_core::{Key, Needs};

    const PING: Message = Message::Liveness(LivenessMessage::Ping);
    const PONG: Message = Message::Liveness(LivenessMessage::Pong);

    fn gossip(number: u64) -> Message {
        Message::Membership(MembershipMessage::Digest { digest: ClusterDigest(number.into()), ready: true })
    }

    fn swim(text: &'static str) -> Message {
        Message::Swim(Bytes::from_static(text.as_bytes()))
    }

    fn rest(queue: &mut Queue) -> Vec<Message> {
        std::iter::from_fn(|| queue.pop()).collect()
    }

    #[test]
    fn messages_are_sent_in_the_order_in_which_they_were_queued() {
        let mut queue = Queue::default();
        let messages = [PING, gossip(1), PONG, gossip(2), gossip(3), swim("a")];
        messages.iter().for_each(|message| queue.push(message.clone(), 10));
        assert_eq!(rest(&mut queue), messages);
        assert!(queue.dropped.is_empty());
    }

    #[test]
    fn the_size_of_values_is_limited_even_for_few_messages() {
        let value = Bytes::from(vec![0; 129 << 20]);
        let put = |number: u64| {
            let value = if number < 10 { value.slice(..40 << 20) } else { value.clone() };
            Message::Forward(ForwardMessage::Request {
                op: OpId(number),
                request: RequestId(number.into()),
                key: Key::new(b"b", b"k"),
                context: Context::default(),
                value: Value::Data(value).into(),
                needs: Needs { n: 3, total: 2, homes: 0, sloppy: true },
                time_left: Duration::ZERO,
                expiry: Expiry::NEVER,
            })
        };
        let mut queue = Queue::default();
        queue.push(gossip(1), 100);
        (1..=5).for_each(|number| queue.push(put(number), 100));
        assert_eq!(queue.dropped, BTreeMap::from([("forward", 2)]));
        assert_eq!(rest(&mut queue), [gossip(1), put(3), put(4), put(5)]);
        assert_eq!(queue.bytes, 0);
        [10, 1, 11, 2].into_iter().for_each(|number| queue.push(put(number), 100));
        assert_eq!(rest(&mut queue), [put(10), put(1), put(2)], "one merged state of any size gets through");
        (1..=5).for_each(|number| queue.push(put(number), 2));
        queue.clear();
        assert_eq!(queue.bytes, 0);
    }

    #[test]
    fn a_full_queue_drops_the_oldest_background_message_or_else_the_oldest_one() {
        let mut queue = Queue::default();
        for message in [PING, gossip(1), gossip(2), PONG, swim("a")] {
            queue.push(message, 4);
        }
        assert_eq!(queue.dropped, BTreeMap::from([("gossip", 1)]));
        for message in [swim("b"), swim("c")] {
            queue.push(message, 4);
        }
        assert_eq!(queue.dropped, BTreeMap::from([("gossip", 2), ("liveness", 1)]));
        queue.push(gossip(3), 4);
        assert_eq!(
            rest(&mut queue),
            [PONG, swim("a"), swim("b"), swim("c")],
            "gossip displaces no other message"
        );
        assert_eq!(queue.dropped["gossip"], 3);
    }
}
