//! Handwritten messages whose lists are bounded during decoding. The generator skips them.

use bytes::{Buf, BufMut};
use cartwheel_core::anti_entropy::NODES_PER_STEP;
use cartwheel_core::bucket::OTHERS_MAX;
use cartwheel_core::listing::ENTRIES_PER_PAGE_MAX;
use cartwheel_core::replica::REAP_BATCH_MAX;
use prost::DecodeError;
use prost::encoding::{self, DecodeContext, WireType};

use super::tags::{LIST_ITEMS, VERSION_VECTOR_LATEST, VERSION_VECTOR_RECEIPTS};
use crate::limits::{
    BUCKETS_MAX, DEFERRED_CONTEXTS_MAX, DEFERRED_REMOVALS_MAX, ELEMENTS_MAX, KEYS_DIFFERING_MAX,
    KEYS_PER_STEP_MAX, LOGGED_REQUESTS_MAX, MEMBERS_MAX, METADATA_MAX, SIBLINGS_MAX, STORES_MAX, TYPES_MAX,
    VECTOR_ENTRIES_MAX,
};

pub type CounterPathsList = BoundedList<super::CounterPaths, LOGGED_REQUESTS_MAX>;
pub type HashedNodeList = BoundedList<super::HashedNode, NODES_PER_STEP>;
pub type IndexEntryList = BoundedList<super::IndexEntry, ENTRIES_PER_PAGE_MAX>;
pub type KeyList = BoundedList<super::Key, KEYS_DIFFERING_MAX>;
pub type LargeValueList = BoundedList<super::LargeValue, SIBLINGS_MAX>;
pub type LastBootList = BoundedList<super::LastBoot, STORES_MAX>;
pub type MapEntryList = BoundedList<super::MapEntry, ELEMENTS_MAX>;
pub type MemberList = BoundedList<super::Member, MEMBERS_MAX>;
pub type MetadataEntryList = BoundedList<super::MetadataEntry, METADATA_MAX>;
pub type NamedKeyList = BoundedList<super::NamedKey, KEYS_PER_STEP_MAX>;
pub type ReapKeyList = BoundedList<super::Key, REAP_BATCH_MAX>;
pub type RemovalGroupList = BoundedList<super::RemovalGroup, DEFERRED_CONTEXTS_MAX>;
pub type RemovalList = BoundedList<super::Removal, DEFERRED_REMOVALS_MAX>;
pub type RemovedTotalsList = BoundedList<super::RemovedTotals, ELEMENTS_MAX>;
pub type RequestEffectList = BoundedList<super::RequestEffect, LOGGED_REQUESTS_MAX>;
pub type StagedChangeList = BoundedList<super::StagedChange, MEMBERS_MAX>;
pub type TombstoneList = BoundedList<super::NamedKey, REAP_BATCH_MAX>;
pub type TreeNodeList = BoundedList<super::TreeNode, NODES_PER_STEP>;
pub type UnknownPropList = BoundedList<super::UnknownProp, OTHERS_MAX>;
pub type WrittenPropsList = BoundedList<super::WrittenProps, BUCKETS_MAX>;
pub type WrittenTypeList = BoundedList<super::WrittenType, TYPES_MAX>;

/// The message `{ repeated T items = 1; }` with at most `MAX` items.
///
/// With derived code, the limit could only be checked after decoding the entire list. That is dangerous,
/// because an empty two-byte item becomes a struct of up to 200 bytes. This type checks the limit as it
/// decodes, skipping any excess items and setting [`overflow`](Self::overflow). The conversion to the core's
/// types then rejects the message.
#[derive(Clone, Debug, PartialEq)]
pub struct BoundedList<T, const MAX: usize> {
    pub items: Vec<T>,
    pub(crate) overflow: bool,
}

impl<T, const MAX: usize> Default for BoundedList<T, MAX> {
    fn default() -> Self {
        Self {
            items: Vec::new(),
            overflow: false,
        }
    }
}

impl<T, const MAX: usize> FromIterator<T> for BoundedList<T, MAX> {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Self {
        Self {
            items: items.into_iter().collect(),
            overflow: false,
        }
    }
}

impl<T: prost::Message + Default, const MAX: usize> prost::Message for BoundedList<T, MAX> {
    fn encode_raw(&self, buf: &mut impl BufMut) {
        encoding::message::encode_repeated(LIST_ITEMS, &self.items, buf);
    }

    fn merge_field(
        &mut self,
        tag: u32,
        wire_type: WireType,
        buf: &mut impl Buf,
        ctx: DecodeContext,
    ) -> Result<(), DecodeError> {
        if tag == LIST_ITEMS {
            if self.items.len() < MAX {
                return encoding::message::merge_repeated(wire_type, &mut self.items, buf, ctx);
            }
            self.overflow = true;
        }
        encoding::skip_field(wire_type, tag, buf, ctx)
    }

    fn encoded_len(&self) -> usize {
        encoding::message::encoded_len_repeated(LIST_ITEMS, &self.items)
    }

    fn clear(&mut self) {
        *self = Self::default();
    }
}

/// A version vector. The dots are field 1 of this message itself, with no wrapper message around the list.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct VersionVector {
    pub dots: BoundedList<super::Dot, VECTOR_ENTRIES_MAX>,
    pub latest: u64,
    pub receipts: Vec<u8>,
}

impl prost::Message for VersionVector {
    fn encode_raw(&self, buf: &mut impl BufMut) {
        let Self {
            dots,
            latest,
            receipts,
        } = self;
        dots.encode_raw(buf);
        if *latest != 0 {
            encoding::uint64::encode(VERSION_VECTOR_LATEST, latest, buf);
        }
        if !receipts.is_empty() {
            encoding::bytes::encode(VERSION_VECTOR_RECEIPTS, receipts, buf);
        }
    }

    fn merge_field(
        &mut self,
        tag: u32,
        wire_type: WireType,
        buf: &mut impl Buf,
        ctx: DecodeContext,
    ) -> Result<(), DecodeError> {
        let Self {
            dots,
            latest,
            receipts,
        } = self;
        match tag {
            VERSION_VECTOR_LATEST => encoding::uint64::merge(wire_type, latest, buf, ctx),
            VERSION_VECTOR_RECEIPTS => encoding::bytes::merge(wire_type, receipts, buf, ctx),
            _ => dots.merge_field(tag, wire_type, buf, ctx),
        }
    }

    fn encoded_len(&self) -> usize {
        let Self {
            dots,
            latest,
            receipts,
        } = self;
        let mut len = dots.encoded_len();
        if *latest != 0 {
            len += encoding::uint64::encoded_len(VERSION_VECTOR_LATEST, latest);
        }
        if !receipts.is_empty() {
            len += encoding::bytes::encoded_len(VERSION_VECTOR_RECEIPTS, receipts);
        }
        len
    }

    fn clear(&mut self) {
        *self = Self::default();
    }
}
