//! The identity file, which names the cluster, node and store that own a data directory.

use std::path::{Path, PathBuf};

use cartwheel_core::id::StoreId;

use crate::directory::state_file::StateFile;
use crate::error::OpenError;

const NAME_BYTES_MAX: usize = 255;

const COMMENT: &str =
    "Whose data this directory holds. Written by Cartwheel; if it is edited, the store writes it anew.";

/// The owner of a data directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Identity {
    pub cluster: String,
    pub node: String,
}

impl Identity {
    pub(crate) fn path(dir: &Path) -> PathBuf {
        dir.join("identity")
    }

    /// Reads the owner and store ID of the data in `dir`. Returns `None` if there is no identity file.
    pub(crate) fn read(dir: &Path) -> Result<Option<(Self, StoreId)>, OpenError> {
        let Some(file) = StateFile::read(&Self::path(dir))? else {
            return Ok(None);
        };
        let identity = Self {
            cluster: file.text("cluster")?.into(),
            node: file.text("node")?.into(),
        };
        Ok(Some((identity, StoreId(file.hex("store")?))))
    }

    pub(crate) fn write(&self, dir: &Path, store: StoreId) -> Result<(), OpenError> {
        let fields = [
            ("cluster", self.cluster.clone()),
            ("node", self.node.clone()),
            ("store", format!("{:016x}", store.0)),
        ];
        StateFile::write(&Self::path(dir), COMMENT, &fields)
    }

    /// Returns an error if a name is empty or too long, or cannot be stored as one line of text.
    pub(crate) fn validate(&self) -> Result<(), OpenError> {
        for (what, name) in [("cluster", &self.cluster), ("node", &self.node)] {
            let fits = (1..=NAME_BYTES_MAX).contains(&name.len());
            if !fits || name.trim() != name || name.chars().any(char::is_control) {
                return Err(OpenError::Name {
                    what,
                    name: name.clone(),
                });
            }
        }
        Ok(())
    }

    /// Returns an error if `found`, which was read from `path`, is not this identity.
    pub(crate) fn check_owner(&self, found: &Self, path: &Path) -> Result<(), OpenError> {
        let path = path.to_owned();
        if found.cluster != self.cluster {
            return Err(OpenError::OtherCluster {
                path,
                expected: self.cluster.clone(),
                found: found.cluster.clone(),
            });
        }
        if found.node != self.node {
            return Err(OpenError::OtherNode {
                path,
                expected: self.node.clone(),
                found: found.node.clone(),
            });
        }
        Ok(())
    }
}
