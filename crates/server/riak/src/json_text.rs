//! Encodes keys, elements and other bytes as JSON strings.

use serde_json::Value;

/// How to encode bytes that are not valid UTF-8.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InvalidBytes {
    /// Replace them with U+FFFD, which any parser accepts.
    Replaced,
    /// Escape each as a lone surrogate from `\udc80` to `\udcff`, as in Python's PEP 383, so that a client
    /// can restore it.
    Escaped,
}

impl InvalidBytes {
    pub fn string(self, bytes: &[u8]) -> String {
        let mut text = String::from('"');
        for chunk in bytes.utf8_chunks() {
            let quoted = Value::from(chunk.valid()).to_string();
            text.push_str(&quoted[1..quoted.len() - 1]);

            if chunk.invalid().is_empty() {
                continue;
            }
            match self {
                Self::Replaced => text.push(char::REPLACEMENT_CHARACTER),
                Self::Escaped => text.extend(chunk.invalid().iter().map(|byte| format!("\\udc{byte:02x}"))),
            }
        }
        text + "\""
    }

    pub fn list(self, items: impl Iterator<Item = impl AsRef<[u8]>>) -> String {
        let items: Vec<String> = items.map(|item| self.string(item.as_ref())).collect();
        format!("[{}]", items.join(","))
    }
}
