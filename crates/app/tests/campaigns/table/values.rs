//! Conversions between the values in the table and the client's types.

use std::time::Duration;

use bytes::Bytes;
use cartwheel_client::{Content, FieldType, MapOps, MapValue, Props, Quorum};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

pub fn fields(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

pub fn items(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

pub fn plain<T: DeserializeOwned>(value: &Value) -> T {
    T::deserialize(value).unwrap()
}

/// Expands the placeholders `<i>` and `<ab*3>`.
pub fn expand(value: &Value, number: u64) -> Value {
    match value {
        Value::Object(_) => fields(value)
            .map(|(name, field)| (name, expand(field, number)))
            .collect(),
        Value::Array(items) => items.iter().map(|item| expand(item, number)).collect(),
        Value::String(text) => {
            let text = text.replace("<i>", &number.to_string());
            let repeated = text
                .split_once('*')
                .and_then(|(left, right)| left.rsplit_once('<').zip(right.split_once('>')));
            let Some(((before, part), (times, after))) = repeated else {
                return text.into();
            };
            [before, &part.repeat(times.parse().unwrap()), after]
                .concat()
                .into()
        }
        other => other.clone(),
    }
}

/// Decodes escapes such as `<xff>`.
pub fn bytes(value: &Value) -> Bytes {
    let mut parts = value.as_str().unwrap().split('<');
    let mut bytes = Vec::from(parts.next().unwrap());
    for part in parts {
        let (digits, rest) = part.strip_prefix('x').unwrap().split_once('>').unwrap();
        bytes.push(u8::from_str_radix(digits, 16).unwrap());
        bytes.extend(rest.bytes());
    }
    bytes.into()
}

pub fn text(bytes: &Bytes) -> String {
    let mut text = String::new();
    for chunk in bytes.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().map(|byte| format!("<x{byte:02x}>")));
    }
    text
}

pub fn sorted(names: impl IntoIterator<Item = Bytes>) -> Value {
    let mut names = Vec::from_iter(names);
    names.sort();
    names.iter().map(text).collect()
}

pub fn seconds(value: &Value) -> Duration {
    Duration::from_secs(plain(value))
}

pub fn quorum(value: &Value) -> Quorum {
    match value.as_str() {
        Some("one") => Quorum::One,
        Some("quorum") => Quorum::Majority,
        Some("all") => Quorum::All,
        Some("default") => Quorum::Default,
        _ => Quorum::Count(plain(value)),
    }
}

pub fn props(value: &Value) -> Props {
    Props {
        n_val: plain(&value["n_val"]),
        allow_mult: plain(&value["allow_mult"]),
        last_write_wins: plain(&value["last_write_wins"]),
        r: value.get("r").map(quorum),
        w: value.get("w").map(quorum),
        datatype: plain(&value["datatype"]),
        write_once: plain(&value["write_once"]),
        hll_precision: plain(&value["hll_precision"]),
        ttl: plain(&value["ttl"]),
        ..Props::default()
    }
}

pub fn content(step: &Value) -> Content {
    let value = step.get("value").map_or("v".into(), bytes);
    let mut content = match (step.get("json"), step["content_type"].as_str()) {
        (Some(json), _) => Content::json(json).unwrap(),
        (_, Some(content_type)) => Content::new(value, content_type),
        _ => str::from_utf8(&value).map_or_else(|_| value.clone().into(), Content::from),
    };
    for (name, value) in fields(&step["meta"]) {
        content = content.with_meta(name.clone(), bytes(value));
    }
    for (name, terms) in fields(&step["indexes"]) {
        for term in items(terms) {
            content = match name.rsplit_once('_').unwrap() {
                (name, "int") => content.with_index_int(name, plain(term)),
                (name, _) => content.with_index_bin(name, bytes(term)),
            };
        }
    }
    content
}

pub fn show_content(content: &Content, show: &str) -> Value {
    match show {
        "values" | "count" => text(content.value()).into(),
        "expires" => content.expires().is_some().into(),
        "meta" => content
            .metas()
            .map(|(name, value)| (text(name), text(value)))
            .collect(),
        "content_type" => Vec::from_iter(content.content_type().into_iter().chain(content.charset()))
            .join("; charset=")
            .into(),
        "indexes" => {
            let mut indexes = serde_json::Map::new();
            for (name, term) in content.indexes() {
                let term = if name.ends_with(b"_int") {
                    text(term).parse().unwrap()
                } else {
                    text(term).into()
                };
                indexes
                    .entry(text(name))
                    .or_insert(json!([]))
                    .as_array_mut()
                    .unwrap()
                    .push(term);
            }
            indexes.into()
        }
        other => panic!("a get cannot show {other}"),
    }
}

fn field(name: &str) -> (FieldType, String) {
    let (name, kind) = name.rsplit_once('_').unwrap();
    let kind = match kind {
        "counter" => FieldType::Counter,
        "set" => FieldType::Set,
        "register" => FieldType::Register,
        "flag" => FieldType::Flag,
        _ => FieldType::Map,
    };
    (kind, name.to_owned())
}

pub fn change_map(ops: &mut MapOps, change: &Value) {
    for (kind, name) in items(&change["remove"])
        .iter()
        .map(|name| field(name.as_str().unwrap()))
    {
        ops.remove(kind, name);
    }
    for (name, change) in fields(&change["update"]) {
        let (kind, name) = field(name);
        match kind {
            FieldType::Counter => _ = ops.counter(name).increment(plain(change)),
            FieldType::Set if let Some(element) = change.get("add") => _ = ops.set(name).add(bytes(element)),
            FieldType::Set => _ = ops.set(name).remove(bytes(&change["remove"])),
            FieldType::Register => _ = ops.register(name).assign(bytes(change)),
            FieldType::Flag if change == "enable" => _ = ops.flag(name).enable(),
            FieldType::Flag => _ = ops.flag(name).disable(),
            FieldType::Map => change_map(ops.map(name), change),
        }
    }
}

pub fn show_map(map: MapValue) -> Value {
    let counters = map
        .counters
        .into_iter()
        .map(|(name, value)| (name, "counter", value.into()));
    let sets = map
        .sets
        .into_iter()
        .map(|(name, value)| (name, "set", sorted(value)));
    let registers = map
        .registers
        .into_iter()
        .map(|(name, value)| (name, "register", text(&value).into()));
    let flags = map
        .flags
        .into_iter()
        .map(|(name, value)| (name, "flag", value.into()));
    let maps = map
        .maps
        .into_iter()
        .map(|(name, value)| (name, "map", show_map(value)));
    let all = counters.chain(sets).chain(registers).chain(flags).chain(maps);
    all.map(|(name, kind, value)| (format!("{}_{kind}", text(&name)), value))
        .collect()
}
