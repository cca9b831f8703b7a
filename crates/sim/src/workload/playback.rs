//! Playback of a request file. Whichever client is free takes the next row.

use std::fmt;

use crate::scenario::{ListedRequest, RequestFile, WorkloadSpec};

type Rows = Box<dyn Iterator<Item = Result<(u32, ListedRequest), String>> + Send>;

pub(super) struct Playback {
    pub file: Option<RequestFile>,
    /// Never locked. The mutex only keeps the clients `Sync`.
    rows: parking_lot::Mutex<Option<Rows>>,
    /// The number of requests that arrived within the run.
    pub played: u64,
    /// Why the rest of the file cannot be read.
    pub error: Option<String>,
}

impl Playback {
    pub fn new(spec: &WorkloadSpec) -> Option<Self> {
        let file = spec.request_file.clone();
        let error = match &file {
            Some(_) => None,
            None => {
                let name = spec.file.as_ref()?;
                Some(format!(
                    "{name} was not read; `ScenarioFile::set_requests` does that"
                ))
            }
        };
        Some(Self {
            file,
            rows: None.into(),
            played: 0,
            error,
        })
    }

    /// Returns the next request with the number of its key.
    pub fn next(&mut self) -> Option<(u32, ListedRequest)> {
        if self.error.is_some() {
            return None;
        }

        let file = self.file.as_ref()?;
        let rows = self.rows.get_mut().get_or_insert_with(|| file.read());
        match rows.next()? {
            Ok(row) => Some(row),
            Err(error) => {
                self.error = Some(error);
                None
            }
        }
    }
}

impl fmt::Debug for Playback {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Playback")
            .field("file", &self.file)
            .finish_non_exhaustive()
    }
}
