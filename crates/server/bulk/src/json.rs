//! The JSON of keys. These functions are not generic, because generic code is compiled with its caller's
//! optimization level.

use cartwheel_node::data::{ImportRequest, KeyLine, Page, ReplaceRequest};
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

pub fn decode_key(text: &[u8]) -> serde_json::Result<KeyLine> {
    serde_json::from_slice(text)
}

pub fn decode_page(text: &[u8]) -> serde_json::Result<Page<Vec<KeyLine>>> {
    serde_json::from_slice(text)
}

fn encode(value: &impl Serialize) -> Vec<u8> {
    serde_json::to_vec(value).expect("keys serialize to JSON")
}
