//! Encodes keys, elements and other bytes as JSON strings.

use serde_json::Value;

/// What to do with bytes that are not valid UTF-8.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InvalidBytes {
    /// Fail. Many parsers would turn any escape into U+FFFD, and so take different names for the same.
    Refused,
    /// Escape each as a lone surrogate from `\udc80` to `\udcff`, as in Python's PEP 383, so that a client
    /// can restore it.
    Escaped,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the result has bytes that are not valid UTF-8, which JSON cannot show; add names=escaped to get each as \
     \\udc80 to \\udcff, or use protocol buffers"
)]
pub struct NotUtf8;

impl InvalidBytes {
    pub fn string(self, bytes: &[u8]) -> Result<String, NotUtf8> {
        let mut text = String::new();
        self.push_string(&mut text, bytes)?;
        Ok(text)
    }

    pub fn list(self, items: impl Iterator<Item = impl AsRef<[u8]>>) -> Result<String, NotUtf8> {
        let mut text = String::new();
        self.push_list(&mut text, items)?;
        Ok(text)
    }

    pub(crate) fn push_string(self, text: &mut String, bytes: &[u8]) -> Result<(), NotUtf8> {
        text.push('"');
        for chunk in bytes.utf8_chunks() {
            let valid = chunk.valid();
            if valid.bytes().any(|byte| matches!(byte, ..b' ' | b'"' | b'\\')) {
                let quoted = Value::from(valid).to_string();
                text.push_str(&quoted[1..quoted.len() - 1]);
            } else {
                text.push_str(valid);
            }

            if self == Self::Refused && !chunk.invalid().is_empty() {
                return Err(NotUtf8);
            }
            text.extend(chunk.invalid().iter().map(|byte| format!("\\udc{byte:02x}")));
        }
        text.push('"');
        Ok(())
    }

    pub(crate) fn push_list(
        self,
        text: &mut String,
        items: impl Iterator<Item = impl AsRef<[u8]>>,
    ) -> Result<(), NotUtf8> {
        text.push('[');
        for (index, item) in items.enumerate() {
            if index > 0 {
                text.push(',');
            }
            self.push_string(text, item.as_ref())?;
        }
        text.push(']');
        Ok(())
    }
}
