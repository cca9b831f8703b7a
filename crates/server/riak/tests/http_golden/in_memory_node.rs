//! An in-memory store that stands in for a node. It uses the core to apply writes, but has no cluster.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use bytes::Bytes;
use cartwheel_core::bucket::{Datatype, EffectiveProps, Props};
use cartwheel_core::datatype::Mutation;
use cartwheel_core::id::{NodeId, RequestId, StoreId};
use cartwheel_core::listing::{Entry, Listing, ListingError, Scan};
use cartwheel_core::membership::{Cluster, PlanError};
use cartwheel_core::replica::{UpdateError, Write, WriteContent};
use cartwheel_core::ring::{Partition, Ring};
use cartwheel_core::time::WallTime;
use cartwheel_core::version::{Actor, Context, Dot, Expiry, Policy, Pruning, Siblings, Version};
use cartwheel_core::{Answer, Change, ClientError, ClientOp, Config, Key, Record, Update};
use cartwheel_riak::http::{BucketProps, Call, DataType, Defaults, PropsVerb, Response, ResponseForm, pong};
use cartwheel_riak::index;
use cartwheel_riak::props::{Owner, OwnerProps};
use http::request::Parts;

/// A store configured like the recorded node: with Riak's defaults and the recording's bucket types.
pub struct InMemoryNode {
    keys: HashMap<Key, Siblings>,
    cluster: Cluster,
    defaults: EffectiveProps,
    writes: u64,
}

const ME: NodeId = NodeId(1);

impl Default for InMemoryNode {
    fn default() -> Self {
        let members: Vec<NodeId> = (1..=3).map(NodeId).collect();
        let ring = Ring::new(&members, 8, 3).expect("a ring");
        let defaults = Config {
            policy: Policy::OneValue,
            ..Config::new(ME, ring.clone())
        }
        .effective_props();
        let mut cluster = Cluster::founded(&members, ring, 3, &BTreeMap::new());
        let types = [
            ("plain", Props::default()),
            (
                "counters",
                Props {
                    datatype: Some(Datatype::Counter),
                    ..Props::default()
                },
            ),
            (
                "sets",
                Props {
                    datatype: Some(Datatype::Set),
                    ..Props::default()
                },
            ),
            (
                "maps",
                Props {
                    datatype: Some(Datatype::Map),
                    ..Props::default()
                },
            ),
            (
                "hlls",
                Props {
                    datatype: Some(Datatype::Hll),
                    ..Props::default()
                },
            ),
            (
                "gsets",
                Props {
                    datatype: Some(Datatype::Gset),
                    ..Props::default()
                },
            ),
            (
                "write_once",
                Props {
                    write_once: Some(true),
                    ..Props::default()
                },
            ),
        ];
        for (name, props) in types {
            cluster
                .create_type(ME, name.into(), props)
                .expect("the properties are valid");
            cluster
                .activate_type(NodeId(1), name.as_bytes())
                .expect("was created");
        }
        Self {
            keys: HashMap::new(),
            cluster,
            defaults,
            writes: 0,
        }
    }
}

impl InMemoryNode {
    pub fn answer(&mut self, head: &Parts, body: &str) -> Response {
        match Call::parse(head, &Defaults::new(3)) {
            Ok(Call::Ping) => pong(),
            Ok(Call::Resources(resources)) => resources.render(),
            Ok(Call::Get(get)) => get.render(&self.run(&get.key, get.op())),
            Ok(Call::Put(put)) => {
                let key = put.key(RequestId(u128::from(self.writes))).expect("short names");
                let body = Bytes::copy_from_slice(body.as_bytes());
                let op = match put.read_op() {
                    Some(read) => put.op_after(self.next_request(), &key, body, &self.run(&key, read)),
                    None => Ok(put.op(body)),
                };
                let result = match op {
                    Ok(op) => self.run(&key, op),
                    Err(response) => return *response,
                };
                put.render(&key, &result)
            }
            Ok(Call::Touch(_)) => unreachable!("Riak has no touch"),
            Ok(Call::Props(call)) => self.props(&call, body),
            Ok(Call::DataType(call)) => self.data_type(&call, body),
            Ok(Call::Delete(delete)) => {
                let write = match delete.context() {
                    Some(context) => delete.write_op(context.clone()),
                    None => {
                        let read = self.run(&delete.key, delete.read_op());
                        match delete.write_op_after(self.next_request(), &read) {
                            Ok(write) => write,
                            Err(response) => return *response,
                        }
                    }
                };
                delete.render(&self.run(&delete.key, write))
            }
            Ok(Call::List(list)) => match self.run_listing(list.listing()) {
                _ if matches!(list.form, ResponseForm::Nothing | ResponseForm::HeadOnly) => list.nothing(),
                Ok(entries) => {
                    let props = list
                        .props
                        .as_ref()
                        .and_then(|props| self.effective_props(&props.owner));
                    list.whole(list.all(props.as_ref(), entries.iter()).expect("text"))
                }
                Err(error) => list.failed(&error),
            },
            Ok(Call::Index(index)) => match self.run_listing(index.listing.clone()) {
                Ok(entries) => index.whole(&entries).expect("text"),
                Err(error) => index.failed(&error),
            },
            Err(refusal) => cartwheel_riak::http::refused(&refusal),
        }
    }

    fn next_request(&self) -> RequestId {
        RequestId(u128::from(self.writes) + 1)
    }

    fn run_listing(&self, listing: Listing) -> Result<Vec<Entry>, ListingError> {
        if !self.cluster.has_type(listing.query.bucket_type()) {
            return Err(ListingError::NoType);
        }
        if listing.timeout.is_some_and(|timeout| timeout.is_zero()) {
            return Err(ListingError::Timeout);
        }
        let Listing {
            query, after, limit, ..
        } = listing;
        let partitions: Vec<Partition> = (0..8).map(Partition).collect();
        let scan = Scan::new(query, partitions.into(), after, limit.unwrap_or(u32::MAX));
        Ok(scan.of(self.keys.iter(), 8, index::entries).entries)
    }

    fn props(&mut self, call: &BucketProps, body: &str) -> Response {
        let set = match call.verb {
            PropsVerb::Show => return call.render(self.effective_props(&call.owner).as_ref()),
            PropsVerb::Set => match call.props(body.as_bytes()) {
                Ok(props) => props,
                Err(refusal) => return cartwheel_riak::http::refused(&refusal),
            },
            PropsVerb::Reset => Props::default(),
        };
        let changed = match (call.verb, &call.owner) {
            (PropsVerb::Reset, owner) => {
                self.reset(owner);
                Ok(())
            }
            (_, owner) => self.set(owner, set),
        };
        match changed {
            Ok(()) => call.done(),
            Err(PlanError::Props(error)) => call.refused(&error),
            Err(PlanError::Type(error)) => call.type_refused(&error),
            Err(other) => panic!("{other}"),
        }
    }

    fn data_type(&mut self, call: &DataType, body: &str) -> Response {
        let props = self.effective_props(&Owner::Bucket(call.bucket()));
        let data_type = match call.check_bucket(props.as_ref().map(|props| &props.effective_props)) {
            Ok(data_type) => data_type,
            Err(response) => return *response,
        };
        let Some(key) = call.key(RequestId(u128::from(self.writes))).expect("short names") else {
            return call.not_found(&data_type);
        };
        match call.op(&data_type, &Bytes::copy_from_slice(body.as_bytes())) {
            Ok(op) => call.render(&data_type, &key, &self.run(&key, op)),
            Err(response) => *response,
        }
    }

    pub fn set(&mut self, owner: &Owner, props: Props) -> Result<(), PlanError> {
        match owner {
            Owner::Bucket(bucket) => self
                .cluster
                .set_props(ME, bucket.clone(), props)
                .map_err(PlanError::Props),
            Owner::Type(name) => self
                .cluster
                .set_type_props(ME, name, props)
                .map_err(PlanError::Type),
        }
    }

    pub fn reset(&mut self, owner: &Owner) {
        if let Owner::Bucket(bucket) = owner {
            self.cluster.reset_props(ME, bucket);
        }
    }

    pub fn effective_props(&self, owner: &Owner) -> Option<OwnerProps> {
        let cluster = &self.cluster;
        let (props, effective_props) = match owner {
            Owner::Bucket(bucket) => (
                cluster.props_with_type(bucket),
                cluster.effective_props_of(bucket, &self.defaults),
            ),
            Owner::Type(name) => {
                let props = cluster.props_of_type(name).cloned().unwrap_or_default();
                (props, cluster.effective_props_of_type(name, &self.defaults))
            }
        };
        let claimant = "riak@127.0.0.1".to_owned();
        let effective = OwnerProps {
            props,
            effective_props,
            is_active: true,
            claimant,
            riak_defaults: true,
        };
        cluster.has_type(owner.bucket_type()).then_some(effective)
    }

    pub fn run(&mut self, key: &Key, op: ClientOp) -> Result<Answer, ClientError> {
        if !self.cluster.has_type(key.bucket_type()) {
            return Err(ClientError::NoType);
        }
        let siblings = self.keys.entry(key.clone()).or_default();
        let mut dot = None;
        if let ClientOp::Update { op, context, .. } = op {
            self.writes += 1;
            let mutation = WriteContent::Changed(Arc::new(Mutation { op, context }));
            let change = apply_change(siblings, mutation, self.writes)?;
            *siblings = change.siblings;
            return Ok(Answer::new(siblings, Policy::KeepSiblings, change.dot, vec![ME]));
        }
        if let ClientOp::Put {
            context,
            value,
            options,
        } = op
        {
            let unmet = |condition: cartwheel_core::Condition| {
                condition.unmet(siblings, Policy::KeepSiblings, WallTime(0))
            };
            if let Some(unfit) = options.condition.and_then(unmet) {
                return Err(ClientError::Unfit(unfit));
            }
            self.writes += 1;
            let actor = Actor {
                node: NodeId(1),
                store: StoreId(1),
                boot: 1,
                sequence: 1,
            };
            let version = Version {
                dot: Dot {
                    actor,
                    counter: self.writes,
                },
                past: context.0,
                request: RequestId(u128::from(self.writes)),
                // The time is before every date in the recording, so `If-Modified-Since` has the same result
                // as there.
                written_at: WallTime(1_780_000_000_000_000),
                value,
                expiry: Expiry::NEVER,
                removed: Default::default(),
            };
            dot = Some(version.dot);
            *siblings = siblings.with(version, Policy::KeepSiblings);
        }
        Ok(Answer::new(siblings, Policy::KeepSiblings, dot, vec![NodeId(1)]))
    }
}

/// Applies a data type update as a real store would.
fn apply_change(siblings: &Siblings, value: WriteContent, write: u64) -> Result<Change, ClientError> {
    let record = Record {
        siblings: siblings.clone(),
        ..Record::default()
    };
    let request = RequestId(u128::from(write));
    let context = Context::EMPTY;
    let update = Update::Coordinate {
        write: Arc::new(Write {
            request,
            context,
            value,
            written_at: WallTime(1_780_000_000_000_000),
            expiry: Expiry::NEVER,
            was_forwarded: false,
            expiry_cutoff: None,
            read_counts: None,
            is_exact: false,
            condition: None,
            keeps_expiry: false,
        }),
        earlier_dot: None,
        // The store id differs from that of plain writes, so the dots of both kinds of writes never collide.
        new_actor: Actor {
            node: ME,
            store: StoreId(2),
            boot: 1,
            sequence: write,
        },
        continuous_since: 1,
        past_entries_max: 50,
        pruning: Pruning::Always,
        hint_home: None,
        policy: Policy::KeepSiblings,
        flaw: None,
        bytes_max: None,
        kept_ids: None,
        writer: None,
    };
    match update.apply(Some(&record)) {
        Ok((_, change)) => Ok(change),
        Err(UpdateError::Mutation(refusal)) => Err(ClientError::Refused(refusal)),
        Err(refused) => panic!("{refused:?}"),
    }
}
