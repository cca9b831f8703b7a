//! Fetches and updates of data types.
//!
//! The bucket type determines the kind of the values. Buckets of the default type contain Riak's legacy
//! counters.

mod op;
mod values;

use std::time::Duration;

use bytes::Bytes;
use cartwheel_core::bucket::{Bucket, EffectiveProps};
use cartwheel_core::datatype::{Kind, MergedValue, Op};
use cartwheel_core::id::RequestId;
use cartwheel_core::version::{Context, Policy};
use cartwheel_core::{Answer, ClientOp, Key, ReadOptions, WriteOptions};
use cartwheel_wire::encode_context;

use self::values::CounterTooLarge;
use super::get::timeout;
use super::message::{
    DtFetchReq, DtFetchResp, DtUpdateReq, DtUpdateResp, RpbCounterGetReq, RpbCounterUpdateReq,
};
use super::names::{bucket_of, generate_key, key_of};
use super::quorum;
use super::refusal::Refusal;
use super::versions::context_of;
use crate::datatype::{self, kind_name};
use crate::http::Defaults;

/// Returns the kind of the values in `bucket`. `props` are its effective properties, or `None` if the bucket
/// type does not exist.
pub fn kind_of(bucket: &Bucket, props: Option<&EffectiveProps>) -> Result<Kind, Refusal> {
    let Some(props) = props else {
        return Err(Refusal::NoDataTypeOf(bucket.bucket_type.clone()));
    };
    match props.datatype {
        _ if bucket.bucket_type == Key::DEFAULT_TYPE => Ok(Kind::Counter),
        Some(datatype) => Ok(datatype::kind_of(datatype)),
        None => Err(Refusal::NoDataType),
    }
}

/// Updates of sets and maps need the context of the client's last read.
fn has_context(kind: Kind) -> bool {
    matches!(kind, Kind::Set | Kind::Map)
}

/// Treats a quorum or timeout of zero as missing. `basho/riak-go-client` sends zero for every update option
/// that the program has not set. Riak then waits for at least one replica, and uses its default timeout.
fn non_zero(value: Option<u32>) -> Option<u32> {
    value.filter(|value| *value > 0)
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DtFetch {
    pub bucket: Bucket,
    pub key: Key,
    options: ReadOptions,
    pub timeout: Option<Duration>,
    wants_context: bool,
}

impl DtFetch {
    pub fn new(request: &DtFetchReq, defaults: &Defaults) -> Result<Self, Refusal> {
        let n = defaults.n;
        Ok(Self {
            bucket: bucket_of(Some(&request.bucket_type), &request.bucket),
            key: key_of(Some(&request.bucket_type), &request.bucket, &request.key)?,
            options: ReadOptions {
                r: quorum::required(request.r, n)?,
                pr: quorum::optional(request.pr, n)?,
                node_confirms: quorum::confirms(request.node_confirms, n)?,
                notfound_ok: request.notfound_ok,
                basic_quorum: request.basic_quorum,
                sloppy: request.sloppy_quorum.unwrap_or(true),
                n: quorum::homes(request.n_val, n)?,
                is_for_write: false,
                bytes_max: None,
            },
            timeout: timeout(non_zero(request.timeout))?,
            wants_context: request.include_context != Some(false),
        })
    }

    pub fn op(&self) -> ClientOp {
        ClientOp::Get(self.options)
    }

    pub fn answer(&self, kind: Kind, answer: &Answer) -> Result<DtFetchResp, Refusal> {
        let value = MergedValue::of(&answer.siblings, kind).value;
        let with_context = value.is_some() && has_context(kind) && self.wants_context;
        let value = value.map(|value| values::value(&value)).transpose();
        Ok(DtFetchResp {
            context: with_context.then(|| encode_context(&answer.context())),
            data_type: values::type_of(kind).into(),
            value: value.map_err(CounterTooLarge::of_read)?,
            homes: None,
        })
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DtUpdate {
    pub bucket: Bucket,
    /// `None` if the node generates the key.
    key: Option<Key>,
    op: Op,
    context: Option<Context>,
    options: WriteOptions,
    pub timeout: Option<Duration>,
    pub(crate) returns_value: bool,
    wants_context: bool,
}

impl DtUpdate {
    pub fn new(request: DtUpdateReq, defaults: &Defaults) -> Result<Self, Refusal> {
        let n = defaults.n;
        let bucket_type = Some(request.bucket_type.as_ref());
        // If the node generates the key, check the other names with a placeholder.
        let key_or_placeholder = key_of(
            bucket_type,
            &request.bucket,
            request.key.as_deref().unwrap_or(b"-"),
        )?;

        Ok(Self {
            bucket: bucket_of(bucket_type, &request.bucket),
            key: request.key.is_some().then_some(key_or_placeholder),
            context: request.context.as_deref().map(context_of).transpose()?,
            options: WriteOptions {
                w: quorum::required(non_zero(request.w), n)?,
                pw: quorum::optional(non_zero(request.pw), n)?,
                dw: quorum::optional(non_zero(request.dw), n)?,
                node_confirms: quorum::confirms(request.node_confirms, n)?,
                sloppy: request.sloppy_quorum.unwrap_or(true),
                n: quorum::homes(request.n_val, n)?,
                condition: None,
                ttl: request.ttl,
                expires_at: None,
                keeps_expiry: false,
                read_counts: None,
                is_ordered: false,
            },
            timeout: timeout(non_zero(request.timeout))?,
            returns_value: request.return_body == Some(true),
            wants_context: request.include_context != Some(false),
            op: op::decode(request.op)?,
        })
    }

    pub fn value_bytes(&self) -> u64 {
        self.op.value_bytes()
    }

    /// Returns the key to write. If the node has to generate the key, retries of the same `request` get the
    /// same key.
    pub fn key(&self, request: RequestId) -> Result<Key, Refusal> {
        match &self.key {
            Some(key) => Ok(key.clone()),
            None => generate_key(&self.bucket, request),
        }
    }

    /// Returns the operation for the core. `kind` and `props` are those of the bucket.
    pub fn op(&self, kind: Kind, props: &EffectiveProps) -> Result<ClientOp, Refusal> {
        let op_kind = self.op.kind();
        if op_kind != kind {
            return Err(Refusal::OtherDataType {
                asked: kind_name(op_kind),
                kind: kind_name(kind),
            });
        }

        let op = match &self.op {
            Op::Hll { adds, .. } => Op::Hll {
                precision: props.hll_precision,
                adds: adds.clone(),
            },
            op => op.clone(),
        };
        Ok(ClientOp::Update {
            op,
            context: self.context.clone(),
            options: self.options.clone(),
        })
    }

    pub fn answer(&self, key: &Key, answer: &Answer) -> Result<DtUpdateResp, Refusal> {
        let kind = self.op.kind();
        let generated_key = self.key.is_none().then(|| Bytes::copy_from_slice(key.key()));
        let mut response = DtUpdateResp {
            key: generated_key,
            ..DtUpdateResp::default()
        };

        if self.returns_value {
            if has_context(kind) && self.wants_context {
                response.context = Some(encode_context(&answer.context()));
            }
            if let Some(value) = MergedValue::of(&answer.siblings, kind).value {
                values::into_update(&value, &mut response).map_err(|error| error.of_change(key))?;
            }
        }
        Ok(response)
    }
}

/// A request to read or update one of Riak's legacy counters, which live in buckets of the default type that
/// keep siblings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LegacyCounter {
    pub bucket: Bucket,
    pub key: Key,
    op: ClientOp,
    pub returns_value: bool,
}

impl LegacyCounter {
    pub(crate) fn get(request: &RpbCounterGetReq, defaults: &Defaults) -> Result<Self, Refusal> {
        let n = defaults.n;
        let options = ReadOptions {
            r: quorum::required(request.r, n)?,
            pr: quorum::optional(request.pr, n)?,
            node_confirms: quorum::confirms(request.node_confirms, n)?,
            notfound_ok: request.notfound_ok,
            basic_quorum: request.basic_quorum,
            ..ReadOptions::default()
        };
        Self::new(&request.bucket, &request.key, ClientOp::Get(options), true)
    }

    pub(crate) fn update(request: &RpbCounterUpdateReq, defaults: &Defaults) -> Result<Self, Refusal> {
        let n = defaults.n;
        let options = WriteOptions {
            w: quorum::required(non_zero(request.w), n)?,
            pw: quorum::optional(non_zero(request.pw), n)?,
            dw: quorum::optional(non_zero(request.dw), n)?,
            node_confirms: quorum::confirms(request.node_confirms, n)?,
            ..WriteOptions::default()
        };
        let op = ClientOp::Update {
            op: Op::Counter(request.amount),
            context: None,
            options,
        };
        Self::new(
            &request.bucket,
            &request.key,
            op,
            request.returnvalue == Some(true),
        )
    }

    fn new(bucket: &[u8], key: &[u8], op: ClientOp, returns_value: bool) -> Result<Self, Refusal> {
        Ok(Self {
            bucket: bucket_of(None, bucket),
            key: key_of(None, bucket, key)?,
            op,
            returns_value,
        })
    }

    pub(crate) fn op(&self, props: &EffectiveProps) -> Result<ClientOp, Refusal> {
        match &self.op {
            ClientOp::Update { .. } if props.policy != Policy::KeepSiblings => {
                Err(Refusal::CountersNeedSiblings)
            }
            op => Ok(op.clone()),
        }
    }

    pub(crate) fn value(&self, answer: &Answer) -> Result<Option<i64>, Refusal> {
        if !self.returns_value {
            return Ok(None);
        }
        let Some(value) = MergedValue::of(&answer.siblings, Kind::Counter).value else {
            return Ok(None);
        };

        values::value(&value)
            .map(|value| value.counter_value)
            .map_err(|error| match self.op {
                ClientOp::Update { .. } => error.of_change(&self.key),
                _ => error.of_read(),
            })
    }
}

#[cfg(test)]
mod tests {
    use cartwheel_core::Quorum;

    use super::*;
    use crate::pb::message::{CounterOp, DtOp};

    /// `basho/riak-go-client` sends these requests if the program sets no options.
    #[test]
    fn zeros_in_a_change_are_treated_as_missing() {
        let defaults = Defaults::new(3);
        let zero = Some(0);
        let request = DtUpdateReq {
            bucket: Bytes::from_static(b"b"),
            bucket_type: Bytes::from_static(b"counters"),
            op: DtOp {
                counter_op: Some(CounterOp { increment: Some(10) }),
                ..DtOp::default()
            },
            w: zero,
            dw: zero,
            pw: zero,
            timeout: zero,
            ..DtUpdateReq::default()
        };
        let update = DtUpdate::new(request, &defaults).expect("an update");
        assert_eq!(update.timeout, None);
        assert_eq!(
            update.options,
            WriteOptions {
                sloppy: true,
                ..WriteOptions::default()
            }
        );

        let request = RpbCounterUpdateReq {
            bucket: Bytes::from_static(b"b"),
            key: Bytes::from_static(b"k"),
            w: zero,
            dw: zero,
            pw: Some(1),
            ..RpbCounterUpdateReq::default()
        };
        let old = LegacyCounter::update(&request, &defaults).map(|old| old.op);
        let expected = WriteOptions {
            pw: Some(Quorum::Count(1)),
            ..WriteOptions::default()
        };
        let op = Op::Counter(0);
        assert_eq!(
            old,
            Ok(ClientOp::Update {
                op,
                context: None,
                options: expected
            })
        );
    }
}
