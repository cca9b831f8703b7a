//! Riak's names and error texts for data types, shared by both APIs.

pub mod edit;
pub mod json;
mod operation_json;
pub(crate) mod paths;
pub mod plain;

use std::sync::Arc;

use cartwheel_core::Answer;
use cartwheel_core::bucket::Datatype;
use cartwheel_core::datatype::{DataType, Field, FieldKind, Kind, MergedValue, Refusal};

use crate::content::Content;
use crate::excerpt::start_of;

pub fn kind_of(datatype: Datatype) -> Kind {
    match datatype {
        Datatype::Counter => Kind::Counter,
        Datatype::Set => Kind::Set,
        Datatype::Map => Kind::Map,
        Datatype::Hll => Kind::Hll,
        Datatype::Gset => Kind::GSet,
    }
}

pub fn kind_name(kind: Kind) -> &'static str {
    match kind {
        Kind::Counter => "counter",
        Kind::Set => "set",
        Kind::Map => "map",
        Kind::Hll => "hll",
        Kind::GSet => "gset",
    }
}

pub(crate) fn field_name(kind: FieldKind) -> &'static str {
    match kind {
        FieldKind::Counter => "counter",
        FieldKind::Register => "register",
        FieldKind::Map => "map",
        FieldKind::Flag => "flag",
        FieldKind::Set => "set",
    }
}

/// Returns `None` if the siblings contain no value of this kind.
pub fn value_of(answer: &Answer, kind: Kind) -> Option<Arc<DataType>> {
    MergedValue::of(&answer.siblings, kind).value
}

/// Converts a data type to a plain object, for clients that read the key as one. The object has Riak's media
/// type, but its bytes are in Cartwheel's format.
pub(crate) fn as_content(value: &DataType) -> Content {
    Content {
        value: cartwheel_wire::encode_data_type(value),
        content_type: Some(format!("application/riak_{}", kind_name(value.kind())).into()),
        ..Content::default()
    }
}

/// Formats the reason for a rejected update as Riak does.
pub fn refused(refusal: &Refusal) -> String {
    match refusal {
        Refusal::NoElement(element) => format!("{{precondition,{{not_present,{}}}}}", binary(element)),
        Refusal::NoField(Field { name, kind }) => {
            let module = module(*kind);
            format!("{{precondition,{{not_present,{{{},{module}}}}}}}", binary(name))
        }
        Refusal::TooDeep { .. }
        | Refusal::TooManyDeferred { .. }
        | Refusal::TooLarge { .. }
        | Refusal::Changed
        | Refusal::Unseen => refusal.to_string(),
    }
}

/// Returns the Erlang module that implements this kind of field in Riak.
fn module(kind: FieldKind) -> &'static str {
    match kind {
        FieldKind::Counter => "riak_dt_emcntr",
        FieldKind::Register => "riak_dt_lwwreg",
        FieldKind::Map => "riak_dt_map",
        FieldKind::Flag => "riak_dt_od_flag",
        FieldKind::Set => "riak_dt_orswot",
    }
}

/// Formats a binary like Erlang's `~p`: as text if all of it is printable, otherwise as numbers.
fn binary(bytes: &[u8]) -> String {
    let (bytes, more) = start_of(bytes);
    let is_text = |byte: &u8| matches!(byte, b' '..=b'~' | 0xa0..=0xff | 8..=13 | 27);
    if !bytes.is_empty() && bytes.iter().all(is_text) {
        let text: String = bytes.iter().map(|&byte| escape(byte)).collect();
        return format!("<<\"{text}\"{more}>>");
    }

    let numbers: Vec<String> = bytes.iter().map(u8::to_string).collect();
    format!("<<{}{more}>>", numbers.join(","))
}

fn escape(byte: u8) -> String {
    match byte {
        b'"' => "\\\"".into(),
        b'\\' => "\\\\".into(),
        8 => "\\b".into(),
        9 => "\\t".into(),
        10 => "\\n".into(),
        11 => "\\v".into(),
        12 => "\\f".into(),
        13 => "\\r".into(),
        27 => "\\e".into(),
        _ => char::from(byte).to_string(),
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    #[test]
    fn missing_elements_are_reported_like_in_riak() {
        let element = |bytes: &'static [u8]| refused(&Refusal::NoElement(Bytes::from_static(bytes)));
        assert_eq!(element(b"zz"), "{precondition,{not_present,<<\"zz\">>}}");
        assert_eq!(element(b"a\"b"), "{precondition,{not_present,<<\"a\\\"b\">>}}");
        assert_eq!(element(&[1, 2]), "{precondition,{not_present,<<1,2>>}}");
        let field = Field {
            name: Bytes::from_static(b"zz"),
            kind: FieldKind::Counter,
        };
        let text = "{precondition,{not_present,{<<\"zz\">>,riak_dt_emcntr}}}";
        assert_eq!(refused(&Refusal::NoField(field)), text);
    }
}
