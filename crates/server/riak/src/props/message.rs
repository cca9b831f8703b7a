//! Converts properties from and to messages of the protocol-buffers API, which have a field for each
//! property.

use bytes::Bytes;
use serde_json::{Map, Value, json};

use crate::pb::message::{ReplMode, RpbBucketProps, RpbCommitHook, RpbModFun};
use crate::pb::{code_of, quorum_of};
use crate::quorum;

/// Returns the properties that a message sets, as the JSON values that [`read`](super::read()) accepts.
pub fn from_message(m: &RpbBucketProps) -> Map<String, Value> {
    let fields = [
        ("n_val", m.n_val.map(Value::from)),
        ("allow_mult", m.allow_mult.map(Value::from)),
        ("last_write_wins", m.last_write_wins.map(Value::from)),
        ("precommit", hooks(m.has_precommit, &m.precommit)),
        ("postcommit", hooks(m.has_postcommit, &m.postcommit)),
        ("chash_keyfun", m.chash_keyfun.as_ref().map(function)),
        ("linkfun", m.linkfun.as_ref().map(function)),
        ("old_vclock", m.old_vclock.map(Value::from)),
        ("young_vclock", m.young_vclock.map(Value::from)),
        ("big_vclock", m.big_vclock.map(Value::from)),
        ("small_vclock", m.small_vclock.map(Value::from)),
        ("pr", m.pr.map(quorum)),
        ("r", m.r.map(quorum)),
        ("w", m.w.map(quorum)),
        ("pw", m.pw.map(quorum)),
        ("dw", m.dw.map(quorum)),
        ("rw", m.rw.map(quorum)),
        ("basic_quorum", m.basic_quorum.map(Value::from)),
        ("notfound_ok", m.notfound_ok.map(Value::from)),
        ("backend", m.backend.as_ref().map(text)),
        ("search", m.search.map(Value::from)),
        ("repl", m.repl.map(|mode| repl(ReplMode::try_from(mode)))),
        ("search_index", m.search_index.as_ref().map(text)),
        ("datatype", m.datatype.as_ref().map(text)),
        ("consistent", m.consistent.map(Value::from)),
        ("write_once", m.write_once.map(Value::from)),
        ("hll_precision", m.hll_precision.map(Value::from)),
        ("ttl", m.ttl.map(Value::from)),
    ];

    fields
        .into_iter()
        .filter_map(|(name, value)| Some((name.to_owned(), value?)))
        .collect()
}

/// Converts properties to a message. `props` is the result of [`render`](super::render()). Properties without
/// a field in the message are omitted.
pub(crate) fn to_message(props: &Map<String, Value>) -> RpbBucketProps {
    let fields = Fields(props);
    RpbBucketProps {
        n_val: fields.number("n_val"),
        allow_mult: fields.boolean("allow_mult"),
        last_write_wins: fields.boolean("last_write_wins"),
        precommit: Vec::new(),
        has_precommit: Some(true),
        postcommit: Vec::new(),
        has_postcommit: Some(true),
        chash_keyfun: fields.function("chash_keyfun"),
        linkfun: fields.function("linkfun"),
        old_vclock: fields.number("old_vclock"),
        young_vclock: fields.number("young_vclock"),
        big_vclock: fields.number("big_vclock"),
        small_vclock: fields.number("small_vclock"),
        pr: fields.quorum("pr"),
        r: fields.quorum("r"),
        w: fields.quorum("w"),
        pw: fields.quorum("pw"),
        dw: fields.quorum("dw"),
        rw: fields.quorum("rw"),
        basic_quorum: fields.boolean("basic_quorum"),
        notfound_ok: fields.boolean("notfound_ok"),
        backend: fields.text("backend"),
        search: fields.boolean("search"),
        repl: props.get("repl").map(|value| mode(value) as i32),
        search_index: fields.text("search_index"),
        datatype: fields.text("datatype"),
        consistent: fields.boolean("consistent"),
        write_once: fields.boolean("write_once"),
        hll_precision: fields.number("hll_precision"),
        ttl: fields.number("ttl"),
    }
}

/// Typed access to a JSON object. Each method returns `None` if the field is missing or does not fit the
/// type.
struct Fields<'a>(&'a Map<String, Value>);

impl Fields<'_> {
    fn number(&self, name: &str) -> Option<u32> {
        u32::try_from(self.0.get(name)?.as_u64()?).ok()
    }

    fn quorum(&self, name: &str) -> Option<u32> {
        match self.0.get(name)? {
            Value::String(word) => quorum::from_word(word).map(code_of),
            _ => self.number(name),
        }
    }

    fn boolean(&self, name: &str) -> Option<bool> {
        self.0.get(name)?.as_bool()
    }

    fn text(&self, name: &str) -> Option<Bytes> {
        Some(Bytes::copy_from_slice(self.0.get(name)?.as_str()?.as_bytes()))
    }

    fn function(&self, name: &str) -> Option<RpbModFun> {
        let parts = Fields(self.0.get(name)?.as_object()?);
        Some(RpbModFun {
            module: parts.text("mod")?,
            function: parts.text("fun")?,
        })
    }
}

fn text(bytes: &Bytes) -> Value {
    json!(String::from_utf8_lossy(bytes))
}

/// Converts a quorum. An invalid code stays a number, which validation then rejects.
fn quorum(code: u32) -> Value {
    match quorum_of(code) {
        Some(quorum) => quorum::to_json(quorum),
        None => json!(code),
    }
}

/// Converts a function to the JSON form in which properties are returned, so that the fixed functions can be
/// recognized.
fn function(function: &RpbModFun) -> Value {
    json!({ "mod": text(&function.module), "fun": text(&function.function) })
}

/// Converts a list of hooks. It comes with a flag, because protobuf cannot tell an empty list from none.
fn hooks(is_set: Option<bool>, hooks: &[RpbCommitHook]) -> Option<Value> {
    if is_set != Some(true) {
        return None;
    }
    Some(hooks.iter().map(hook).collect())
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
