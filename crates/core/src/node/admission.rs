//! Admission control: which client requests this node serves now, queues, forwards or rejects.

use super::Machines;
use crate::env::cx::{Caller, Cx};
use crate::env::deadlines::Timer;
use crate::env::overload::Work;
use crate::io::boundary::ClientRequest;
use crate::io::boundary::reply::{ClientError, Overload};
use crate::machines::coordinator::PutRequest;
use crate::model::membership::Cluster;
use crate::model::time::Instant;

/// A client's request that this node has admitted.
#[derive(Debug)]
pub(super) struct ClientCall {
    pub request: ClientRequest,
    pub expires_at: Instant,
}

impl Machines {
    pub(super) fn requests_running(&self) -> usize {
        let waiting = self.offers.waiting()
            + self.copy_checks.running()
            + self.history_checks.running()
            + self.retry_checks.running()
            + self.waiting_clients.len();
        self.gets.running() + self.puts.running() + self.forwards.running() + waiting
    }

    pub(super) fn admit(&self, cx: &Cx) -> Result<(), ClientError> {
        let config = &cx.env.config;
        if self.requests_running() >= config.requests_max as usize {
            Err(ClientError::Overloaded {
                limit: config.requests_max,
                cause: Overload::Requests,
            })
        } else if !cx.storage_has_room() {
            Err(ClientError::Overloaded {
                limit: config.storage_inflight_max,
                cause: Overload::Storage,
            })
        } else {
            Ok(())
        }
    }

    /// Serves a request, or queues it if this node will be able to serve it soon.
    pub(super) fn serve_or_queue(&mut self, cx: &mut Cx, client: ClientCall) {
        // Only an active member serves, and not while it is still checking its disk with its peers.
        if self.gossip.serves(cx.env, cx.startup) {
            if self.wait_for_clocks(cx, &client.request, client.expires_at) {
                self.waiting_clients.push(client);
            } else {
                self.serve(cx, client);
            }
        } else if cx.startup.is_about_to_serve(cx.env, cx.time()) && cx.env.cluster.is_active(cx.me()) {
            self.wake_waiting_clients(cx, client.expires_at);
            self.waiting_clients.push(client);
        } else {
            cx.reply(client.request.call, Err(ClientError::NotAMember));
        }
    }

    pub(super) fn wake_waiting_clients(&mut self, cx: &mut Cx, ends_at: Instant) {
        if self.waiting_timer_at.is_none_or(|at| at > ends_at) {
            cx.rearm(&mut self.waiting_timer_at, ends_at, Timer::WaitingClients);
        }
    }

    /// Fails the queued requests that have expired, and treats the others like new ones.
    pub(super) fn serve_waiting_clients(&mut self, cx: &mut Cx) {
        let now = cx.time();
        for client in self
            .waiting_clients
            .extract_if(.., |client| client.expires_at <= now)
        {
            if cx.startup.is_serving() {
                cx.refuse(client.request.call, ClientError::Timeout { needed: 1, got: 0 });
            } else {
                cx.reply(client.request.call, Err(ClientError::NotAMember));
            }
        }

        for client in core::mem::take(&mut self.waiting_clients) {
            self.serve_or_queue(cx, client);
        }
    }

    /// Rejects the queued requests if users or grants have changed since `known`. The driver authorized them
    /// under the old ones, and a node on a new disk, for example, starts without any users.
    pub(super) fn reject_waiting_clients(&mut self, cx: &mut Cx, known: &Cluster) {
        if !self.waiting_clients.is_empty() && !cx.env.cluster.has_same_driver_metadata(known) {
            for client in self.waiting_clients.drain(..) {
                cx.reply(client.request.call, Err(ClientError::NotAMember));
            }
        }
    }

    /// Returns whether this node has memory for the put, and a store that keeps up. A retry of a put that it
    /// knows needs neither, unless the store hangs and an attempt number makes the retry safe elsewhere.
    pub(super) fn may_coordinate(&self, cx: &Cx, put: &PutRequest) -> bool {
        let must_stay = || put.needs_complete_home() && !put.has_other_coordinator(cx);
        let keeps_up = (!cx.storage_is_stalled() || must_stay()) && cx.admits_update(&put.key, Work::New);
        let may_move = cx.storage_is_stalled() && put.write.attempt() > 0;
        (cx.storage_has_room_for_values() && keeps_up) || (self.puts.knows(put) && !may_move)
    }

    /// Forwards a put that this node should coordinate only as a last resort.
    pub(super) fn coordinate_elsewhere_first(&mut self, cx: &mut Cx, caller: Caller, put: PutRequest) {
        let returned_put = self.forwards.start_elsewhere_first(cx, caller, put);
        self.coordinate_returned_put(cx, returned_put);
    }

    /// Coordinates a put that no other node has accepted, unless this node is far behind.
    pub(super) fn coordinate_returned_put(
        &mut self,
        cx: &mut Cx,
        returned_put: Option<(Caller, PutRequest)>,
    ) {
        let Some((caller, put)) = returned_put else { return };

        if cx.is_too_busy_for_put(&put.key) && !self.puts.knows(&put) {
            put.refuse(cx, caller, cx.overloaded_error(Overload::Storage));
        } else {
            self.coordinate(cx, caller, put);
        }
    }
}
