//! Delta streams: the messages of one connection, or the inputs of one segment of a recording.
//!
//! Both ends keep the last large value of each key in a *slot*. The writer decides what the slots hold, so it
//! knows which bases the reader has, and the reader never has to ask. Every delta must be read, and deltas
//! for the same slot must be read in order.
//!
//! For example, the first write of a large set carries the whole set, and names slot 1. The next write of
//! that key names slot 1 again, and carries only the added element. When the writer evicts the set, it tells
//! the reader in a later delta to free the slot.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use cartwheel_core::Input;
use cartwheel_core::datatype::DataType;
use cartwheel_core::message::{ForwardMessage, Message, ReplicaMessage};
use cartwheel_core::storage::StorageCompletion;
use cartwheel_core::version::{Actor, Dot, Siblings};

use super::{
    LargeValue, Selector, ValueForm, decode_delta, decode_value, encode_difference, has_large_value,
    is_delta, put_delta, request_ids, request_log, values, with_large_values, without_values,
};
use crate::error::DecodeError;
use crate::large_cache::LargeCache;
use crate::{decode_input, decode_message, encode_input, encode_message, put_message};

/// The memory limit for the slots of a stream, not counting their largest value.
pub const BASES_BYTES_MAX: u64 = 64 << 20;

/// The memory that is charged for the slot of a value that is not large. It keeps the number of slots small.
const SLOT_BYTES_MIN: u64 = 64 << 10;

fn slot_bytes(value: &DataType) -> u64 {
    if value.is_large() {
        value.memory_bytes()
    } else {
        value.memory_bytes().max(SLOT_BYTES_MIN)
    }
}

fn is_large_or_has_ids(value: &DataType) -> bool {
    value.is_large() || request_log::is_long(value) || request_ids::has_many(value)
}

/// Matches the messages that carry a single state, and binds that state.
macro_rules! message_with {
    ($state:ident) => {
        Message::Replica(
            ReplicaMessage::Write { siblings: $state, .. }
                | ReplicaMessage::ReadReply {
                    result: Ok($state),
                    ..
                },
        ) | Message::Forward(ForwardMessage::Reply {
            result: Ok(cartwheel_core::Answer { siblings: $state, .. }),
            ..
        })
    };
}

/// Like `message_with`, for inputs.
macro_rules! input_with {
    ($state:ident) => {
        Input::Peer {
            message: message_with!($state),
            ..
        } | Input::Storage(
            StorageCompletion::Read {
                result: Ok($state),
                ..
            } | StorageCompletion::Applied {
                result: Ok(Ok(cartwheel_core::Change { siblings: $state, .. })),
                ..
            },
        )
    };
}

#[derive(Clone, Debug)]
pub struct DeltaWriter {
    /// An actor belongs to one key and is never removed from a clock, so any actor in a value's clock
    /// identifies its slot.
    slots: LargeCache<Actor, (u64, Arc<DataType>)>,
    /// Incremented before each use, so the first slot is 1.
    next_slot: u64,
    shares_ids: bool,
    /// The slots that the reader has yet to be told to free.
    evicted: Vec<u64>,
}

/// The result of [`DeltaWriter::plan`].
#[derive(Clone, Debug, Default)]
pub struct DeltaPlan {
    /// The estimated size of the full values and deltas.
    pub bytes: u64,
    /// The slots that hold the bases of the deltas.
    pub slots: Vec<u64>,
}

impl Default for DeltaWriter {
    fn default() -> Self {
        Self::with_limit(BASES_BYTES_MAX)
    }
}

impl DeltaWriter {
    /// Creates a writer with a memory limit for its slots, which must not exceed [`BASES_BYTES_MAX`].
    pub fn with_limit(bytes_max: u64) -> Self {
        Self {
            slots: LargeCache::new(bytes_max),
            next_slot: 0,
            evicted: Vec::new(),
            shares_ids: false,
        }
    }

    /// Also encodes the request IDs of counters as deltas, and the logs of values that are not large.
    #[must_use]
    pub fn sharing_request_ids(self) -> Self {
        Self {
            shares_ids: true,
            ..self
        }
    }

    fn selector(&self) -> Selector {
        if self.shares_ids {
            is_large_or_has_ids
        } else {
            DataType::is_large
        }
    }

    /// Returns the memory used by the bases. If there are none, the next delta does not depend on earlier
    /// ones.
    pub fn bases_bytes(&self) -> u64 {
        self.slots.bytes()
    }

    /// Makes future deltas independent of all earlier ones.
    pub fn forget_bases(&mut self) {
        self.evicted.extend(self.slots.drain().map(|(slot, _)| slot));
    }

    /// Returns the state that `message` carries, if it is a kind of message that can be delta-encoded.
    pub fn state_of(message: &Message) -> Option<&Siblings> {
        if let message_with!(state) = message {
            Some(state)
        } else {
            None
        }
    }

    /// Returns whether [`put_message`](Self::put_message) would delta-encode `message`.
    pub fn writes_delta(&self, message: &Message) -> bool {
        Self::state_of(message).is_some_and(|state| values(state, self.selector()).next().is_some())
    }

    /// Returns whether some writer would delta-encode `message`.
    pub fn may_use_delta(message: &Message) -> bool {
        Self::state_of(message).is_some_and(|state| values(state, is_large_or_has_ids).next().is_some())
    }

    /// Returns whether every writer would delta-encode `message`, because it has a large value.
    pub fn uses_delta(message: &Message) -> bool {
        matches!(message, message_with!(state) if has_large_value(state))
    }

    /// Returns what the large values of `message` would cost if it were written now.
    pub fn plan(&mut self, message: &Message) -> DeltaPlan {
        let mut plan = DeltaPlan::default();
        let message_with!(state) = message else {
            return plan;
        };

        plan.bytes = state.value_bytes();
        for (dot, value) in values(state, self.selector()) {
            plan.bytes -= value.value_bytes();
            let actor = self.actor_of_slot(dot, value, state);
            let Some((slot, base)) = self.slots.get(&actor) else {
                plan.bytes += value.size_bytes() + value.request_log().bytes();
                continue;
            };

            plan.slots.push(*slot);
            let (value, _) = &request_log::split(value, base);
            plan.bytes += value.request_log().bytes();
            if self.shares_ids
                && let Some((_, bytes)) = request_ids::encode_if_smaller(value, base)
            {
                plan.bytes += bytes;
            } else {
                plan.bytes += value.differing_bytes(base);
            }
        }
        plan
    }

    /// Appends the message to `out`, and returns the slots that it fills. A message without large values gets
    /// its ordinary encoding.
    ///
    /// The message may overtake deltas that are still in flight, unless they fill a slot in its
    /// [plan](Self::plan). `is_busy` identifies their slots, which must not be freed yet.
    pub fn put_message(
        &mut self,
        out: &mut BytesMut,
        message: &Message,
        is_busy: impl Fn(u64) -> bool,
    ) -> Vec<u64> {
        if !self.writes_delta(message) {
            put_message(out, message);
            return Vec::new();
        }

        let mut rest = message.clone();
        let message_with!(state) = &mut rest else {
            unreachable!("a delta has a state")
        };
        let values = self.take_values(state, is_busy);

        let slots = values.iter().map(|value| value.slot).collect();
        put_delta(out, encode_message(&rest), values);
        slots
    }

    /// Encodes an input as a delta. Returns `None` if it has no values that are worth one.
    pub fn encode_input(&mut self, input: &Input) -> Option<Vec<u8>> {
        if !matches!(input, input_with!(state) if values(state, self.selector()).next().is_some()) {
            return None;
        }

        let mut rest = input.clone();
        let input_with!(state) = &mut rest else {
            return None;
        };
        let values = self.take_values(state, |_| false);

        let mut bytes = Vec::new();
        put_delta(&mut bytes, encode_input(&rest).into(), values);
        Some(bytes)
    }

    /// Encodes the selected values of `state`, and leaves placeholders in it.
    fn take_values(&mut self, state: &mut Siblings, is_busy: impl Fn(u64) -> bool) -> Vec<LargeValue> {
        let mut encoded = Vec::new();
        for (dot, value) in values(state, self.selector()) {
            let actor = self.actor_of_slot(dot, value, state);
            encoded.push(self.encode_value(actor, dot, value, &is_busy));
        }
        *state = without_values(state, self.selector());
        encoded
    }

    /// Returns the actor under which the slot of `value` is found, or that of `dot` if it has no slot yet.
    fn actor_of_slot(&mut self, dot: Dot, value: &DataType, state: &Siblings) -> Actor {
        // The best base is the previous version of the same actor. Each sibling has forgotten request IDs that the
        // others still have, and is usually sent again unchanged. But a large value is not worth a second slot.
        if !value.is_large() && (state.versions().len() > 1 || self.slots.get(&dot.actor).is_some()) {
            return dot.actor;
        }

        let mut actors = value.clock().entries().iter().map(|dot| dot.actor);
        actors
            .find(|actor| self.slots.get(actor).is_some())
            .unwrap_or(dot.actor)
    }

    /// Encodes `value` against the base in the slot of `actor`, if there is one, and makes it the new base.
    fn encode_value(
        &mut self,
        actor: Actor,
        dot: Dot,
        value: &Arc<DataType>,
        is_busy: impl Fn(u64) -> bool,
    ) -> LargeValue {
        let (slot, form, shared_requests) = if let Some((slot, base)) = self.slots.get(&actor) {
            let (rest, shared_requests) = request_log::split(value, base);
            let form = if self.shares_ids
                && let Some((shared, _)) = request_ids::encode_if_smaller(&rest, base)
            {
                ValueForm::SharedIds(Box::new(shared))
            } else {
                encode_difference(&rest, base)
                    .unwrap_or_else(|| ValueForm::Whole(Arc::new(rest.into_owned())))
            };
            (*slot, form, shared_requests)
        } else {
            self.next_slot += 1;
            (self.next_slot, ValueForm::Whole(Arc::clone(value)), None)
        };

        let evicted = self
            .slots
            .insert(actor, (slot, Arc::clone(value)), slot_bytes(value));
        self.evicted
            .extend(evicted.into_iter().map(|(_, (slot, _))| slot));

        // A slot that a delta in flight still fills stays in `evicted`, and is freed by a later delta.
        let free_slots = self.evicted.extract_if(.., |slot| !is_busy(*slot)).collect();
        LargeValue {
            dot,
            form,
            slot,
            free_slots,
            shared_requests,
        }
    }
}

#[derive(Clone, Debug)]
pub struct DeltaReader {
    slots: LargeCache<u64, Arc<DataType>>,
}

impl Default for DeltaReader {
    /// The writer normally frees the slots. This limit only matters if the reader has missed that.
    fn default() -> Self {
        Self {
            slots: LargeCache::new(2 * BASES_BYTES_MAX),
        }
    }
}

impl DeltaReader {
    /// Reads a message with or without large values.
    ///
    /// # Errors
    ///
    /// After [`DecodeError::NoBase`], the two ends disagree about their slots, and the stream must be
    /// restarted. Other errors affect only this message.
    pub fn decode_message(&mut self, bytes: Bytes) -> Result<Message, DecodeError> {
        if !is_delta(&bytes) {
            return decode_message(bytes);
        }

        let (rest, values) = self.decode(&bytes)?;
        let mut message = decode_message(rest)?;
        let message_with!(state) = &mut message else {
            return Err(NO_STATE);
        };
        *state = with_large_values(state, &values);
        Ok(message)
    }

    pub fn decode_input(&mut self, bytes: Bytes) -> Result<Input, DecodeError> {
        if !is_delta(&bytes) {
            return decode_input(bytes);
        }

        let (rest, values) = self.decode(&bytes)?;
        let mut input = decode_input(rest)?;
        let input_with!(state) = &mut input else {
            return Err(NO_STATE);
        };
        *state = with_large_values(state, &values);
        Ok(input)
    }

    /// Rebuilds the large values of a delta, and updates the slots as the writer has directed.
    fn decode(&mut self, bytes: &Bytes) -> Result<(Bytes, Values), DecodeError> {
        let (rest, encoded_values) = decode_delta(bytes)?;

        let mut values = Vec::new();
        for mut encoded in encoded_values {
            let slot = encoded.slot;
            let free_slots = std::mem::take(&mut encoded.free_slots);
            let (dot, value) = decode_value(encoded, &self.slots.remove(&slot))?;

            for free in &free_slots {
                self.slots.remove(free);
            }
            self.slots.insert(slot, Arc::clone(&value), value.memory_bytes());
            values.push((dot, value));
        }
        Ok((rest, values))
    }
}

type Values = Vec<(Dot, Arc<DataType>)>;

const NO_STATE: DecodeError = DecodeError::Missing {
    field: "the state of a delta",
};
