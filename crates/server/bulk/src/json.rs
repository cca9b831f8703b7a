//! The JSON of keys. These functions are not generic, because generic code is compiled with its caller's
//! optimization level.

use anyhow::{Result, ensure};
use cartwheel_node::data::{ImportRequest, KeyLine, Page, ReplaceRequest};
use cartwheel_riak::JsonSize;
use serde::Serialize;

pub fn encode_key(line: &KeyLine) -> Vec<u8> {
    encode(line)
}

pub fn encode_import(request: &ImportRequest) -> Vec<u8> {
    encode(request)
}

pub fn encode_replace(request: &ReplaceRequest) -> Vec<u8> {
    encode(request)
}

/// Refuses a line that would parse into a huge tree. A long line of an export has only a few long strings.
pub fn check_export_line(text: &[u8]) -> Result<()> {
    const ITEMS_MAX: usize = 100_000;
    ensure!(
        text.len() <= ITEMS_MAX || JsonSize::of(text).items <= ITEMS_MAX as u64,
        "the line has more than {ITEMS_MAX} JSON values, so it is not from an export"
    );
    Ok(())
}

pub fn decode_key(text: &[u8]) -> serde_json::Result<KeyLine> {
    serde_json::from_slice(text)
}

pub fn decode_page(text: &[u8]) -> serde_json::Result<Page<Vec<KeyLine>>> {
    serde_json::from_slice(text)
}

fn encode(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("keys serialize to JSON")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_of_an_export_may_be_long_but_not_have_many_values() {
        let check = |value: String| check_export_line(format!(r#"{{"key":{value}}}"#).as_bytes()).is_ok();
        assert!(check(format!(r#""{}""#, "0,".repeat(200_000))));
        assert!(!check(format!("[{}0]", "0,".repeat(200_000))));
    }
}
