//! Sends the steps of a request to the cluster, unless an experiment or a visit's fault decides their results.

use cartwheel_core::listing::{Listing, ListingError};
use cartwheel_core::version::{Policy, Siblings};
use cartwheel_core::{Answer, ClientError, ClientOp, Key};
use cartwheel_riak::serve::{self, Step};
use cartwheel_sim::application::{AppInput, AttemptFailure, Cluster, Ticket};
use cartwheel_sim::index::{ClientIndex, NodeIndex};

use super::node::{Answered, ListingResult};
use super::visit_faults::Injection;
use super::{Change, Gateway, InvalidRequest, Position, Served, Traffic};
use crate::program::Route;
use crate::story::Story;

/// The time that a request takes if it is made to succeed.
const SUCCESS_NS: u64 = 1_000_000;
/// The time after which a lost request fails. A real timeout would delay the client's later visits until the other
/// clients have finished.
const LOSS_NS: u64 = 10_000_000;
const TIMEOUT: ClientError = ClientError::Timeout { needed: 2, got: 0 };

const LOST_REQUEST: &str = "LOSES its next request, and the retries";

impl Gateway<'_> {
    pub(super) fn execute(
        &mut self,
        cluster: &mut Cluster<'_, '_>,
        story: &mut Story,
        route: Route,
        mut step: Step,
    ) {
        let Route { ticket, client, .. } = route;
        let now_ns = cluster.now_ns();
        let position = self
            .positions
            .entry(client)
            .or_default()
            .of_operation(step.request, &step.op);
        if let Some(why) = self.keys_of_actors.complaint(&step.key, &step.op) {
            self.first_invalid
                .get_or_insert(InvalidRequest { ticket, client, why });
        }

        let injection = match step.op {
            ClientOp::Get(_) => self.faults.on_read(client, Some(&step.key)),
            _ => self.faults.on_write(client, &step.key, now_ns),
        };
        if injection == Some(Injection::LostRequest) {
            story.note(now_ns, client, || LOST_REQUEST.into());
        }
        if let Some(Injection::Crash | Injection::AfterCrash) = injection {
            if injection == Some(Injection::Crash) {
                story.note_crash_before(cluster, (route, position), &step);
            }
            return self.make_up(cluster, ticket, Answered::Executed(Err(TIMEOUT.into())), LOSS_NS);
        }
        story.begin_execution(cluster, (route, position), &step);

        let mut other_answer = None;
        match self.change_at(client, position) {
            Some(Change::Fail { error, after_ns }) => {
                return self.make_up(cluster, ticket, Answered::Executed(Err(error.into())), after_ns);
            }
            Some(Change::Succeed | Change::SucceedFromHere) => return self.succeed(cluster, route, step),
            Some(Change::Answer(answer)) => other_answer = Some(answer),
            Some(Change::Put(other, expiry)) if let ClientOp::Put { value, options, .. } = &mut step.op => {
                *value = other;
                options.expires_at = expiry.or(options.expires_at);
            }
            Some(Change::Id(other)) => step.request = other,
            Some(Change::Put(..)) | None => {}
        }

        if let Some(Injection::LostRequest | Injection::LostRetry) = injection {
            story.end_execution(cluster, ticket, &Err(AttemptFailure::Error(TIMEOUT)));
            return self.make_up(cluster, ticket, Answered::Executed(Err(TIMEOUT.into())), LOSS_NS);
        }
        if let Some(served) = self.requests.get_mut(&ticket) {
            served.other_answer = other_answer;
            served.loses_response = injection == Some(Injection::LostResponse);
        }
        self.send_step(cluster, route, step);
    }

    fn send_step(
        &mut self,
        cluster: &mut Cluster<'_, '_>,
        Route { ticket, client, node }: Route,
        step: Step,
    ) {
        let Step {
            request,
            key,
            op,
            timeout,
            ..
        } = step;
        let Some(served) = self.requests.get_mut(&ticket) else {
            return;
        };
        if served.is_writing {
            self.acknowledged.on_sent(&key, request);
            served.expected = Vec::new();
            served.reads = Traffic::default();
        } else {
            served.expected = self.acknowledged.of(&key);
        }

        let ends = (ClientIndex::from_position(client), NodeIndex::new(node));
        let call = cluster.execute(ticket, ends, (request, key.clone(), op), timeout);
        served.call = Some((call, key));
        served.has_returned = true;
    }

    fn succeed(&mut self, cluster: &mut Cluster<'_, '_>, Route { ticket, client, node }: Route, step: Step) {
        let Step { request, key, op, .. } = step;
        self.faults.on_last_attempt(client);
        let answer = if let ClientOp::Get(_) = op {
            cluster.newest(&key)
        } else {
            self.faults.on_acknowledged(client);
            let ends = (ClientIndex::from_position(client), NodeIndex::new(node));
            self.late_writes.begin(cluster, ends, (request, key, op));
            Answer::new(&Siblings::default(), Policy::KeepSiblings, None, Vec::new())
        };
        let result = Ok(serve::Reply {
            answer,
            homes: self.n,
        });
        self.make_up(cluster, ticket, Answered::Executed(result), SUCCESS_NS);
    }

    pub(super) fn list(
        &mut self,
        cluster: &mut Cluster<'_, '_>,
        story: &mut Story,
        route: Route,
        listing: Listing,
    ) {
        let Route { ticket, client, node } = route;
        if self.try_round_trip(cluster, ticket).is_none() {
            return;
        }
        let position = self.positions.entry(client).or_default().of_listing();
        let made_up = |entries| {
            Answered::Listed(ListingResult {
                entries,
                is_partial: false,
            })
        };

        let injection = self.faults.on_read(client, None);
        if injection == Some(Injection::AfterCrash) {
            return self.make_up(cluster, ticket, made_up(Err(ListingError::Timeout)), LOSS_NS);
        }
        if injection == Some(Injection::LostRequest) {
            story.note(cluster.now_ns(), client, || LOST_REQUEST.into());
        }
        story.begin_listing(cluster.now_ns(), (route, position), &listing);

        if let Some(Change::Succeed | Change::SucceedFromHere) = self.change_at(client, position) {
            self.faults.on_last_attempt(client);
            let entries = self
                .acknowledged
                .list(&listing, |key: &Key| cluster.newest(key).siblings);
            self.make_up(cluster, ticket, made_up(Ok(entries)), SUCCESS_NS);
        } else if injection.is_some() {
            story.end_listing(cluster, ticket, &Err(ListingError::Timeout));
            self.make_up(cluster, ticket, made_up(Err(ListingError::Timeout)), LOSS_NS);
        } else if let Some(served) = self.requests.get_mut(&ticket) {
            served.listing = Some((listing.clone(), cluster.now_ns()));
            cluster.list(ticket, node, listing);
        }
    }

    /// Replaces `input` with a failure if it is an acknowledgement that its visit loses.
    pub(super) fn lose_response(
        &mut self,
        cluster: &Cluster<'_, '_>,
        story: &mut Story,
        input: AppInput,
    ) -> AppInput {
        if let AppInput::Executed(ticket, Ok(_)) = input
            && let Some(Served {
                loses_response: true,
                client,
                call: Some((_, key)),
                ..
            }) = self.requests.get(&ticket)
        {
            // A program with a client of its own may retry only what has got no response at all.
            if self.definition.is_command {
                story.note(cluster.now_ns(), *client, || "LOSES the response".into());
                return AppInput::Executed(ticket, Err(AttemptFailure::Disconnected));
            }

            self.faults.on_lost_response(*client, key);
            story.note(cluster.now_ns(), *client, || {
                "LOSES the response, and the retries".into()
            });
            return AppInput::Executed(ticket, Err(AttemptFailure::Error(TIMEOUT)));
        }
        input
    }

    fn change_at(&mut self, client: usize, position: Position) -> Option<Change> {
        let change = self.variation.change_at(position).cloned();
        self.positions.entry(client).or_default().extend_success(change)
    }

    fn make_up(&mut self, cluster: &mut Cluster<'_, '_>, ticket: Ticket, result: Answered, after_ns: u64) {
        if let Some(served) = self.requests.get_mut(&ticket) {
            served.made_up = Some(result);
            served.has_returned = true;
            cluster.wake(ticket, after_ns);
        }
    }
}
