use bytes::Bytes;
use cartwheel_core::bucket::{Bucket, BucketType, Datatype, PROPS_NAME_BYTES_MAX, Props, UnknownProps};
use cartwheel_core::id::NodeId;
use cartwheel_core::membership::Register;
use cartwheel_core::{Key, Quorum};

use crate::convert::{Wire, decode_list, out_of_range, required};
use crate::error::{DecodeError, check_limit};
use crate::schema::cluster::{OpaqueProperty, WrittenProps, WrittenType};

codes!("datatype", Datatype: Counter, Set, Map, Gset, Hll);

// The bucket and the version of the properties are added by `encode_props`.
convert! {
    required Props = WrittenProps {
        [
            n_val: "props.n_val", r: "props.r", w: "props.w", pr: "props.pr", pw: "props.pw", dw: "props.dw",
            node_confirms: "props.node_confirms", notfound_ok, basic_quorum, allow_mult, last_write_wins,
            datatype, hll_precision: "props.hll_precision", write_once
        ] {Props {
            n_val, r, w, pr, pw, dw, node_confirms, notfound_ok, basic_quorum, allow_mult, last_write_wins,
            datatype, hll_precision, write_once, ttl, others,
        }} = {WrittenProps {
            bucket_type, bucket, count, by,
            n_val, r, w, pr, pw, dw, node_confirms, notfound_ok, basic_quorum, allow_mult, last_write_wins,
            datatype, hll_precision, write_once, others,
        }}
        encode {
            let (bucket_type, bucket, count, by) = (None, Bytes::new(), 0, 0);
            let other = |(name, value): (&[u8], &[u8])| OpaqueProperty { name: copy(name), value: copy(value) };
            let others = Props { ttl: *ttl, others: others.clone(), ..Props::default() }.encoded_others();
            let others = (!others.is_empty()).then(|| others.iter().map(other).collect());
        }
        decode {
            _ = (bucket_type, bucket, count, by);
            let other = |OpaqueProperty { name, value }| Ok((name.into(), value.into()));
            let mut others: UnknownProps = decode_list("properties that are only kept", others.unwrap_or_default(), other)?;
            let ttl = others.take_ttl();
        }
    }
}

pub(in crate::convert) fn encode_props((bucket, register): (&Bucket, &Register<Props>)) -> WrittenProps {
    let Register { count, by, value: props } = register;
    let bucket_type = (bucket.bucket_type != Key::DEFAULT_TYPE).then(|| copy(&bucket.bucket_type));
    WrittenProps { bucket_type, bucket: copy(&bucket.name), count: *count, by: by.0, ..props.into() }
}

/// Returns the bucket under which the properties of a bucket type are encoded: it has the name of the type, and is in the
/// default type.
pub(in crate::convert) fn type_as_bucket(name: &[u8]) -> Bucket {
    Bucket { bucket_type: Key::DEFAULT_TYPE.to_vec(), name: name.to_vec() }
}

pub(super) fn encode_type((name, bucket_type): (&Vec<u8>, &BucketType)) -> WrittenType {
    let BucketType { is_active, props } = bucket_type;
    WrittenType { props: Some(encode_props((&type_as_bucket(name), props))), is_active: *is_active }
}

fn copy(name: &[u8]) -> Bytes {
    Bytes::copy_from_slice(name)
}

pub(super) fn decode_type(written: WrittenType, n: u8) -> Result<(Vec<u8>, BucketType), DecodeError> {
    let (bucket, props) = decode_checked(required("type.props", written.props)?, n)?;
    Ok((bucket.name, BucketType { is_active: written.is_active, props }))
}

/// Decodes the properties of a bucket, in a cluster with N = `n`. It refuses properties that no request could meet,
/// because no node would have accepted them.
pub(super) fn decode_checked(written: WrittenProps, n: u8) -> Result<(Bucket, Register<Props>), DecodeError> {
    let (bucket, register) = decode_unchecked(written)?;
    let props = &register.value;
    props.check(n).map_err(|_| out_of_range("props", props.n_val.unwrap_or(n)))?;
    let bytes = bucket.bucket_type.len() + bucket.name.len();
    check_limit("bytes of a bucket's name", bytes, PROPS_NAME_BYTES_MAX)?;
    Ok((bucket, register))
}

/// Decodes the properties in an operator's request. They may be invalid: the core checks them.
pub(in crate::convert) fn decode_unchecked(
    mut written: WrittenProps,
) -> Result<(Bucket, Register<Props>), DecodeError> {
    let bucket_type = written.bucket_type.take().map_or_else(|| Key::DEFAULT_TYPE.to_vec(), Vec::from);
    let bucket = Bucket { bucket_type, name: std::mem::take(&mut written.bucket).into() };
    Ok((bucket, Register { count: written.count, by: NodeId(written.by), value: written.try_into()? }))
}

/// The numbers that Riak uses for the words.
const WORDS: [(Quorum, u32); 4] = [
    (Quorum::One, u32::MAX - 1),
    (Quorum::Majority, u32::MAX - 2),
    (Quorum::All, u32::MAX - 3),
    (Quorum::Default, u32::MAX - 4),
];

impl Wire<u32> for Quorum {
    fn to_wire(&self) -> u32 {
        match self {
            Self::Count(count) => (*count).into(),
            word => WORDS.iter().find(|(known, _)| known == word).map_or(0, |(_, number)| *number),
        }
    }
    fn from_wire(number: u32, name: &'static str) -> Result<Self, DecodeError> {
        let word = WORDS.iter().find(|(_, known)| *known == number).map(|(word, _)| *word);
        word.map_or_else(|| u8::from_wire(number, name).map(Self::Count), Ok)
    }
}
