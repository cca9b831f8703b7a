//! The protocol buffers API of a simulated node.

use bytes::{Bytes, BytesMut};
use cartwheel_core::listing::ENTRIES_PER_PAGE_MAX;
use cartwheel_riak::limits::{BODY_BYTES_MAX, HEADER_BYTES_MAX};
use cartwheel_riak::pb::message::RpbGetBucketKeyPreflistResp;
use cartwheel_riak::pb::{Refusal, Request, frame};
use cartwheel_riak::serve::pb::{Connection, Dispatched, ListingCall, dispatch, list_too_long};

use super::node::{SimulatedNode, needs_stream};

/// The messages of a response, and the error that ends them.
#[derive(Debug)]
pub struct Frames {
    pub messages: BytesMut,
    pub refusal: Option<Refusal>,
}

impl Frames {
    #[cfg(feature = "command")]
    pub fn refused(refusal: Refusal) -> Self {
        Self {
            messages: BytesMut::new(),
            refusal: Some(refusal),
        }
    }

    /// Encodes the response for a client that has asked for error codes.
    #[cfg(any(feature = "rust", feature = "command"))]
    pub fn with_error_code(mut self) -> Bytes {
        if let Some(refusal) = self.refusal {
            frame::put(&mut self.messages, &refusal.message_with_code(refusal.closes()));
        }
        self.messages.freeze()
    }

    #[cfg(feature = "command")]
    pub fn without_error_code(mut self) -> Bytes {
        if let Some(refusal) = self.refusal {
            frame::put(&mut self.messages, &refusal.message());
        }
        self.messages.freeze()
    }
}

pub async fn serve(node: &SimulatedNode, request: Bytes) -> Frames {
    let mut messages = BytesMut::new();
    let refusal = respond(node, request, &mut messages).await.err();
    if let Some(refusal) = &refusal
        && *refusal != Refusal::TimedOut
    {
        node.note_refusal(|| refusal.to_string());
    }
    Frames { messages, refusal }
}

async fn respond(node: &SimulatedNode, request: Bytes, out: &mut BytesMut) -> Result<(), Refusal> {
    let frame = frame::take(&mut request.into(), HEADER_BYTES_MAX + BODY_BYTES_MAX)?
        .ok_or(frame::FrameError::Empty)?;
    let request = Request::read(frame)?;
    if Connection::new(&format!("n{}", node.number)).answer(&request, out)? {
        return Ok(());
    }

    match dispatch(node, request, out).await? {
        Dispatched::Done => {}
        Dispatched::Listing(mut call) => list(node, &mut call, out).await?,
        Dispatched::PreferenceList(key) => {
            let preflist = node.preference_list(key).await;
            frame::put(out, &RpbGetBucketKeyPreflistResp { preflist });
        }
    }
    Ok(())
}

async fn list(node: &SimulatedNode, call: &mut ListingCall, out: &mut BytesMut) -> Result<(), Refusal> {
    let listed = node.list(call.listing.clone(), call.filter.take()).await;
    call.is_partial = listed.is_partial;
    let entries = listed.entries.map_err(|error| call.failed(&error))?;
    if !call.is_streamed() {
        if needs_stream(&entries) {
            return Err(list_too_long());
        }
        call.put_whole(&entries, out);
        return Ok(());
    }

    for part in entries.chunks(ENTRIES_PER_PAGE_MAX) {
        for batch in call.batches(part) {
            call.put_batch(node, batch, out).await?;
        }
    }
    call.put_end(out);
    Ok(())
}
