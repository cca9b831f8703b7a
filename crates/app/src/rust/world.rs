//! Connects the real client to simulated nodes.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use bytes::{Bytes, BytesMut};
use cartwheel_client::simulation::{Connecting, Transport, World};
use cartwheel_client::{Error, Fate};
use cartwheel_sim::application::Ticket;
use cartwheel_sim::streams::Draws;
use futures_util::FutureExt;
use parking_lot::{Mutex, MutexGuard};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::oneshot;

use super::place;
use crate::met::Met;
use crate::program::{Action, Reply, Request};

/// Collects the actions of a step, and delivers replies to waiting requests.
#[derive(Clone)]
pub struct Outbox(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    actions: Vec<Action>,
    waiting: BTreeMap<Ticket, oneshot::Sender<Reply>>,
    last_ticket: Ticket,
    locates: bool,
    /// The messages of the requests that have failed.
    errors: BTreeSet<String>,
    /// Whether the application has stopped waiting for any reply.
    has_abandoned: bool,
}

/// A request that is waiting for its reply. Dropping it abandons the request.
struct Pending {
    outbox: Outbox,
    ticket: Ticket,
    reply: oneshot::Receiver<Reply>,
}

impl Outbox {
    pub fn new(locates: bool) -> Self {
        Self(Arc::new(Mutex::new(State {
            locates,
            ..State::default()
        })))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    pub fn push(&self, action: Action) {
        self.state().actions.push(action);
    }

    /// Returns whether `message` includes that of a request that has failed in this run.
    pub fn quotes_failed_request(&self, message: &str) -> bool {
        self.state().errors.iter().any(|error| message.contains(error))
    }

    /// Returns whether any request of this run has failed, or been abandoned.
    pub fn has_met_trouble(&self) -> bool {
        let state = self.state();
        state.has_abandoned || !state.errors.is_empty()
    }

    pub fn len(&self) -> usize {
        self.state().actions.len()
    }

    /// Finds the first action from index `first` on that satisfies `is_cut`, and removes it and all later
    /// ones. Returns `true` if there was one.
    pub fn cut(&self, first: usize, is_cut: impl FnMut(&Action) -> bool) -> bool {
        let actions = &mut self.state().actions;
        let Some(kept) = actions[first..].iter().position(is_cut) else {
            return false;
        };
        actions.truncate(first + kept);
        true
    }

    pub fn take(&self) -> Vec<Action> {
        std::mem::take(&mut self.state().actions)
    }

    pub fn reply(&self, ticket: Ticket, reply: Reply) {
        let waiting = self.state().waiting.remove(&ticket);
        if let Some(waiting) = waiting {
            _ = waiting.send(reply);
        }
    }

    fn send(&self, Endpoints { client, node }: Endpoints, request: Request) -> Pending {
        let mut state = self.state();
        let (sender, reply) = oneshot::channel();
        state.last_ticket += 1;
        let ticket = state.last_ticket;
        if state.locates {
            state.actions.push(Action::Places(ticket, place::of_callers()));
        }

        state.waiting.insert(ticket, sender);
        state.actions.push(Action::Send {
            ticket,
            client,
            node,
            request,
            timeout_ns: None,
        });
        Pending {
            outbox: self.clone(),
            ticket,
            reply,
        }
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        let mut state = self.outbox.state();
        if state.waiting.remove(&self.ticket).is_some() {
            state.has_abandoned = true;
            state.actions.push(Action::Abandon(self.ticket));
        }
    }
}

tokio::task_local! {
    /// The client of the running visit. Not set in spawned tasks.
    pub static CLIENT: usize;
}

pub struct SimulatedWorld {
    /// The nodes that each client knows.
    addresses: Vec<Vec<String>>,
    outbox: Outbox,
    random: RefCell<Draws>,
}

#[derive(Clone, Copy)]
struct Endpoints {
    client: usize,
    node: u32,
}

/// Returns the address at which `client` reaches `node`. Its port identifies the client.
pub fn address(client: usize, node: u32) -> String {
    format!("n{}:{}", node + 1, client + 1)
}

fn parse_address(address: &str) -> Option<Endpoints> {
    let (node, client) = address.strip_prefix('n')?.split_once(':')?;
    Some(Endpoints {
        client: client.parse::<usize>().ok()?.checked_sub(1)?,
        node: node.parse::<u32>().ok()?.checked_sub(1)?,
    })
}

impl SimulatedWorld {
    pub fn new(outbox: Outbox, seed: u64, nodes: &[Vec<u32>]) -> Self {
        let known =
            |(client, nodes): (usize, &Vec<u32>)| nodes.iter().map(|node| address(client, *node)).collect();
        Self {
            addresses: nodes.iter().enumerate().map(known).collect(),
            outbox,
            random: Draws::from(seed).into(),
        }
    }
}

impl World for SimulatedWorld {
    fn connect(&self, address: &str) -> Connecting {
        let ends = parse_address(address).expect("clients only have simulated addresses");
        let outbox = self.outbox.clone();
        Box::pin(async move {
            let mut pending = outbox.send(ends, Request::Connect);
            let Ok(Reply::Done) = (&mut pending.reply).await else {
                return Err(ErrorKind::ConnectionRefused.into());
            };

            let stream = Stream {
                outbox,
                ends,
                written: BytesMut::new(),
                pending: None,
                received: Bytes::new(),
            };
            Ok(Box::new(stream) as Box<dyn Transport>)
        })
    }

    fn nodes_instead_of(&self, address: &str) -> Option<&[String]> {
        let known = parse_address(address).and_then(|ends| self.addresses.get(ends.client));
        let is_simulated = known.is_some_and(|known| known[0] == address);
        if is_simulated {
            return None;
        }

        let client = CLIENT.try_with(|client| *client).unwrap_or(0);
        Some(&self.addresses[client])
    }

    fn on_error(&self, error: &Error) {
        let kind = match error {
            Error::TimedOut { .. } => Some(Met::TimedOut),
            Error::QuorumUnmet { .. } => Some(Met::QuorumUnmet),
            Error::Unreachable { .. } => Some(Met::Unreachable),
            Error::Broken { .. } => Some(Met::Broken),
            Error::Overloaded(_) | Error::NotServing(_) | Error::Failed { .. } => Some(Met::Overloaded),
            Error::Condition(_) => Some(Met::ConditionFailed),
            _ => None,
        };

        if kind.is_some() {
            self.outbox.state().errors.insert(error.to_string());
        }

        // A spawned task cannot be attributed to a visit.
        let Ok(client) = CLIENT.try_with(|client| *client) else {
            return;
        };
        if let Some(met) = kind {
            self.outbox.push(Action::Met { client, met });
        }
        if error.fate() == Fate::Unknown {
            self.outbox.push(Action::Met {
                client,
                met: Met::UnknownOutcome,
            });
        }
    }

    fn random_bits(&self) -> u64 {
        self.random.borrow_mut().bits()
    }
}

/// The client's end of a simulated connection.
struct Stream {
    outbox: Outbox,
    ends: Endpoints,
    written: BytesMut,
    pending: Option<Pending>,
    received: Bytes,
}

impl AsyncWrite for Stream {
    fn poll_write(mut self: Pin<&mut Self>, _: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.written.extend_from_slice(bytes);
        Poll::Ready(Ok(bytes.len()))
    }

    /// The client flushes once after each request.
    fn poll_flush(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        let frame = std::mem::take(&mut self.written).freeze();
        self.pending = Some(self.outbox.send(self.ends, Request::Frame(frame)));
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        room: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.received.is_empty() {
            let Some(pending) = &mut self.pending else {
                return Poll::Pending;
            };
            let reply = ready!(pending.reply.poll_unpin(context));
            self.pending = None;
            let Ok(Reply::Frames(frames)) = reply else {
                return Poll::Ready(Err(ErrorKind::ConnectionReset.into()));
            };
            self.received = frames.with_error_code();
        }

        let length = room.remaining().min(self.received.len());
        room.put_slice(&self.received.split_to(length));
        Poll::Ready(Ok(()))
    }
}
