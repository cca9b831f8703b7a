//! The properties of buckets and bucket types: the message `WrittenProps` of cluster.proto.

use cartwheel_core::bucket::{
    Bucket, BucketType, Datatype, Numbers, OTHERS_MAX, PROPS_NAME_BYTES_MAX, Props, UnknownProps,
};
use cartwheel_core::membership::Register;

use super::common::{put_bucket, read_bucket};
use crate::codec::{Fields, Form, Inline, Layout, List, Result, Writer, out_of_range};
use crate::error::check_limit;

const OTHERS: List = List(("unknown properties", OTHERS_MAX));

codes!(Datatype, "datatype", { 1 Self::Counter, 2 Self::Set, 3 Self::Map, 4 Self::Gset, 5 Self::Hll });
message!(Register<Props>: 3 count, 4 by, 5 value as Inline => Register { count, by, value });

impl Layout for Props {
    fn put_fields(&self, out: &mut Writer) {
        let Self {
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
            numbers: _,
            others: _,
        } = self;
        put_fields! {
            out, 5 n_val, 6 r, 7 w, 8 pr, 9 pw, 10 dw, 11 node_confirms, 12 notfound_ok, 13 basic_quorum, 14 allow_mult,
            15 last_write_wins, 16 datatype, 17 hll_precision, 18 write_once
        }
        let others = self.encoded_others();
        if !others.is_empty() {
            out.list(19, others.iter(), |out, (name, value)| {
                out.slice_unless_empty(1, name);
                out.slice_unless_empty(2, value);
            });
        }
    }

    fn read_fields(fields: &Fields) -> Result<Self> {
        read_fields! {
            fields, 5 n_val, 6 r, 7 w, 8 pr, 9 pw, 10 dw, 11 node_confirms, 12 notfound_ok, 13 basic_quorum, 14 allow_mult,
            15 last_write_wins, 16 datatype, 17 hll_precision, 18 write_once
        }
        let mut others: UnknownProps =
            OTHERS.read_any(fields, 19, |other| Ok((other.get(1)?, other.get(2)?)))?;
        Ok(Self {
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
            numbers: Numbers::take_from(&mut others),
            others,
        })
    }
}

/// The fields that name the bucket.
pub struct Name;

impl Form<Bucket> for Name {
    fn put(&self, bucket: &Bucket, _: u32, out: &mut Writer) {
        put_bucket(out, &bucket.bucket_type, &bucket.name);
    }

    fn read(&self, fields: &Fields, _: u32) -> Result<Bucket> {
        let (bucket_type, name) = read_bucket(fields)?;
        Ok(Bucket {
            bucket_type: bucket_type.to_vec(),
            name: name.to_vec(),
        })
    }
}

pub fn put_written(out: &mut Writer, (bucket, register): (&Bucket, &Register<Props>)) {
    put_fields!(out, 1 bucket as Name, 3 register as Inline);
}

/// Rejects properties that no request could satisfy with N = `n`, because no node would have accepted them.
pub fn read_written(fields: &Fields, n: u8) -> Result<(Bucket, Register<Props>)> {
    let bucket = Name.read(fields, 1)?;
    let register = Register::<Props>::read_fields(fields)?;

    let props = &register.value;
    props
        .check(n)
        .map_err(|_| out_of_range("props", props.n_val.unwrap_or(n)))?;
    let bytes = bucket.bucket_type.len() + bucket.name.len();
    check_limit("bytes of a bucket's name", bytes, PROPS_NAME_BYTES_MAX)?;
    Ok((bucket, register))
}

/// A type's properties are encoded like those of a bucket with its name.
pub fn put_type(out: &mut Writer, (name, BucketType { is_active, props }): (&Vec<u8>, &BucketType)) {
    put_fields!(out, 1 { 2 name, 3 props as Inline }, 2 is_active);
}

pub fn read_type(fields: &Fields, n: u8) -> Result<(Vec<u8>, BucketType)> {
    let (bucket, props) = read_written(&fields.message(1, "the properties of a type")?, n)?;
    Ok((
        bucket.name,
        BucketType {
            is_active: fields.get(2)?,
            props,
        },
    ))
}
