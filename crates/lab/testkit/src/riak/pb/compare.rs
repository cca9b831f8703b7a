//! Compares our responses with recorded ones. It ignores values that always differ: contexts, tags, dates,
//! generated keys, names of nodes, numbers of partitions, and the order of listings.

use std::collections::HashMap;
use std::fmt::Debug;

use bytes::Bytes;
use cartwheel_riak::pb::code;
use cartwheel_riak::pb::frame::Frame;
use cartwheel_riak::pb::message::{
    DtFetchResp, DtUpdateReq, DtUpdateResp, RpbContent, RpbErrorResp, RpbGetBucketKeyPreflistResp,
    RpbGetBucketResp, RpbGetReq, RpbGetResp, RpbGetServerInfoResp, RpbIndexResp, RpbListBucketsResp,
    RpbListKeysResp, RpbPutReq, RpbPutResp,
};
use prost::Message;

/// Maps Riak's vclocks and keys to ours.
#[derive(Default)]
pub struct ReplacedValues(HashMap<Bytes, Bytes>);

impl ReplacedValues {
    /// Replaces the vclocks in a recorded request by ours.
    pub fn translate(&self, Frame { code, body }: &Frame) -> Frame {
        let body = match *code {
            code::GET_REQ => RpbGetReq::decode(body.clone()).map(|mut request| {
                self.replace(&mut request.if_modified);
                request.encode_to_vec()
            }),
            code::PUT_REQ => RpbPutReq::decode(body.clone()).map(|mut request| {
                self.replace(&mut request.vclock);
                request.encode_to_vec()
            }),
            code::DT_UPDATE_REQ => DtUpdateReq::decode(body.clone()).map(|mut request| {
                self.replace(&mut request.context);
                request.encode_to_vec()
            }),
            _ => Ok(body.to_vec()),
        };
        // If the body cannot be decoded, the result has an empty body.
        Frame {
            code: *code,
            body: body.map_or_else(|_| Bytes::new(), Bytes::from),
        }
    }

    fn replace(&self, name: &mut Option<Bytes>) {
        if let Some(name) = name {
            *name = self.to_ours(name);
        }
    }

    fn to_ours(&self, theirs: &Bytes) -> Bytes {
        self.0.get(theirs).unwrap_or(theirs).clone()
    }

    fn add(&mut self, theirs: &mut Option<Bytes>, ours: &mut Option<Bytes>) {
        if let (Some(theirs), Some(ours)) = (theirs, ours) {
            self.0.insert(std::mem::take(theirs), std::mem::take(ours));
        }
    }

    /// Returns Riak's response and ours in a form that can be compared.
    pub fn comparable(&mut self, code: u8, theirs: &Bytes, ours: &Bytes) -> (String, String) {
        match code {
            code::ERROR_RESP => format_each(theirs, ours, |response: &mut RpbErrorResp| {
                response.errmsg = join_lines(&response.errmsg);
            }),
            code::GET_SERVER_INFO_RESP => format_each(theirs, ours, |response: &mut RpbGetServerInfoResp| {
                clear(&mut response.node);
            }),
            code::GET_RESP => format_both(theirs, ours, |theirs: &mut RpbGetResp, ours| {
                self.add(&mut theirs.vclock, &mut ours.vclock);
                clear_variable_fields(&mut theirs.content);
                clear_variable_fields(&mut ours.content);
            }),
            code::PUT_RESP => format_both(theirs, ours, |theirs: &mut RpbPutResp, ours| {
                self.add(&mut theirs.vclock, &mut ours.vclock);
                self.add(&mut theirs.key, &mut ours.key);
                clear_variable_fields(&mut theirs.content);
                clear_variable_fields(&mut ours.content);
            }),
            code::LIST_BUCKETS_RESP => format_both(theirs, ours, |theirs: &mut RpbListBucketsResp, ours| {
                self.sort_both(&mut theirs.buckets, &mut ours.buckets);
            }),
            code::LIST_KEYS_RESP => format_both(theirs, ours, |theirs: &mut RpbListKeysResp, ours| {
                self.sort_both(&mut theirs.keys, &mut ours.keys);
            }),
            code::INDEX_RESP => format_both(theirs, ours, |theirs: &mut RpbIndexResp, ours| {
                self.sort_both(&mut theirs.keys, &mut ours.keys);
            }),
            code::GET_BUCKET_RESP => format_each(theirs, ours, |_: &mut RpbGetBucketResp| ()),
            code::GET_BUCKET_KEY_PREFLIST_RESP => {
                format_each(theirs, ours, |response: &mut RpbGetBucketKeyPreflistResp| {
                    response
                        .preflist
                        .iter_mut()
                        .for_each(|keeper| keeper.partition = 0);
                })
            }
            code::DT_FETCH_RESP => format_both(theirs, ours, |theirs: &mut DtFetchResp, ours| {
                self.add(&mut theirs.context, &mut ours.context);
            }),
            code::DT_UPDATE_RESP => format_both(theirs, ours, |theirs: &mut DtUpdateResp, ours| {
                self.add(&mut theirs.context, &mut ours.context);
                self.add(&mut theirs.key, &mut ours.key);
            }),
            _ => (format!("{theirs:?}"), format!("{ours:?}")),
        }
    }

    fn sort_both(&self, theirs: &mut [Bytes], ours: &mut [Bytes]) {
        theirs.iter_mut().for_each(|name| *name = self.to_ours(name));
        theirs.sort();
        ours.sort();
    }
}

fn format_both<M: Message + Default + Debug>(
    theirs: &Bytes,
    ours: &Bytes,
    change: impl FnOnce(&mut M, &mut M),
) -> (String, String) {
    let [mut theirs, mut ours] = [theirs, ours].map(|body| M::decode(body.clone()).expect("a message"));
    change(&mut theirs, &mut ours);
    (format!("{theirs:?}"), format!("{ours:?}"))
}

fn format_each<M: Message + Default + Debug>(
    theirs: &Bytes,
    ours: &Bytes,
    change: impl Fn(&mut M),
) -> (String, String) {
    format_both(theirs, ours, |theirs, ours| {
        [theirs, ours].into_iter().for_each(&change);
    })
}

/// Empties a value, but preserves whether it is present.
fn clear(name: &mut Option<Bytes>) {
    *name = name.take().map(|_| Bytes::new());
}

/// Removes the line breaks and the indentation with which Erlang wraps long terms.
fn join_lines(text: &Bytes) -> Bytes {
    String::from_utf8_lossy(text)
        .lines()
        .map(str::trim_start)
        .collect::<String>()
        .into()
}

fn clear_variable_fields(contents: &mut [RpbContent]) {
    for content in contents {
        clear(&mut content.vtag);
        content.last_mod = content.last_mod.map(|_| 0);
        content.last_mod_usecs = content.last_mod_usecs.map(|_| 0);
    }
}
