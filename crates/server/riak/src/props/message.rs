//! Converts properties from and to messages of the protocol-buffers API, which have a field for each
//! property.

use bytes::Bytes;
use serde_json::{Map, Value, json};

use crate::pb::message::{ReplMode, RpbBucketProps, RpbCommitHook, RpbModFun};
use crate::pb::{code_of, quorum_of};
use crate::quorum;

pub fn from_message(m: &RpbBucketProps) -> Map<String, Value> {
    let mut props = Map::new();
    let mut add =
        |name: &str, value: Option<Value>| props.extend(value.map(|value| (name.to_owned(), value)));
    let text = |bytes: &Bytes| json!(String::from_utf8_lossy(bytes));
    let number = |number: Option<u32>| number.map(|number| json!(number));
    let quorum =
        |code: Option<u32>| code.map(|code| quorum_of(code).map_or_else(|| json!(code), quorum::to_json));
    let switch = |switch: Option<bool>| switch.map(|is_on| json!(is_on));
    let hooks = |has: Option<bool>, hooks: &[RpbCommitHook]| {
        has.filter(|has| *has).map(|_| hooks.iter().map(hook).collect())
    };
    add("n_val", number(m.n_val));
    add("allow_mult", switch(m.allow_mult));
    add("last_write_wins", switch(m.last_write_wins));
    add("precommit", hooks(m.has_precommit, &m.precommit));
    add("postcommit", hooks(m.has_postcommit, &m.postcommit));
    add("chash_keyfun", m.chash_keyfun.as_ref().map(function));
    add("linkfun", m.linkfun.as_ref().map(function));
    add("old_vclock", number(m.old_vclock));
    add("young_vclock", number(m.young_vclock));
    add("big_vclock", number(m.big_vclock));
    add("small_vclock", number(m.small_vclock));
    add("pr", quorum(m.pr));
    add("r", quorum(m.r));
    add("w", quorum(m.w));
    add("pw", quorum(m.pw));
    add("dw", quorum(m.dw));
    add("rw", quorum(m.rw));
    add("basic_quorum", switch(m.basic_quorum));
    add("notfound_ok", switch(m.notfound_ok));
    add("backend", m.backend.as_ref().map(text));
    add("search", switch(m.search));
    add("repl", m.repl.map(|mode| repl(ReplMode::try_from(mode))));
    add("search_index", m.search_index.as_ref().map(text));
    add("datatype", m.datatype.as_ref().map(text));
    add("consistent", switch(m.consistent));
    add("write_once", switch(m.write_once));
    add("hll_precision", number(m.hll_precision));
    add("ttl", number(m.ttl));
    props
}

/// `props` is the result of [`render`](super::render()). Properties without a field in the message are
/// omitted.
pub fn to_message(props: &Map<String, Value>) -> RpbBucketProps {
    let number = |name: &str| {
        props
            .get(name)?
            .as_u64()
            .and_then(|number| u32::try_from(number).ok())
    };
    let quorum = |name: &str| {
        let word = props.get(name)?.as_str().and_then(quorum::from_word);
        word.map(code_of).or_else(|| number(name))
    };
    let switch = |name: &str| props.get(name)?.as_bool();
    let text = |name: &str| Some(Bytes::copy_from_slice(props.get(name)?.as_str()?.as_bytes()));
    let function = |name: &str| {
        let part = |part: &str| {
            Some(Bytes::copy_from_slice(
                props.get(name)?.get(part)?.as_str()?.as_bytes(),
            ))
        };
        Some(RpbModFun {
            module: part("mod")?,
            function: part("fun")?,
        })
    };
    RpbBucketProps {
        n_val: number("n_val"),
        allow_mult: switch("allow_mult"),
        last_write_wins: switch("last_write_wins"),
        precommit: Vec::new(),
        has_precommit: Some(true),
        postcommit: Vec::new(),
        has_postcommit: Some(true),
        chash_keyfun: function("chash_keyfun"),
        linkfun: function("linkfun"),
        old_vclock: number("old_vclock"),
        young_vclock: number("young_vclock"),
        big_vclock: number("big_vclock"),
        small_vclock: number("small_vclock"),
        pr: quorum("pr"),
        r: quorum("r"),
        w: quorum("w"),
        pw: quorum("pw"),
        dw: quorum("dw"),
        rw: quorum("rw"),
        basic_quorum: switch("basic_quorum"),
        notfound_ok: switch("notfound_ok"),
        backend: text("backend"),
        search: switch("search"),
        repl: props.get("repl").map(|value| mode(value) as i32),
        search_index: text("search_index"),
        datatype: text("datatype"),
        consistent: switch("consistent"),
        write_once: switch("write_once"),
        hll_precision: number("hll_precision"),
        ttl: number("ttl"),
    }
}

/// Converts a function to the JSON form in which properties are returned, so that the fixed functions can be
/// recognized.
fn function(function: &RpbModFun) -> Value {
    let text = |bytes: &Bytes| String::from_utf8_lossy(bytes).into_owned();
    json!({ "mod": text(&function.module), "fun": text(&function.function) })
}

fn hook(hook: &RpbCommitHook) -> Value {
    match (&hook.modfun, &hook.name) {
        (Some(named), _) => function(named),
        (None, Some(name)) => json!({ "name": String::from_utf8_lossy(name) }),
        (None, None) => json!({}),
    }
}

fn repl(mode: Result<ReplMode, prost::UnknownEnumValue>) -> Value {
    match mode {
        Ok(ReplMode::False) => json!(false),
        Ok(ReplMode::Realtime) => json!("realtime"),
        Ok(ReplMode::Fullsync) => json!("fullsync"),
        Ok(ReplMode::True) | Err(_) => json!(true),
    }
}

fn mode(value: &Value) -> ReplMode {
    match value {
        Value::Bool(false) => ReplMode::False,
        Value::String(word) if word == "realtime" => ReplMode::Realtime,
        Value::String(word) if word == "fullsync" => ReplMode::Fullsync,
        _ => ReplMode::True,
    }
}
