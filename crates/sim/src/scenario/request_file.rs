//! Request files, which replace random visits. Each run streams the file.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::fmt;
use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64;

use super::workload::COUNT_MAX;
use super::{Span, VALUE_BYTES_MAX};
use crate::util::index::KeyIndex;

/// How many rows late a row may appear. Logs record a request when it ends, so they are not quite sorted.
const DISORDER_ROWS_MAX: usize = 10_000;
/// Leaves room for the bucket name within a real node's limit.
const KEY_BYTES_MAX: usize = 30_000;

/// One row of a request file.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub struct ListedRequest {
    /// When the request arrives, relative to the start of the run.
    pub at: Span,
    /// The line number, used in errors and to order requests with the same time.
    pub line: u64,
    /// The name of the key, without a bucket.
    pub key: String,
    /// The operation, which is always a single request.
    pub kind: RequestKind,
    /// The size of a put's value, in bytes.
    pub size: Option<u32>,
}

impl ListedRequest {
    /// Creates a row. The values are not validated until [`RequestFile::scan`].
    pub fn new(at: Span, key: String, kind: RequestKind, size: Option<u32>, line: u64) -> Self {
        Self {
            at,
            line,
            key,
            kind,
            size,
        }
    }
}

/// The operation that a [`ListedRequest`] applies to its key.
#[allow(missing_docs, reason = "the variants are self-explanatory")]
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum RequestKind {
    Get,
    Put,
    Delete,
}

type Rows = Box<dyn Iterator<Item = Result<ListedRequest, String>> + Send>;
type Open = dyn Fn() -> Result<Rows, String> + Send + Sync + std::panic::RefUnwindSafe;

/// A request file whose rows have all been validated. It keeps only its keys in memory, and is cheap to
/// clone.
#[derive(Clone)]
pub struct RequestFile(Arc<Scanned>);

struct Scanned {
    name: String,
    open: Box<Open>,
    /// The number of each key, assigned in order of first request.
    numbers: BTreeMap<String, u32>,
    /// The size of the first put of each key.
    sizes: Vec<Option<u32>>,
    rows: u64,
    digest: u64,
}

impl RequestFile {
    /// Reads and validates all rows. `open` must return an iterator from the first row, and is called again
    /// for each run. Errors include the file name and line.
    pub fn scan(
        name: impl Into<String>,
        open: impl Fn() -> Result<Rows, String> + Send + Sync + std::panic::RefUnwindSafe + 'static,
    ) -> Result<Self, String> {
        let name = name.into();
        let mut numbers = BTreeMap::new();
        let mut sizes: Vec<Option<u32>> = Vec::new();
        let mut rows = 0;
        let mut digest = 0;

        for row in InOrder::new(&name, open()?) {
            let ListedRequest {
                at,
                key,
                kind,
                size,
                line,
            } = row?;
            let words = [
                at.ns(),
                xxh3_64(key.as_bytes()),
                kind as u64,
                size.map_or(u64::MAX, u64::from),
                digest,
            ];
            digest = xxh3_64(words.map(u64::to_le_bytes).as_flattened());

            // A new key gets the next free number, which is also its index in `sizes`.
            let number = *numbers.entry(key).or_insert(sizes.len() as u32) as usize;
            if number == COUNT_MAX as usize {
                return Err(format!(
                    "{name}:{line}: key: one too many; allowed: {COUNT_MAX} different keys"
                ));
            }
            if number == sizes.len() {
                sizes.push(None);
            }
            if kind == RequestKind::Put && sizes[number].is_none() {
                sizes[number] = size;
            }
            rows += 1;
        }

        if rows == 0 {
            return Err(format!("{name}: it has no requests"));
        }
        Ok(Self(Arc::new(Scanned {
            name,
            open: Box::new(open),
            numbers,
            sizes,
            rows,
            digest,
        })))
    }

    /// Returns the number of requests in the file.
    pub fn rows(&self) -> u64 {
        self.0.rows
    }

    /// Returns a hash of the requests that is independent of the file format.
    pub fn digest(&self) -> u64 {
        self.0.digest
    }

    pub(crate) fn key_count(&self) -> u32 {
        self.0.sizes.len() as u32
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = (&str, u32)> {
        self.0.numbers.iter().map(|(key, number)| (key.as_str(), *number))
    }

    pub(crate) fn first_size(&self, key: KeyIndex) -> Option<u32> {
        *self.0.sizes.get(key.position())?
    }

    /// Returns the requests in time order, each with the number of its key.
    pub(crate) fn read(&self) -> Box<dyn Iterator<Item = Result<(u32, ListedRequest), String>> + Send> {
        let file = Arc::clone(&self.0);
        let rows = (file.open)().unwrap_or_else(|error| Box::new(std::iter::once(Err(error))));
        Box::new(InOrder::new(&file.name, rows).map(move |row| {
            let row = row?;
            match file.numbers.get(&row.key) {
                Some(&number) => Ok((number, row)),
                None => Err(format!(
                    "{}:{}: the file has changed since it was checked",
                    file.name, row.line
                )),
            }
        }))
    }
}

impl fmt::Debug for RequestFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("RequestFile").field(&self.0.name).finish()
    }
}

impl PartialEq for RequestFile {
    fn eq(&self, other: &Self) -> bool {
        self.digest() == other.digest()
    }
}

/// Validates rows, and sorts those that are slightly out of order.
struct InOrder {
    name: String,
    rows: std::iter::Fuse<Rows>,
    ahead: BinaryHeap<Reverse<ListedRequest>>,
    /// The time and line of the last row returned.
    last_at: Span,
    last_line: u64,
}

impl InOrder {
    fn new(name: &str, rows: Rows) -> Self {
        Self {
            name: name.into(),
            rows: rows.fuse(),
            ahead: BinaryHeap::new(),
            last_at: Span::default(),
            last_line: 0,
        }
    }

    fn check(&self, row: ListedRequest) -> Result<ListedRequest, String> {
        let ListedRequest {
            at,
            line,
            ref key,
            size,
            ..
        } = row;
        let problem = if !(1..=KEY_BYTES_MAX).contains(&key.len()) {
            format!("key: {} bytes; allowed: 1 to {KEY_BYTES_MAX}", key.len())
        } else if let Some(size) = size.filter(|size| *size > VALUE_BYTES_MAX) {
            format!("size: {size}; allowed: 0 to {VALUE_BYTES_MAX} bytes")
        } else if at < self.last_at {
            format!(
                "time: {at} is before the {} of line {}; sort the file by time",
                self.last_at, self.last_line
            )
        } else {
            return Ok(row);
        };
        Err(format!("{}:{line}: {problem}", self.name))
    }
}

impl Iterator for InOrder {
    type Item = Result<ListedRequest, String>;

    fn next(&mut self) -> Option<Self::Item> {
        while self.ahead.len() <= DISORDER_ROWS_MAX
            && let Some(row) = self.rows.next()
        {
            match row.and_then(|row| self.check(row)) {
                Ok(row) => self.ahead.push(Reverse(row)),
                Err(error) => return Some(Err(error)),
            }
        }

        let Reverse(row) = self.ahead.pop()?;
        self.last_at = row.at;
        self.last_line = row.line;
        Some(Ok(row))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scan(times_ms: Vec<u64>) -> Result<RequestFile, String> {
        RequestFile::scan("a.csv", move || {
            let row = |(ms, line)| {
                Ok(ListedRequest::new(
                    Span::from_ms(ms),
                    "k".into(),
                    RequestKind::Get,
                    None,
                    line,
                ))
            };
            Ok(Box::new(times_ms.clone().into_iter().zip(2..).map(row)))
        })
    }

    #[test]
    fn rows_that_are_a_little_out_of_order_are_sorted() {
        let lines = scan(vec![5, 3, 5, 1])
            .unwrap()
            .read()
            .map(|row| row.unwrap().1.line);
        assert_eq!(Vec::from_iter(lines), [5, 3, 2, 4]);
    }

    #[test]
    fn a_row_that_comes_much_too_late_is_reported() {
        let error = scan((1..=10_001).chain([0]).collect()).unwrap_err();
        assert_eq!(
            error,
            "a.csv:10003: time: 0s is before the 1ms of line 2; sort the file by time"
        );
        assert_eq!(scan(Vec::new()).unwrap_err(), "a.csv: it has no requests");
    }
}
