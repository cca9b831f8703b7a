use cartwheel_core::Key;
use cartwheel_core::bucket::{Bucket, BucketType, Datatype, PROPS_NAME_BYTES_MAX, Props, UnknownProps};
use cartwheel_core::id::NodeId;
use cartwheel_core::membership::Register;

use crate::convert::common::{encode_quorum, optional_quorum};
use crate::convert::{
    Result, codes, copy, decode_list, from_code, narrow_optional, out_of_range, present, to_code,
};
use crate::error::check_limit;
use crate::proto::{self, WrittenProps, WrittenType};

codes!(DATATYPES: Datatype => proto::DataTypeKind { Counter, Set, Map, Gset, Hll });

pub fn encode_props((bucket, register): (&Bucket, &Register<Props>)) -> WrittenProps {
    let Register {
        count,
        by,
        value: props,
    } = register;
    let Props {
        n_val,
        r,
        w,
        pr,
        pw,
        dw,
        node_confirms,
        notfound_ok,
        basic_quorum,
        allow_mult,
        last_write_wins,
        datatype,
        hll_precision,
        write_once,
        ttl: _,
        others: _,
    } = *props;

    // The TTL is encoded as an unknown property, so that earlier releases pass it on.
    let others = props.encoded_others();
    let other = |(name, value)| proto::UnknownProp {
        name: copy(name),
        value: copy(value),
    };

    WrittenProps {
        bucket_type: (bucket.bucket_type != Key::DEFAULT_TYPE).then(|| copy(&bucket.bucket_type)),
        bucket: copy(&bucket.name),
        count: *count,
        by: by.0,
        r: r.map(encode_quorum),
        w: w.map(encode_quorum),
        pr: pr.map(encode_quorum),
        pw: pw.map(encode_quorum),
        dw: dw.map(encode_quorum),
        n_val: n_val.map(u32::from),
        node_confirms: node_confirms.map(u32::from),
        hll_precision: hll_precision.map(u32::from),
        notfound_ok,
        basic_quorum,
        allow_mult,
        last_write_wins,
        write_once,
        datatype: datatype.map(|datatype| to_code(DATATYPES, datatype)),
        others: (!others.is_empty()).then(|| others.iter().map(other).collect()),
    }
}

/// Decodes the properties in an operator's request. They may be invalid, and the core validates them.
pub fn decode_unchecked(written: WrittenProps) -> Result<(Bucket, Register<Props>)> {
    let WrittenProps {
        bucket_type,
        bucket,
        count,
        by,
        n_val,
        r,
        w,
        pr,
        pw,
        dw,
        node_confirms,
        notfound_ok,
        basic_quorum,
        allow_mult,
        last_write_wins,
        datatype,
        hll_precision,
        write_once,
        others,
    } = written;

    let other = |proto::UnknownProp { name, value }| Ok((name.into(), value.into()));
    let mut others: UnknownProps = decode_list("unknown properties", others.unwrap_or_default(), other)?;
    let props = Props {
        n_val: narrow_optional("props.n_val", n_val)?,
        r: optional_quorum("props.r", r)?,
        w: optional_quorum("props.w", w)?,
        pr: optional_quorum("props.pr", pr)?,
        pw: optional_quorum("props.pw", pw)?,
        dw: optional_quorum("props.dw", dw)?,
        node_confirms: narrow_optional("props.node_confirms", node_confirms)?,
        notfound_ok,
        basic_quorum,
        allow_mult,
        last_write_wins,
        datatype: datatype
            .map(|code| from_code("datatype", DATATYPES, code))
            .transpose()?,
        hll_precision: narrow_optional("props.hll_precision", hll_precision)?,
        write_once,
        ttl: others.take_ttl(),
        others,
    };

    let bucket = Bucket {
        bucket_type: bucket_type.map_or_else(|| Key::DEFAULT_TYPE.to_vec(), Vec::from),
        name: bucket.into(),
    };
    let register = Register {
        count,
        by: NodeId(by),
        value: props,
    };
    Ok((bucket, register))
}

/// Decodes a bucket's properties in a cluster with N = `n`. Rejects properties that no request could satisfy,
/// because no node would have accepted them.
pub fn decode_checked(written: WrittenProps, n: u8) -> Result<(Bucket, Register<Props>)> {
    let (bucket, register) = decode_unchecked(written)?;
    let props = &register.value;
    props
        .check(n)
        .map_err(|_| out_of_range("props", props.n_val.unwrap_or(n)))?;

    let bytes = bucket.bucket_type.len() + bucket.name.len();
    check_limit("bytes of a bucket's name", bytes, PROPS_NAME_BYTES_MAX)?;
    Ok((bucket, register))
}

/// Returns the bucket under which a bucket type's properties are encoded: one in the default type that is
/// named after the type.
pub fn type_as_bucket(name: &[u8]) -> Bucket {
    Bucket {
        bucket_type: Key::DEFAULT_TYPE.to_vec(),
        name: name.to_vec(),
    }
}

pub fn encode_type((name, bucket_type): (&Vec<u8>, &BucketType)) -> WrittenType {
    let BucketType { is_active, props } = bucket_type;
    WrittenType {
        props: Some(encode_props((&type_as_bucket(name), props))),
        is_active: *is_active,
    }
}

pub fn decode_type(WrittenType { props, is_active }: WrittenType, n: u8) -> Result<(Vec<u8>, BucketType)> {
    let (bucket, props) = decode_checked(present("type.props", props)?, n)?;
    Ok((bucket.name, BucketType { is_active, props }))
}
