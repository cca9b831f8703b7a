//! Generators for the messages between nodes.

use super::*;

fn replica_error(g: &mut Gen) -> ReplicaError {
    let errors = [
        ReplicaError::Overloaded,
        ReplicaError::Recovering,
        ReplicaError::Differs,
        ReplicaError::Storage(StorageError::Failed),
        ReplicaError::Storage(StorageError::Corrupt),
    ];
    *g.choose(&errors).expect("the list is not empty")
}

fn replica(g: &mut Gen) -> ReplicaMessage {
    let op = OpId(number(g));
    match below(g, 7) {
        3 => ReplicaMessage::Confirm {
            op,
            key: key(g),
            digest: Digest(any(g)),
        },
        4 => ReplicaMessage::DigestReply {
            op,
            digest: Digest(any(g)),
        },
        5 => ReplicaMessage::ReadDigest {
            op,
            key: key(g),
            digest_reply_bytes_min: any(g),
        },
        0 => ReplicaMessage::Read { op, key: key(g) },
        1 => {
            let result = if any(g) {
                Ok(siblings(g))
            } else {
                Err(replica_error(g))
            };
            ReplicaMessage::ReadReply {
                op,
                result,
                is_behind: any(g),
            }
        }
        2 => ReplicaMessage::Write {
            op,
            key: key(g),
            siblings: siblings(g),
            hint_home: option(g, node),
            fence: u64::arbitrary(g),
            is_conditional: any(g),
        },
        _ => {
            let result = if any(g) { Ok(()) } else { Err(replica_error(g)) };
            ReplicaMessage::WriteReply { op, result }
        }
    }
}

fn answer(g: &mut Gen) -> Answer {
    Answer {
        siblings: siblings(g),
        seen: option(g, context),
        dot: option(g, dot),
        by: list(g, node),
    }
}

fn client_error(g: &mut Gen) -> ClientError {
    let a = any(g);
    let b = any(g);
    match below(g, 12) {
        10 => ClientError::SiblingsTooLarge {
            key: key(g),
            bytes: any(g),
            limit: any(g),
        },
        9 => ClientError::NoType,
        6 => ClientError::NotAMember,
        0 => ClientError::Invalid(InvalidRequest::Quorum { asked: a, n: b }),
        1 => ClientError::Invalid(InvalidRequest::Replicas { asked: a, n: b }),
        2 => ClientError::Overloaded {
            limit: any(g),
            cause: *g
                .choose(&[
                    Overload::Requests,
                    Overload::Storage,
                    Overload::Offers,
                    Overload::Retries,
                    Overload::Waited,
                    Overload::Unknown,
                ])
                .expect("not empty"),
        },
        3 => ClientError::Timeout { needed: a, got: b },
        4 => {
            let kinds = [QuorumKind::R, QuorumKind::Pr, QuorumKind::W, QuorumKind::Pw];
            ClientError::QuorumUnmet {
                quorum: *g.choose(&kinds).expect("the list is not empty"),
                needed: a,
                got: b,
            }
        }
        5 => {
            let unfit = [
                UnmetCondition::Found,
                UnmetCondition::NotFound,
                UnmetCondition::Modified,
            ];
            ClientError::Unfit(*g.choose(&unfit).expect("the list is not empty"))
        }
        7 => ClientError::Refused(refusal(g)),
        8 => ClientError::Invalid(InvalidRequest::OneValue),
        _ => ClientError::StorageFailed,
    }
}

fn forward(g: &mut Gen) -> ForwardMessage {
    let op = OpId(number(g));
    match below(g, 9) {
        2 => ForwardMessage::Ready {
            op,
            ticket: OpId(number(g)),
        },
        3 => ForwardMessage::Declined {
            op,
            error: client_error(g),
        },
        4 => ForwardMessage::Proceed {
            op,
            ticket: OpId(number(g)),
            key: key(g),
        },
        5 => ForwardMessage::Withdraw {
            op,
            ticket: OpId(number(g)),
        },
        6 => ForwardMessage::Ended {
            op,
            dot: answer(g).dot,
        },
        7 => ForwardMessage::Offer {
            op,
            request: request(g),
            key: key(g),
            context: context(g),
            value: value(g).into(),
            needs: Needs {
                n: any(g),
                total: any(g),
                homes: any(g),
                sloppy: any(g),
            },
            time_left: Duration::from_nanos(any(g)),
            expiry: expiry(g),
            written_at: forwarded_time(g),
            read_counts: any::<bool>(g).then(|| super::datatype::removed_counts(g)),
            condition: option(g, super::inputs::condition),
            keeps_expiry: any(g),
        },
        0 => ForwardMessage::Request {
            op,
            request: request(g),
            key: key(g),
            context: context(g),
            value: if any(g) {
                value(g).into()
            } else {
                WriteContent::Changed(Arc::new(mutation(g)))
            },
            needs: Needs {
                n: any(g),
                total: any(g),
                homes: any(g),
                sloppy: any(g),
            },
            time_left: Duration::from_nanos(any(g)),
            expiry: expiry(g),
            written_at: forwarded_time(g),
            read_counts: any::<bool>(g).then(|| super::datatype::removed_counts(g)),
            condition: option(g, super::inputs::condition),
            keeps_expiry: any(g),
        },
        1 => ForwardMessage::Accepted { op },
        _ => {
            let result = if any(g) {
                Ok(answer(g))
            } else {
                Err(client_error(g))
            };
            ForwardMessage::Reply { op, result }
        }
    }
}

fn tree_node(g: &mut Gen) -> TreeNode {
    let level = below(g, 5) as u8;
    let index = below(g, 16_u64.pow(level.into())) as u16;
    TreeNode::new(level, index).expect("the index exists on its level")
}

pub(super) fn named_key(g: &mut Gen) -> (Key, Digest) {
    (key(g), Digest(any(g)))
}

fn anti_entropy(g: &mut Gen) -> AntiEntropyMessage {
    let op = OpId(number(g));
    let partition = Partition(any(g));
    match below(g, 4) {
        0 => {
            let nodes = list(g, |g| (tree_node(g), TreeHash(any(g))));
            AntiEntropyMessage::Compare { op, partition, nodes }
        }
        1 => AntiEntropyMessage::Differ {
            op,
            nodes: list(g, tree_node),
        },
        2 => {
            let leaves = list(g, |g| Leaf(any(g)));
            AntiEntropyMessage::Keys {
                op,
                partition,
                leaves,
                keys: list(g, named_key),
            }
        }
        _ => AntiEntropyMessage::KeysDiffer {
            op,
            keys: list(g, key),
        },
    }
}

fn reap(g: &mut Gen) -> ReapMessage {
    let op = OpId(number(g));
    match below(g, 3) {
        0 => ReapMessage::Ask {
            op,
            keys: list(g, named_key),
            fence: u64::arbitrary(g),
        },
        1 => ReapMessage::Agree {
            op,
            keys: list(g, key),
            fence: u64::arbitrary(g),
        },
        _ => ReapMessage::Drop {
            keys: list(g, named_key),
        },
    }
}

fn membership(g: &mut Gen) -> MembershipMessage {
    let ready = any(g);
    let check = option(g, |g| cartwheel_core::message::DiskCheck {
        question: any(g),
        answer: any(g),
        is_waiting: any(g),
        is_confirmed: any(g),
    });
    if any(g) {
        MembershipMessage::Digest {
            check,
            digest: ClusterDigest(any(g)),
            ready,
        }
    } else {
        MembershipMessage::State {
            receipt: [Receipt::None, Receipt::Wanted, Receipt::Given][any::<usize>(g) % 3],
            cluster: Arc::new(cluster(g)),
            ready,
            check,
        }
    }
}

pub(super) fn message(g: &mut Gen) -> Message {
    match below(g, 15) {
        14 if any(g) => Message::Dots(DotsMessage::Recall {
            op: OpId(number(g)),
            key: key(g),
            identity: request(g),
        }),
        14 if any(g) => Message::Dots(DotsMessage::Ask {
            op: OpId(any(g)),
            key: key(g),
            is_durable: any(g),
        }),
        14 => Message::Dots(DotsMessage::Reply {
            op: OpId(any(g)),
            dots: any::<bool>(g).then(|| vector(g)),
        }),
        13 if any(g) => Message::Report(ReportMessage::Ask { op: OpId(any(g)) }),
        13 if any(g) => Message::Link(LinkMessage::InTransit {
            ops: vec![OpId(any(g)), OpId(any(g))],
        }),
        13 if any(g) => Message::Link(LinkMessage::Connected(any(g))),
        13 if any(g) => Message::Link(LinkMessage::Refused),
        13 if any(g) => Message::Link(LinkMessage::RoundTrip(Duration::from_nanos(any(g)))),
        13 => Message::Report(ReportMessage::Report {
            op: OpId(any(g)),
            put_time: Duration::ZERO,
            has_open_delete: any(g),
            lags: [(NodeId(any(g)), Duration::from_nanos(any(g)))].into(),
        }),
        12 => Message::Listing(listing(g)),
        11 => Message::Swim(Bytes::from(any::<Vec<u8>>(g))),
        7 | 8 => Message::Membership(membership(g)),
        9 | 10 => Message::Reap(reap(g)),
        5 | 6 => Message::AntiEntropy(anti_entropy(g)),
        0 | 1 => Message::Replica(replica(g)),
        2 | 3 => Message::Forward(forward(g)),
        _ => Message::Liveness(if any(g) {
            LivenessMessage::Ping
        } else {
            LivenessMessage::Pong
        }),
    }
}

pub(super) fn entry(g: &mut Gen) -> Entry {
    Entry {
        term: Bytes::from(any::<Vec<u8>>(g)),
        key: Bytes::from(any::<Vec<u8>>(g)),
    }
}

fn query(g: &mut Gen) -> Query {
    let bytes = |g: &mut Gen| Bytes::from(any::<Vec<u8>>(g));
    let bucket = Bucket {
        bucket_type: any(g),
        name: any(g),
    };
    let span = Span {
        from: bytes(g),
        to: option(g, bytes),
    };
    match below(g, 3) {
        0 => Query::Buckets {
            bucket_type: bytes(g),
        },
        1 => Query::Keys { bucket, span },
        _ => Query::Index {
            bucket,
            field: bytes(g),
            span,
        },
    }
}

fn partitions(g: &mut Gen) -> Vec<Partition> {
    let all: BTreeSet<u32> = list(g, |g| any::<u32>(g) % (1 << 16)).into_iter().collect();
    all.into_iter().map(Partition).collect()
}

pub(super) fn found(g: &mut Gen) -> EntryPage {
    EntryPage {
        entries: list(g, entry),
        next: option(g, entry),
    }
}

fn listing(g: &mut Gen) -> ListingMessage {
    let op = OpId(any(g));
    let result = match below(g, 6) {
        0..2 => {
            let scan = Scan::new(query(g), partitions(g).into(), option(g, entry), any(g));
            return ListingMessage::Ask {
                op,
                n: any(g),
                scan: Box::new(scan),
            };
        }
        2 => Err(ListingRefusal::NotHere(partitions(g))),
        3 => Err(ListingRefusal::Overloaded),
        4 => Err(ListingRefusal::StorageFailed),
        _ => Ok(found(g)),
    };
    ListingMessage::Answer { op, result }
}

/// The wire has no encoding for the time 1.
fn forwarded_time(g: &mut Gen) -> WallTime {
    WallTime(any::<u64>(g).max(2))
}

pub(super) fn listing_op(g: &mut Gen) -> ListingOp {
    match below(g, 3) {
        0 => ListingOp::Next,
        1 => ListingOp::Cancel,
        _ => ListingOp::Begin(Box::new(Listing {
            query: query(g),
            after: option(g, entry),
            limit: option(g, any),
            timeout: option(g, |g| Duration::from_nanos(any(g))),
            pr: option(g, super::inputs::any_quorum),
        })),
    }
}
