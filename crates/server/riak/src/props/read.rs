//! Parses and validates the properties that a client sets.

use cartwheel_core::Quorum;
use cartwheel_core::bucket::{Datatype, NumberSpec, Props};
use serde_json::{Map, Value};

use super::error::PropertyError;
use super::{fixed_props, ignored};
use crate::quorum;

const NOT_A_QUORUM: &str = "not_valid_quorum";

/// Parses and validates the properties that a client sets. `n` is the cluster's N.
pub fn read(values: &Map<String, Value>, n: u8) -> Result<Props, PropertyError> {
    for name in values.keys() {
        ignored::check_name(name)?;
    }
    read_stored(values, n)
}

/// Like [`read`], for properties that the cluster already has, whose names may be misspelt.
pub fn read_stored(values: &Map<String, Value>, n: u8) -> Result<Props, PropertyError> {
    let mut props = Props::default();
    for (name, value) in values {
        set(&mut props, name, value, n)?;
    }

    // The core checks this too, but the flight recorder could not read back an input with a longer list.
    props
        .check_others()
        .map_err(|error| PropertyError::ours("others", error.to_string()))?;
    Ok(props)
}

fn set(props: &mut Props, name: &str, value: &Value, n: u8) -> Result<(), PropertyError> {
    match name {
        "n_val" => props.n_val = Some(n_val(value, n)?),
        "r" => props.r = Some(quorum(name, value, 1)?),
        "w" => props.w = Some(quorum(name, value, 1)?),
        "pr" => props.pr = Some(quorum(name, value, 0)?),
        "pw" => props.pw = Some(quorum(name, value, 0)?),
        "dw" => props.dw = Some(quorum(name, value, 0)?),
        "node_confirms" => match quorum(name, value, 0)? {
            Quorum::Count(count) => props.node_confirms = Some(count),
            _ => return Err(PropertyError::word(name, NOT_A_QUORUM)),
        },
        "notfound_ok" => props.notfound_ok = Some(boolean(name, value)?),
        "basic_quorum" => props.basic_quorum = Some(boolean(name, value)?),
        "allow_mult" => props.allow_mult = Some(boolean(name, value)?),
        "last_write_wins" => props.last_write_wins = Some(boolean(name, value)?),
        "write_once" => props.write_once = Some(boolean(name, value)?),
        "datatype" => props.datatype = Some(datatype(value)?),
        "hll_precision" => props.hll_precision = Some(precision(value)?),
        _ if let Some(spec) = NumberSpec::named(name) => {
            props.numbers[spec.prop] = Some(number(spec, value)?);
        }
        "consistent" if boolean(name, value) == Ok(false) => {}
        "consistent" => return Err(PropertyError::ours(name, "strong consistency is not implemented")),
        // These fields describe the bucket or the bucket type. They cannot be set.
        "name" | "active" | "claimant" => {}
        "precommit" | "postcommit" | "chash_keyfun" | "linkfun" => check_fixed(name, value)?,
        _ => {
            check_stored(name, value)?;
            props
                .others
                .insert(name.as_bytes().to_vec(), value.to_string().into_bytes());
        }
    }
    Ok(())
}

/// Accepts a property that refers to Erlang functions only if it has its fixed value, because Cartwheel
/// cannot run them.
fn check_fixed(name: &str, value: &Value) -> Result<(), PropertyError> {
    if fixed_props()
        .iter()
        .any(|(known, fixed_value)| *known == name && fixed_value == value)
    {
        return Ok(());
    }

    let why = "it refers to Erlang functions, which Cartwheel does not run; it cannot be changed";
    Err(PropertyError::ours(name, why))
}

/// Validates a property that is stored but has no effect.
fn check_stored(name: &str, value: &Value) -> Result<(), PropertyError> {
    let error = |word| Err(PropertyError::word(name, word));
    match name {
        "big_vclock" | "small_vclock" | "old_vclock" if value.as_u64().is_none_or(|count| count == 0) => {
            error("not_integer")
        }
        _ if is_rounded(value) => Err(PropertyError::ours(
            name,
            "a number beyond 64 bits would be rounded",
        )),
        "rw" => quorum(name, value, 1).map(drop),
        "sync_on_write" if !["one", "all", "backend"].iter().any(|word| value == word) => {
            error("not_valid_sync_param")
        }
        "stat_tracked" | "dvv_enabled" => boolean(name, value).map(drop),
        _ => Ok(()),
    }
}

/// Returns whether `value` may contain a rounded integer. The JSON parser turns an integer that is too large
/// into a floating-point number.
fn is_rounded(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.iter().any(is_rounded),
        Value::Object(fields) => fields.values().any(is_rounded),
        _ => {
            value.is_f64()
                && value
                    .as_f64()
                    .is_some_and(|number| number.abs() >= i64::MAX as f64)
        }
    }
}

pub(super) fn stored_switch(props: &Props, name: &str) -> Option<bool> {
    boolean(name, &stored_value(props, name)?).ok()
}

/// Returns a property that is stored but has no effect, or `None` if it is not set.
pub(super) fn stored_value(props: &Props, name: &str) -> Option<Value> {
    serde_json::from_slice(props.others.get(name.as_bytes())?).ok()
}

fn n_val(value: &Value, n: u8) -> Result<u8, PropertyError> {
    let requested = value.as_u64().filter(|requested| *requested > 0);
    let requested = requested.ok_or_else(|| PropertyError::word("n_val", "not_integer"))?;

    u8::try_from(requested).map_err(|_| {
        let why = format!("n_val = {requested}: must be in 1..={n} (the cluster's n)");
        PropertyError::ours("n_val", why)
    })
}

/// Parses a boolean. Also accepts numbers and strings, as Riak does.
fn boolean(name: &str, value: &Value) -> Result<bool, PropertyError> {
    let is_on = match value {
        Value::Bool(is_on) => Some(*is_on),
        Value::Number(number) => number.as_i64().map(|number| number > 0),
        Value::String(word) if word.eq_ignore_ascii_case("true") => Some(true),
        Value::String(word) if word.eq_ignore_ascii_case("false") => Some(false),
        _ => None,
    };
    is_on.ok_or_else(|| PropertyError::word(name, "not_boolean"))
}

fn quorum(name: &str, value: &Value, least: u8) -> Result<Quorum, PropertyError> {
    let quorum = match value {
        Value::String(word) => quorum::from_word(word),
        number => {
            let count = number.as_u64().and_then(|count| u8::try_from(count).ok());
            count.filter(|count| *count >= least).map(Quorum::Count)
        }
    };
    quorum.ok_or_else(|| PropertyError::word(name, NOT_A_QUORUM))
}

fn datatype(value: &Value) -> Result<Datatype, PropertyError> {
    let Some(name) = value.as_str() else {
        return Err(PropertyError::datatype(&value.to_string()));
    };
    let known = Datatype::ALL.into_iter().find(|known| known.name() == name);
    known.ok_or_else(|| PropertyError::datatype(name))
}

fn precision(value: &Value) -> Result<u8, PropertyError> {
    let bits = match value {
        Value::String(text) => text.parse().ok(),
        number => number.as_u64().and_then(|bits| u8::try_from(bits).ok()),
    };
    bits.ok_or_else(|| PropertyError::precision(value))
}

fn number(spec: &NumberSpec, value: &Value) -> Result<u32, PropertyError> {
    let NumberSpec {
        name, max, expected, ..
    } = spec;
    let number = value.as_u64().and_then(|number| u32::try_from(number).ok());
    number
        .filter(|number| number <= max)
        .ok_or_else(|| PropertyError::ours(name, format!("{name} = {value}: expected {expected}")))
}
