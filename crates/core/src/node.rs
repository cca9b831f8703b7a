//! [`Node`] owns the state machines, and passes each input to the one that handles it.
//!
//! A client's request enters in [`clients`], and continues in the
//! [coordinator](crate::machines::coordinator). Its messages to other nodes, and their replies, arrive in
//! [`replicas`]. The results from the local disk arrive in [`storage`]. Throughout, a key's *homes* are its N
//! primary replicas.

mod admin;
mod admission;
mod clients;
mod clock_wait;
mod conditions;
mod copy_round;
mod follow_up;
mod forwards;
mod held_messages;
mod invariants;
mod listings;
mod peers;
mod quarantine;
mod reads_before_puts;
mod replicas;
mod status;
mod storage;
mod timers;
mod updates;

use alloc::vec::Vec;
use core::time::Duration;

use self::admission::ClientCall;
use self::held_messages::HeldMessages;
pub use self::status::Status;
use crate::env::cx::{Cx, Env};
use crate::env::deadlines::Timer;
use crate::env::startup::Startup;
use crate::io::boundary::input::Input;
use crate::io::boundary::output::Outbox;
use crate::io::config::{Boot, Config};
use crate::io::read_policy::ReplicaLoad;
use crate::machines::anti_entropy::Exchanges;
use crate::machines::coordinator::copy_checks::CopyChecks;
use crate::machines::coordinator::history_checks::HistoryChecks;
use crate::machines::coordinator::retry_checks::RetryChecks;
use crate::machines::coordinator::{ForwardedPuts, Gets, Listings, Offers, Puts};
use crate::machines::expire::Sweeper;
use crate::machines::failure_detector::FailureDetector;
use crate::machines::gossip::Gossip;
use crate::machines::hinted_handoff::HintDelivery;
use crate::machines::inventory::InventoryKeeper;
use crate::machines::ownership_handoff::OwnershipHandoff;
use crate::machines::reap::Reaper;
use crate::machines::replica::RecordRebuilder;
use crate::machines::replica::recent_writes::RecentWrites;
use crate::machines::rescue::Rescue;
use crate::machines::settings::SettingChanges;
use crate::model::id::NodeId;
use crate::model::ring::RingVersion;
use crate::model::time::{Instant, Now};

/// One node of a cluster, as a state machine without I/O. The crate's documentation describes its contract.
#[derive(Debug)]
pub struct Node {
    env: Env,
    startup: Startup,
    machines: Machines,
}

/// One state machine for each kind of work. None of them can access the state of another.
#[derive(Debug)]
struct Machines {
    gets: Gets,
    puts: Puts,
    copy_checks: CopyChecks,
    history_checks: HistoryChecks,
    retry_checks: RetryChecks,
    forwards: ForwardedPuts,
    /// The puts that peers have asked this node to coordinate, until they confirm or withdraw them.
    offers: Offers,
    listings: Listings,
    hints: HintDelivery,
    recent_writes: RecentWrites,
    /// Anti-entropy: comparisons of Merkle trees with other homes.
    exchanges: Exchanges,
    handoff: OwnershipHandoff,
    /// Tracks which of this node's copies are complete, if the settings ask for that.
    inventory: Option<InventoryKeeper>,
    /// Deletes tombstones permanently, once all members agree.
    reaper: Reaper,
    /// Finds the values whose time to live has passed.
    sweeper: Sweeper,
    /// Replaces damaged records with the other homes' copies.
    rebuilder: RecordRebuilder,
    /// Sends peers the writes that only this node has, before it abandons a disk that it cannot trust.
    rescue: Rescue,
    gossip: Gossip,
    settings: SettingChanges,
    failure_detector: FailureDetector,
    /// The client requests that arrived before this node could serve them.
    waiting_clients: Vec<ClientCall>,
    /// When the first of those requests stops waiting.
    waiting_timer_at: Option<Instant>,
    held_messages: HeldMessages,
    /// The timers of background work that expired before this node was serving.
    postponed: Vec<Timer>,
    /// The version of the ring that the state machines have reacted to.
    ring: RingVersion,
}

impl Node {
    /// Creates a node that has just started. `boot` is what the driver found in its store.
    ///
    /// # Panics
    ///
    /// Panics if `config` does not [validate](crate::Config::validate).
    pub fn start(config: Config, mut boot: Boot, now: Now, out: &mut Outbox) -> Self {
        if let Err(error) = config.validate() {
            panic!("invalid configuration: {error}");
        }

        let startup = Startup::new(&config, &mut boot, now);
        let mut env = Env::new(config, boot, now);
        let seed = env.split_seed();

        let machines = Machines {
            inventory: env
                .config
                .keeps_inventory
                .then(|| InventoryKeeper::new(env.config.node, &env.boot)),
            gets: Gets::default(),
            puts: Puts::default(),
            copy_checks: CopyChecks::default(),
            history_checks: HistoryChecks::default(),
            retry_checks: RetryChecks::default(),
            forwards: ForwardedPuts::default(),
            offers: Offers::default(),
            listings: Listings::default(),
            hints: HintDelivery::default(),
            recent_writes: RecentWrites::default(),
            exchanges: Exchanges::default(),
            handoff: OwnershipHandoff::default(),
            reaper: Reaper::default(),
            sweeper: Sweeper::default(),
            rebuilder: RecordRebuilder::default(),
            rescue: Rescue::default(),
            gossip: Gossip::default(),
            settings: SettingChanges::default(),
            failure_detector: FailureDetector::new(&env.config, env.boot.number, seed),
            waiting_clients: Vec::new(),
            waiting_timer_at: None,
            held_messages: HeldMessages::default(),
            postponed: Vec::new(),
            ring: env.cluster.ring.version(),
        };
        let mut node = Self {
            env,
            startup,
            machines,
        };

        let cx = &mut Cx {
            now,
            env: &mut node.env,
            startup: &mut node.startup,
            out,
        };
        Machines::watch_clocks(cx);
        node.machines.start(cx);
        node
    }

    /// Handles one input that arrived at `now`, and adds the resulting outputs to `out`.
    pub fn handle(&mut self, now: Now, input: Input, out: &mut Outbox) {
        if self.startup.has_stopped() {
            return;
        }

        let cx = &mut Cx {
            now,
            env: &mut self.env,
            startup: &mut self.startup,
            out,
        };
        let machines = &mut self.machines;
        Machines::watch_clocks(cx);
        if !matches!(input, Input::Clock(_)) && cx.startup.detect_gap(now.wall) {
            machines.gossip.recheck(cx);
        }

        match input {
            Input::Client(request) => machines.on_client(cx, request),
            Input::Admin(request) => machines.on_admin(cx, request),
            Input::Peer { from, message } => machines.on_peer(cx, from, message),
            Input::Storage(completion) => machines.on_storage(cx, completion),
            Input::Timeout => machines.on_timeout(cx),
            Input::Listing(request) => machines.on_listing(cx, request),
            Input::BackgroundLimits(limits) => cx.env.background.set_limits(limits),
            Input::Clock(reading) => {
                // Drivers rely on a reading having no outputs, so the follow-up is skipped.
                machines.on_clock_reading(cx, reading);
                return;
            }
        }

        if !cx.startup.has_stopped() {
            machines.follow_up(cx);
        }
    }

    /// Reports the load of `replica` to a [stateful read policy](crate::io::read_policy::StatefulReadPolicy).
    /// Call this just before the node handles that replica's reply.
    pub fn report_load(&mut self, replica: NodeId, queue: u32, service_time: Duration) {
        self.env
            .read_planner
            .on_load(replica, ReplicaLoad { queue, service_time });
    }

    /// Returns the time at which the driver must call [`Node::handle`] with [`Input::Timeout`].
    #[inline]
    pub fn next_timeout(&self) -> Option<Instant> {
        if self.startup.has_stopped() {
            None
        } else {
            self.env.deadlines.next()
        }
    }

    /// Returns a read-only view of the node's state.
    pub fn status(&self) -> Status<'_> {
        Status::new(self)
    }
}
