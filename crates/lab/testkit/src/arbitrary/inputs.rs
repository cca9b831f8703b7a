//! Generators for a node's inputs and settings.

use cartwheel_core::BackgroundLimits;

use super::*;

pub(super) fn any_quorum(g: &mut Gen) -> Quorum {
    *g.choose(&[
        Quorum::Default,
        Quorum::One,
        Quorum::Majority,
        Quorum::All,
        Quorum::Count(3),
    ])
    .expect("the list is not empty")
}

fn client_op(g: &mut Gen) -> ClientOp {
    if any(g) {
        return ClientOp::Get(ReadOptions {
            r: any_quorum(g),
            pr: option(g, any_quorum),
            node_confirms: option(g, any),
            notfound_ok: option(g, any),
            basic_quorum: option(g, any),
            sloppy: any(g),
            n: option(g, any),
            is_for_write: any(g),
            bytes_max: any(g),
        });
    }
    let options = WriteOptions {
        w: any_quorum(g),
        pw: option(g, any_quorum),
        dw: option(g, any_quorum),
        node_confirms: option(g, any),
        sloppy: any(g),
        n: option(g, any),
        condition: option(g, condition),
        ttl: option(g, any),
        expires_at: None,
        read_counts: any::<bool>(g).then(|| super::datatype::removed_counts(g)),
        is_ordered: any(g),
        keeps_expiry: any(g),
    };
    if any(g) && any(g) {
        return ClientOp::Touch(options);
    }
    if any(g) {
        let Mutation { op, context } = mutation(g);
        return ClientOp::Update { op, context, options };
    }
    if any(g) {
        return ClientOp::Merge {
            siblings: siblings(g),
            options,
        };
    }
    ClientOp::Put {
        context: context(g),
        value: value(g),
        options: WriteOptions {
            expires_at: option(g, |g| Expiry(WallTime(any(g)))),
            ..options
        },
    }
}

fn admin_op(g: &mut Gen) -> AdminOp {
    let bucket = |g: &mut Gen| Bucket {
        bucket_type: any(g),
        name: any(g),
    };
    let plan = |g: &mut Gen| Plan {
        changes: list(g, change).into_iter().collect(),
        before: list(g, node),
        after: list(g, node),
        ring: ring(g),
    };
    match below(g, 10) {
        6 => AdminOp::CreateType {
            name: any(g),
            props: props_of_bucket(g, 3),
        },
        7 => AdminOp::ActivateType { name: any(g) },
        8 => AdminOp::SetTypeProps {
            name: any(g),
            props: props_of_bucket(g, 3),
        },
        9 => AdminOp::SetMetadata {
            base: any::<Option<u128>>(g).map(MetadataDigest),
            changes: list(g, |g| (any(g), option(g, opaque))),
        },
        0 => {
            let (node, change) = change(g);
            AdminOp::Stage { node, change }
        }
        1 => AdminOp::Clear,
        2 => AdminOp::Plan,
        3 => AdminOp::Commit {
            shown: option(g, plan),
        },
        4 => {
            let n = any::<u8>(g).max(1);
            let bucket_type = if any(g) {
                Key::DEFAULT_TYPE.to_vec()
            } else {
                any(g)
            };
            let bucket = Bucket {
                bucket_type,
                name: any(g),
            };
            // Operators can request anything, including properties that the core rejects.
            AdminOp::SetProps {
                bucket,
                props: Props {
                    n_val: option(g, any),
                    ..props_of_bucket(g, n)
                },
            }
        }
        _ => AdminOp::ResetProps { bucket: bucket(g) },
    }
}

fn result<T>(g: &mut Gen, make: impl Fn(&mut Gen) -> T) -> Result<T, StorageError> {
    match below(g, 4) {
        0 => Err(StorageError::Failed),
        1 => Err(StorageError::Corrupt),
        _ => Ok(make(g)),
    }
}

fn completion(g: &mut Gen) -> StorageCompletion {
    let ticket = Ticket(number(g));
    let held = |g: &mut Gen| (key(g), siblings(g));
    let applied = |g: &mut Gen| match below(g, 7) {
        0 => Err(UpdateError::NotFound),
        1 => Err(UpdateError::MovedOn),
        2 => Err(UpdateError::Mutation(refusal(g))),
        3 if any(g) => Err(UpdateError::LongHistory),
        3 => Err(UpdateError::Spent),
        4 => Err(UpdateError::SiblingsTooLarge { bytes: any(g) }),
        _ => {
            let (dot, stamp) = dot_or_stamp(g);
            Ok(RecordChange {
                siblings: siblings(g),
                dot,
                stamp,
                new_hints: list(g, node),
            })
        }
    };
    let name = |g: &mut Gen| RecordSummary {
        digest: option(g, |g| Digest(any(g))),
        is_owed: any(g),
    };
    match below(g, 13) {
        12 => index_terms(g, ticket),
        10 => StorageCompletion::Found {
            ticket,
            result: result(g, found),
        },
        0 => StorageCompletion::Read {
            ticket,
            result: result(g, siblings),
        },
        1 | 2 => StorageCompletion::Applied {
            ticket,
            result: result(g, applied),
        },
        3 => StorageCompletion::Hints {
            ticket,
            result: result(g, |g| list(g, held)),
        },
        4 => StorageCompletion::TreeHashes {
            ticket,
            result: result(g, |g| list(g, |g| TreeHash(any(g)))),
        },
        5 => StorageCompletion::LeafKeys {
            ticket,
            result: result(g, |g| list(g, named_key)),
        },
        6 => {
            let page = |g: &mut Gen| Page {
                records: list(g, held),
                next: option(g, key),
            };
            StorageCompletion::Page {
                ticket,
                result: result(g, page),
            }
        }
        7 => StorageCompletion::Names {
            ticket,
            result: result(g, |g| list(g, name)),
        },
        8 => StorageCompletion::Saved {
            ticket,
            result: result(g, |_| ()),
        },
        9 => StorageCompletion::Occupied {
            ticket,
            result: result(g, |g| list(g, |g| Partition(any(g)))),
        },
        _ if any(g) => StorageCompletion::SyncFailed,
        _ => StorageCompletion::Synced { through: ticket },
    }
}

fn input(g: &mut Gen) -> Input {
    let call = CallId(number(g));
    match below(g, 11) {
        10 => Input::Listing(ListingRequest {
            call,
            op: listing_op(g),
        }),
        0..3 => Input::Client(ClientRequest {
            call,
            request: request(g),
            key: key(g),
            op: client_op(g),
            timeout: option(g, |g| Duration::from_nanos(any(g))),
        }),
        3..5 => Input::Peer {
            from: node(g),
            message: message(g),
        },
        5..8 => Input::Storage(completion(g)),
        8 => Input::Timeout,
        _ => Input::Admin(AdminRequest {
            call,
            op: admin_op(g),
        }),
    }
}

pub(super) fn node_input(g: &mut Gen) -> Input {
    match input(g) {
        Input::Timeout if below(g, 4) == 0 => Input::BackgroundLimits(BackgroundLimits::of(&config(g))),
        Input::Timeout if any(g) => {
            let asked = Now {
                monotonic: Instant(any(g)),
                wall: WallTime(any(g)),
            };
            Input::Clock(ClockReading::new(node(g), asked, WallTime(any(g))))
        }
        input => input,
    }
}

fn span(g: &mut Gen) -> Duration {
    Duration::from_nanos(any(g))
}

pub(super) fn config(g: &mut Gen) -> Config {
    let policies = [Policy::KeepSiblings, Policy::LastWriteWins, Policy::OneValue];
    let mut config = Config {
        contact: contact(g),
        founders: list(g, node),
        shares: list(g, |g| (node(g), share(g))).into_iter().collect(),
        n: any(g),
        r: any_quorum(g),
        w: any_quorum(g),
        policy: *g.choose(&policies).expect("the list is not empty"),
        read_policy: option(g, |g| option(g, span).filter(|after| !after.is_zero()))
            .map_or(ReadPolicy::AllAtOnce, |after| ReadPolicy::Hedged { after }),
        repair: RepairMechanisms {
            anti_entropy: any(g),
            read_repair: any(g),
            hints: any(g),
        },
        ..Config::new(node(g), ring(g))
    };
    for setting in Config::SETTINGS {
        let number = option(g, any);
        if number > Some(0) || setting.is_optional || setting.range().contains(&0) {
            (setting.set)(&mut config, number);
        }
    }
    config
}

pub(super) fn boot(g: &mut Gen) -> Boot {
    let hint = |g: &mut Gen| {
        (
            node(g),
            HintTotal {
                keys: any(g),
                bytes: any(g),
            },
        )
    };
    Boot {
        store: StoreId(any(g)),
        number: any(g),
        continuous_since: any(g),
        hint_totals: list(g, hint),
        cluster: option(g, |g| Arc::new(cluster(g))),
        seed: core::array::from_fn(|_| any(g)),
    }
}

fn index_terms(g: &mut Gen, ticket: Ticket) -> StorageCompletion {
    let terms = list(g, |g| Vec::<u8>::arbitrary(g).into());
    StorageCompletion::Terms { ticket, terms }
}

pub(super) fn condition(g: &mut Gen) -> Condition {
    match any::<u8>(g) % 3 {
        0 => Condition::NoneMatch,
        1 => Condition::Exists,
        _ => Condition::NotModified(context(g)),
    }
}
