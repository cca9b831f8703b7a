//! Copies one partition from several members.
//!
//! The members are read one after the other. Their tables are written in parallel, but become durable in the
//! same order, so that a resumed backup keeps it too.

use std::sync::{OnceLock, mpsc};
use std::{io, thread};

use bytes::Bytes;
use cartwheel_node::backups::PageRequest;
use cartwheel_store::{Download, DownloadError};
use tokio::runtime::Runtime;

use super::meter::Meter;
use super::sources::Sources;
use crate::common::source::Source;

/// Enough to keep fetching while a table is synced.
const PREFETCHED_PAGES_MAX: usize = 4;

pub struct Transfer<'a> {
    pub name: &'a str,
    pub download: &'a mut Download,
    pub request: PageRequest,
}

/// Runs the transfers up to the first that fails, and returns its member with the error.
pub fn copy_in_order(
    runtime: &Runtime,
    sources: &mut Sources,
    transfers: Vec<Transfer<'_>>,
    meter: &Meter,
) -> Result<(), (String, DownloadError)> {
    let results = Vec::from_iter(transfers.iter().map(|_| OnceLock::new()));
    let names = Vec::from_iter(transfers.iter().map(|transfer| transfer.name));

    thread::scope(|scope| {
        for (index, transfer) in transfers.into_iter().enumerate() {
            let (sender, pages) = mpsc::sync_channel(PREFETCHED_PAGES_MAX);
            let tokens = transfer.request.tokens.clone();
            let results = &results;
            scope.spawn(move || {
                let mut fetch = |_: &[u8]| pages.recv().map_err(|error| error.to_string())?;
                let await_turn = || await_all(&results[..index]);
                _ = results[index].set(transfer.download.add_in_turn(&tokens, &mut fetch, &await_turn));
            });

            let source = sources
                .available
                .get_mut(transfer.name)
                .expect("only available members are asked");
            if !runtime.block_on(fetch_pages(source, transfer.request, sender, meter)) {
                break;
            }
        }
    });

    for (name, result) in names.into_iter().zip(results) {
        let result = result
            .into_inner()
            .expect("a transfer is only skipped after one has failed");
        result.map_err(|error| (name.to_owned(), error))?;
    }
    Ok(())
}

fn await_all(results: &[OnceLock<Result<(), DownloadError>>]) -> io::Result<()> {
    if results.iter().any(|result| result.wait().is_err()) {
        return Err(io::Error::other("an earlier member has failed"));
    }
    Ok(())
}

/// Fetches all pages of `request`. Returns `false` if one fails, or if nobody waits for it.
async fn fetch_pages(
    source: &mut Source,
    mut request: PageRequest,
    pages: mpsc::SyncSender<Result<Bytes, String>>,
    meter: &Meter,
) -> bool {
    loop {
        let page = match source.page(&request).await {
            Ok(page) => page,
            Err(error) => {
                _ = pages.send(Err(error.to_string()));
                return false;
            }
        };

        meter.add(page.len() as u64);
        let next = Download::continuation(&page);
        if pages.send(Ok(page)).is_err() {
            return false;
        }
        let Some(after) = next else { return true };
        request.after = after[..].into();
    }
}
