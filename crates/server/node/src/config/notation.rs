//! Readable forms of settings: `request_timeout = "5s"`, `body_bytes_max = "16MiB"` and
//! `http = "localhost:8098"`. They are rewritten to the plain forms that [`ConfigFile`] holds.

use std::net::SocketAddr;

use bytesize::ByteSize;
use cartwheel_toml::Mistake;
use serde_json::json;
use toml::{Table, Value};

use super::ConfigFile;

pub(super) fn parse(text: &str) -> Result<ConfigFile, Mistake> {
    let Ok(written) = toml::from_str::<Table>(text) else {
        return cartwheel_toml::parse(text);
    };

    let known = known_settings();
    let mut plain = Table::new();
    for (key, value) in &written {
        let mistake = |message| Mistake::Value {
            path: key.clone(),
            message,
        };
        let key_ms = format!("{key}_ms");
        if known.get(&key_ms).is_some() {
            if written.contains_key(&key_ms) {
                return Err(mistake(format!(
                    "{key_ms} is the same setting; keep only one of them"
                )));
            }
            plain.insert(key_ms, milliseconds(value).map_err(mistake)?);
        } else if let (Some(text), Some(_)) = (value.as_str(), known.get(key)) {
            plain.insert(key.clone(), plain_value(key, text).map_err(mistake)?);
        } else {
            plain.insert(key.clone(), value.clone());
        }
    }

    if plain == written {
        cartwheel_toml::parse(text)
    } else {
        cartwheel_toml::parse(&plain.to_string())
    }
}

/// Returns an object with a key for each setting. Unlike TOML, JSON also lists those that have no value.
fn known_settings() -> serde_json::Value {
    let address = SocketAddr::from(([0; 4], 0));
    json!(ConfigFile::new(
        String::new(),
        String::new(),
        address,
        address,
        Vec::new()
    ))
}

/// Returns `request_timeout` for `request_timeout_ms`, and the reverse.
pub(super) fn other_spelling(key: &str) -> String {
    key.strip_suffix("_ms")
        .map_or_else(|| format!("{key}_ms"), str::to_owned)
}

fn milliseconds(value: &Value) -> Result<Value, String> {
    let duration = value
        .as_str()
        .and_then(|text| humantime::parse_duration(text).ok());
    let duration = duration.ok_or("expected a duration with a unit, such as \"250ms\" or \"5s\"")?;

    // Rounding could give 0, which turns some features off.
    if !duration.subsec_nanos().is_multiple_of(1_000_000) {
        return Err("must be a whole number of milliseconds".to_owned());
    }
    i64::try_from(duration.as_millis())
        .map(Value::from)
        .map_err(|_| "the duration is too long".to_owned())
}

/// Converts the string `text` to the form that the setting `key` takes.
fn plain_value(key: &str, text: &str) -> Result<Value, String> {
    if key.contains("_bytes") {
        size_in_bytes(text)
    } else if let Some(name) = key.strip_suffix("_ms") {
        Err(format!(
            "expected a number of milliseconds; for a unit, write {name} = \"5s\""
        ))
    } else if ["http", "https", "pb", "peer"].contains(&key) {
        listen_address(text)
    } else {
        Ok(text.into())
    }
}

fn size_in_bytes(text: &str) -> Result<Value, String> {
    if let Ok(size) = text.parse::<ByteSize>()
        && let Ok(bytes) = i64::try_from(size.as_u64())
    {
        return Ok(bytes.into());
    }
    Err(format!("{text:?} is not a size, such as 4096 or \"16MiB\""))
}

fn listen_address(text: &str) -> Result<Value, String> {
    // Other names are not resolved, so that DNS cannot decide which network a node is exposed to.
    let address = match text.strip_prefix("localhost:") {
        Some(port) => format!("127.0.0.1:{port}"),
        None => text.to_owned(),
    };
    if address.parse::<SocketAddr>().is_err() {
        return Err(format!(
            "cannot listen on {text:?}; use IP:PORT or localhost:PORT"
        ));
    }
    Ok(address.into())
}
