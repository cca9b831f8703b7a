//! A stand-in for a node during one request. Each step submits a `Question` and waits for the gateway to
//! answer it.

use std::cell::Cell;
use std::future::poll_fn;
use std::task::Poll;

use cartwheel_core::id::RequestId;
use cartwheel_core::listing::{Entry, Listing, ListingError};
use cartwheel_core::membership::PlanError;
use cartwheel_core::{AdminOp, ClientError, Key};
use cartwheel_riak::TermFilter;
use cartwheel_riak::http::Defaults;
use cartwheel_riak::limits::{BODY_BYTES_MAX, UNSTREAMED_BYTES_MAX};
use cartwheel_riak::pb::message::RpbBucketKeyPreflistItem;
use cartwheel_riak::props::{Owner, OwnerProps};
use cartwheel_riak::serve::{ChangeError, Failure, Node, Reply, Step, Unavailable};
use cartwheel_sim::application::Ticket;
use http::StatusCode;

use super::validity::{Validity, replacing_bytes};

const WRONG_ANSWER: &str = "each question gets an answer of its kind";

/// What a step needs from the simulated cluster.
pub enum Question {
    Execute(Step),
    Props(Owner),
    PreferenceList(Key),
    List(Listing),
    Change(AdminOp),
}

pub enum Answered {
    Executed(Result<Reply, Failure>),
    Props {
        /// `None` if the node does not know the bucket type.
        props: Option<Box<OwnerProps>>,
        is_serving: bool,
    },
    PreferenceList(Vec<RpbBucketKeyPreflistItem>),
    Listed(ListingResult),
    Changed(Result<(), PlanError>),
}

pub struct ListingResult {
    pub entries: Result<Vec<Entry>, ListingError>,
    pub is_partial: bool,
}

pub struct SimulatedNode {
    pub number: u32,
    pub validity: Cell<Validity>,
    defaults: Defaults,
    last_id: Cell<u128>,
    question: Cell<Option<Question>>,
    answer: Cell<Option<Answered>>,
}

impl SimulatedNode {
    pub fn new(n: u8, node: u32, ticket: Ticket) -> Self {
        // Each ticket has its own range of request IDs.
        let last_id = Cell::new(1 << 127 | u128::from(ticket) << 32);
        Self {
            number: node + 1,
            defaults: Defaults { n },
            validity: Cell::default(),
            last_id,
            question: Cell::new(None),
            answer: Cell::new(None),
        }
    }

    pub fn take_question(&self) -> Question {
        self.question.take().expect("a step waits only for its question")
    }

    pub fn answer(&self, answer: Answered) {
        self.answer.set(Some(answer));
    }

    /// Records that the API responded with an error. If a step caused the error, that step's own result takes
    /// precedence.
    pub fn note_refusal(&self, why: impl FnOnce() -> String) {
        self.validity.set(match self.validity.take() {
            Validity::Untried => Validity::Invalid(why()),
            known => known,
        });
    }

    async fn ask(&self, question: Question) -> Answered {
        self.question.set(Some(question));
        poll_fn(|_| self.answer.take().map_or(Poll::Pending, Poll::Ready)).await
    }

    pub async fn preference_list(&self, key: Key) -> Vec<RpbBucketKeyPreflistItem> {
        let Answered::PreferenceList(list) = self.ask(Question::PreferenceList(key)).await else {
            unreachable!("{WRONG_ANSWER}")
        };
        list
    }

    /// Returns the entries that match `filter`.
    pub async fn list(&self, listing: Listing, filter: Option<TermFilter>) -> ListingResult {
        // The limit counts matching entries, so with a filter it can only be applied afterwards.
        let entries_max = listing.limit.map_or(usize::MAX, |limit| limit as usize);
        let listing = Listing {
            limit: if filter.is_some() { None } else { listing.limit },
            ..listing
        };

        let bucket_type = listing.query.bucket_type().to_vec();
        let Answered::Listed(mut result) = self.ask(Question::List(listing)).await else {
            unreachable!("{WRONG_ANSWER}")
        };
        self.validity.set(if result.entries == Err(ListingError::NoType) {
            Validity::NoType(bucket_type)
        } else {
            Validity::Valid
        });

        if let Ok(entries) = &mut result.entries {
            entries.retain(|entry| filter.as_ref().is_none_or(|filter| filter.admits(entry)));
            entries.truncate(entries_max);
        }
        result
    }
}

/// Returns whether a real node would send `entries` only as a stream.
pub fn needs_stream(entries: &[Entry]) -> bool {
    entries.iter().map(Entry::bytes).sum::<usize>() > UNSTREAMED_BYTES_MAX
}

impl Node for SimulatedNode {
    fn defaults(&self) -> &Defaults {
        &self.defaults
    }

    fn value_bytes_max(&self) -> usize {
        BODY_BYTES_MAX
    }

    fn new_request_id(&self) -> RequestId {
        self.last_id.update(|id| id + 1);
        RequestId::anonymous(self.last_id.get())
    }

    async fn execute(&self, step: Step) -> Result<Reply, Failure> {
        let request = step.request;
        let key = step.key.clone();
        let bytes = replacing_bytes(&step.op);
        let Answered::Executed(result) = self.ask(Question::Execute(step)).await else {
            unreachable!("{WRONG_ANSWER}")
        };

        self.validity.set(match &result {
            Ok(_) => Validity::Valid,
            Err(failure) => Validity::of(&failure.error, &key, bytes),
        });
        result.map(|reply| Reply {
            answer: reply.answer.shown_to_client(request),
            ..reply
        })
    }

    async fn change_props(&self, owner: &Owner, op: AdminOp) -> Result<(), ChangeError> {
        // Called for its side effect: it records whether the bucket type is unknown to the node.
        _ = self.props(owner).await;
        let Answered::Changed(result) = self.ask(Question::Change(op)).await else {
            unreachable!("{WRONG_ANSWER}")
        };

        if !matches!(result, Err(PlanError::Props(_) | PlanError::Type(_))) {
            self.validity.set(Validity::Valid);
        }
        result.map_err(|error| ChangeError {
            fallback: Unavailable {
                status: StatusCode::SERVICE_UNAVAILABLE,
                code: (&error).into(),
                message: error.to_string(),
            },
            cause: Some(Box::new(error)),
        })
    }

    async fn props(&self, owner: &Owner) -> Result<Option<OwnerProps>, Unavailable> {
        let Answered::Props { props, is_serving } = self.ask(Question::Props(owner.clone())).await else {
            unreachable!("{WRONG_ANSWER}")
        };
        if let Some(props) = props {
            return Ok(Some(*props));
        }

        self.validity.set(Validity::NoType(owner.bucket_type().to_vec()));
        if !is_serving {
            return Err(Unavailable {
                status: StatusCode::SERVICE_UNAVAILABLE,
                code: cartwheel_riak::ErrorCode::NotServing,
                message: ClientError::NotAMember.to_string(),
            });
        }
        Ok(None)
    }
}
