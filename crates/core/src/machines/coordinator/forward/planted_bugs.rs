//! The [planted bugs](crate::model::flaw) in forwarding.

use alloc::sync::Arc;

use crate::env::cx::Cx;
use crate::io::message::forward::ForwardMessage;
use crate::machines::coordinator::PutRequest;
use crate::model::flaw::Flaw;
use crate::model::id::RequestId;

pub(super) fn change_request_id(cx: &mut Cx, put: &mut PutRequest) {
    Arc::make_mut(&mut put.write).request = RequestId(u128::from(cx.random()) << 64);
}

pub(super) fn skips_handshake(cx: &Cx) -> bool {
    [
        Flaw::ForwardWithoutHandshake,
        Flaw::LateForwardIsNew,
        Flaw::RetryNewCoordinator,
    ]
    .into_iter()
    .any(|flaw| cx.has(flaw))
}

/// Turns an offer into a request, which its receiver applies immediately.
pub(super) fn without_handshake(offer: ForwardMessage) -> ForwardMessage {
    let ForwardMessage::Offer {
        op,
        request,
        key,
        context,
        written_at,
        value,
        needs,
        time_left,
        expiry,
        read_counts,
        condition,
        keeps_expiry,
    } = offer
    else {
        return offer;
    };
    ForwardMessage::Request {
        op,
        request,
        key,
        context,
        written_at,
        value,
        needs,
        time_left,
        expiry,
        read_counts,
        condition,
        keeps_expiry,
    }
}
