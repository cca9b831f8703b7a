//! Lookups of host names.

use std::net::SocketAddr;
use std::sync::Arc;
use std::{fmt, io};

use futures_util::FutureExt;
use futures_util::future::BoxFuture;

pub type Lookup = BoxFuture<'static, io::Result<Vec<SocketAddr>>>;

/// A function that returns the addresses of a host. The default asks the operating system. Tests supply ones
/// that are slow, wrong or silent.
#[derive(Clone)]
pub struct Resolver(Arc<dyn Fn(String, u16) -> Lookup + Send + Sync>);

impl Resolver {
    pub fn new<F>(look_up: impl Fn(String, u16) -> F + Send + Sync + 'static) -> Self
    where
        F: Future<Output = io::Result<Vec<SocketAddr>>> + Send + 'static,
    {
        Self(Arc::new(move |host, port| look_up(host, port).boxed()))
    }

    /// Looks `host` up. That can take minutes, and occupies a thread even if the future is dropped.
    pub fn look_up(&self, host: String, port: u16) -> Lookup {
        self.0(host, port)
    }
}

impl Default for Resolver {
    fn default() -> Self {
        Self::new(|host, port| async move {
            let addresses = tokio::net::lookup_host((host, port)).await?;
            Ok(addresses.collect())
        })
    }
}

impl fmt::Debug for Resolver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Resolver").finish_non_exhaustive()
    }
}
