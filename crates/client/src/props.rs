use bytes::Bytes;
use cartwheel_riak::pb::code;
use cartwheel_riak::pb::message::{
    RpbBucketProps, RpbGetBucketReq, RpbGetBucketResp, RpbGetBucketTypeReq, RpbResetBucketReq,
    RpbSetBucketReq, RpbSetBucketTypeReq,
};

use crate::bucket::{Bucket, BucketType};
use crate::call::{Call, RetryPolicy};
use crate::error::Error;
use crate::quorum::Quorum;

/// The settings of a bucket or a bucket type. A request that sets properties changes only those that are
/// `Some`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Props {
    /// N, the number of replicas of each key.
    pub n_val: Option<u8>,
    /// Whether the bucket keeps siblings.
    pub allow_mult: Option<bool>,
    /// Whether the write with the latest timestamp replaces all others.
    pub last_write_wins: Option<bool>,
    /// The default number of replicas that must respond to a read.
    pub r: Option<Quorum>,
    /// The default number of primary replicas that must respond to a read.
    pub pr: Option<Quorum>,
    /// The default number of replicas that must store a write.
    pub w: Option<Quorum>,
    /// The default number of primary replicas that must store a write.
    pub pw: Option<Quorum>,
    /// The default number of replicas that must store a write durably.
    pub dw: Option<Quorum>,
    /// Riak's default R and W for a delete. Cartwheel stores it, but its deletes use `r` and `w`.
    pub rw: Option<Quorum>,
    /// Whether a read returns "not found" as soon as a majority of the primary replicas do not have the key.
    /// Only applies if `notfound_ok` is `false`.
    pub basic_quorum: Option<bool>,
    /// Whether a primary replica that does not have the key counts towards a read's quorum.
    pub notfound_ok: Option<bool>,
    /// The data type of the values: `counter`, `set`, `map`, `gset` or `hll`. It cannot change after the
    /// bucket type has been created.
    pub datatype: Option<String>,
    /// Whether clients promise to write each key only once. Can only be set when a bucket type is created.
    pub write_once: Option<bool>,
    /// The precision of HyperLogLogs, from 4 to 16; the default is 14. Higher values give better estimates.
    /// Once set, it can only be reduced.
    pub hll_precision: Option<u8>,
    /// The default time to live of subsequent writes, in seconds. Zero means no expiry.
    pub ttl: Option<u32>,
}

impl Props {
    fn from_message(props: &RpbBucketProps) -> Self {
        let quorum = |code: Option<u32>| code.map(Quorum::from_code);
        let to_u8 = |number: Option<u32>| number.map(|number| u8::try_from(number).unwrap_or(u8::MAX));
        Self {
            n_val: to_u8(props.n_val),
            allow_mult: props.allow_mult,
            last_write_wins: props.last_write_wins,
            r: quorum(props.r),
            pr: quorum(props.pr),
            w: quorum(props.w),
            pw: quorum(props.pw),
            dw: quorum(props.dw),
            rw: quorum(props.rw),
            basic_quorum: props.basic_quorum,
            notfound_ok: props.notfound_ok,
            datatype: props
                .datatype
                .as_deref()
                .map(|name| String::from_utf8_lossy(name).into_owned()),
            write_once: props.write_once,
            hll_precision: to_u8(props.hll_precision),
            ttl: props.ttl,
        }
    }

    pub(crate) fn message(&self) -> RpbBucketProps {
        let code = |quorum: Option<Quorum>| quorum.map(Quorum::code);
        RpbBucketProps {
            n_val: self.n_val.map(u32::from),
            allow_mult: self.allow_mult,
            last_write_wins: self.last_write_wins,
            r: code(self.r),
            pr: code(self.pr),
            w: code(self.w),
            pw: code(self.pw),
            dw: code(self.dw),
            rw: code(self.rw),
            basic_quorum: self.basic_quorum,
            notfound_ok: self.notfound_ok,
            datatype: self.datatype.clone().map(Bytes::from),
            write_once: self.write_once,
            hll_precision: self.hll_precision.map(u32::from),
            ttl: self.ttl,
            ..RpbBucketProps::default()
        }
    }
}

impl Bucket {
    /// Reads the effective properties, including those that the bucket inherits from its type.
    ///
    /// # Errors
    ///
    /// Returns [`Error::NoSuchType`] if the bucket type does not exist, or [`Error::Denied`] if the user
    /// lacks the permission.
    pub async fn props(&self) -> Result<Props, Error> {
        let message = RpbGetBucketReq {
            bucket: self.name.clone(),
            bucket_type: self.bucket_type.clone(),
        };
        let call = Call::new(&message, RetryPolicy::Read, None);
        let response: RpbGetBucketResp = self.client.request(&call).await?;
        Ok(Props::from_message(&response.props))
    }

    /// Sets the properties that are `Some`, overriding those of the bucket's type.
    ///
    /// # Errors
    ///
    /// Returns [`Error::NoSuchType`] if the bucket type does not exist, or [`Error::Refused`] if a property
    /// is invalid.
    pub async fn set_props(&self, props: &Props) -> Result<(), Error> {
        let message = RpbSetBucketReq {
            bucket: self.name.clone(),
            props: props.message(),
            bucket_type: self.bucket_type.clone(),
        };
        let call = Call::new(&message, RetryPolicy::Named, None);
        self.client.request_ack(&call, code::SET_BUCKET_RESP).await
    }

    /// Resets the properties of the bucket to those of its type.
    ///
    /// # Errors
    ///
    /// Returns [`Error::NoSuchType`] if the bucket type does not exist, or [`Error::Denied`] if the user
    /// lacks the permission.
    pub async fn reset_props(&self) -> Result<(), Error> {
        let message = RpbResetBucketReq {
            bucket: self.name.clone(),
            bucket_type: self.bucket_type.clone(),
        };
        let call = Call::new(&message, RetryPolicy::Named, None);
        self.client.request_ack(&call, code::RESET_BUCKET_RESP).await
    }
}

impl BucketType {
    /// Reads the default properties for buckets of this type.
    ///
    /// # Errors
    ///
    /// Returns [`Error::NoSuchType`] if the bucket type does not exist, or [`Error::Denied`] if the user
    /// lacks the permission.
    pub async fn props(&self) -> Result<Props, Error> {
        let message = RpbGetBucketTypeReq {
            bucket_type: self.name.clone(),
        };
        let call = Call::new(&message, RetryPolicy::Read, None);
        let response: RpbGetBucketResp = self.client.request(&call).await?;
        Ok(Props::from_message(&response.props))
    }

    /// Sets the properties that are `Some`. The type must already exist; operators create types with
    /// `cartwheel admin bucket-type`.
    ///
    /// # Errors
    ///
    /// Returns [`Error::NoSuchType`] if the bucket type does not exist, or [`Error::Refused`] if a property
    /// is invalid.
    pub async fn set_props(&self, props: &Props) -> Result<(), Error> {
        let message = RpbSetBucketTypeReq {
            bucket_type: self.name.clone(),
            props: props.message(),
        };
        let call = Call::new(&message, RetryPolicy::Named, None);
        self.client.request_ack(&call, code::SET_BUCKET_RESP).await
    }
}
