//! The paths in a configuration file, which are written relative to the file's directory.

use std::path::{Path, PathBuf};

use super::ConfigFile;

impl ConfigFile {
    /// Resolves all paths against `dir`, the directory of the configuration file. A leading `~` is the home
    /// directory.
    pub(super) fn resolve(mut self, dir: &Path) -> Self {
        for path in self.paths() {
            *path = match (path.strip_prefix("~"), std::env::home_dir()) {
                // A node that has its data in a directory named `~` must not come up empty.
                (Ok(rest), Some(home)) if !dir.join(&*path).exists() => home.join(rest),
                _ => dir.join(&*path),
            };
        }
        self
    }

    /// Makes all paths relative to `dir`, undoing `resolve`.
    #[must_use]
    pub fn relative_to(mut self, dir: &Path) -> Self {
        for path in self.paths() {
            if let Ok(relative) = path.strip_prefix(dir) {
                *path = relative.to_owned();
            }
        }
        self
    }

    pub(super) fn paths(&mut self) -> impl Iterator<Item = &mut PathBuf> {
        let peers = self
            .tls
            .iter_mut()
            .flat_map(|tls| [&mut tls.ca, &mut tls.certificate, &mut tls.key]);
        let clients = self.client_tls.iter_mut().flat_map(|tls| {
            [&mut tls.certificate, &mut tls.key]
                .into_iter()
                .chain(&mut tls.client_ca)
        });
        [&mut self.data, &mut self.backups]
            .into_iter()
            .chain(peers)
            .chain(clients)
            .chain(&mut self.security)
    }
}
