//! Turns a client's request into a get or a put, and decides which node coordinates it.

use alloc::sync::Arc;

use super::Machines;
use super::admission::ClientCall;
use crate::env::cx::{Caller, Cx};
use crate::io::boundary::reply::ClientError;
use crate::io::boundary::{ClientOp, ClientRequest, WriteOptions};
use crate::io::quorum::{GetNeeds, Needs};
use crate::machines::coordinator::{GetCaller, PutRequest, SloppyReads, is_first_home};
use crate::model::bucket::quorum::InvalidRequest;
use crate::model::datatype::{Mutation, Op};
use crate::model::flaw::Flaw;
use crate::model::id::RequestId;
use crate::model::record::{Write, WriteContent};
use crate::model::version::{Context, Expiry, Policy, Value};

impl Machines {
    /// Admits a client's request, and starts or queues it.
    pub(super) fn on_client(&mut self, cx: &mut Cx, request: ClientRequest) {
        // Background work is throttled in favor of clients.
        cx.foreground_request();

        let expires_at = cx.deadline_after(request.timeout.unwrap_or(cx.env.config.request_timeout));
        if request.timeout.is_some() {
            cx.env.calls_with_timeout.insert(request.call);
        }

        if let Err(error) = self.admit(cx) {
            cx.reply(request.call, Err(error));
            return;
        }

        let client = ClientCall { request, expires_at };
        self.serve_or_queue(cx, client);
    }

    /// Starts a request that has been admitted.
    pub(super) fn serve(&mut self, cx: &mut Cx, client: ClientCall) {
        assert!(
            cx.startup.is_serving(),
            "a node serves a client from a disk that may be stale"
        );
        assert!(
            cx.env.cluster.is_active(cx.me()),
            "a node that is not a member serves a client"
        );

        let call = client.request.call;
        if let Err(error) = self.start_request(cx, client) {
            cx.reply(call, Err(error));
        }
    }

    fn start_request(&mut self, cx: &mut Cx, client: ClientCall) -> Result<(), ClientError> {
        let ClientRequest {
            call,
            request,
            key,
            op,
            ..
        } = client.request;
        let expires_at = client.expires_at;
        if !cx.env.cluster.has_type(key.bucket_type()) {
            return Err(ClientError::NoType);
        }

        let caller = Caller::Client(call);
        let props = cx.effective_props(&key);
        let (mut write, options) = match op {
            ClientOp::Get(options) => {
                let needs = GetNeeds::of(&options, &cx.props_of_get(&key)).map_err(ClientError::Invalid)?;
                self.gets.admit(cx, &key, needs.needs)?;
                let sloppy_reads = if options.is_for_write {
                    SloppyReads::Forbidden
                } else {
                    SloppyReads::Allowed
                };
                let caller = GetCaller::Client {
                    call,
                    sloppy_reads,
                    bytes_max: options.bytes_max,
                };
                self.gets.start(cx, caller, key, needs, expires_at);
                return Ok(());
            }
            ClientOp::Put {
                context,
                value,
                options,
            } => {
                let ttl = options.ttl.unwrap_or(props.ttl());
                let write = write_of_value(cx, request, context, value, ttl, &options);
                (write, options)
            }
            ClientOp::Update { op, context, options } => {
                let ttl = options.ttl.unwrap_or(props.ttl());
                let write = write_of_change(cx, request, context, op, ttl);
                (
                    Write {
                        keeps_expiry: options.ttl.is_none(),
                        ..write
                    },
                    options,
                )
            }
            ClientOp::Touch(options) => {
                let needs = Needs::of_write(&options, &props).map_err(ClientError::Invalid)?;
                let touch = PutRequest::of_import(cx, request, key, needs, expires_at);
                let ttl = options.ttl.unwrap_or(props.ttl());
                return self.start_touch(cx, caller, touch.with_options(cx, options), ttl);
            }
            ClientOp::Merge { siblings, options } => {
                let needs = Needs::of_write(&options, &props).map_err(ClientError::Invalid)?;
                let import =
                    PutRequest::of_import(cx, request, key, needs, expires_at).with_options(cx, options);
                return self.puts.import(cx, caller, import, siblings);
            }
        };

        let needs = Needs::of_write(&options, &props).map_err(ClientError::Invalid)?;
        write.condition.clone_from(&options.condition);
        let put = PutRequest::new(key, Arc::new(write), needs, expires_at).with_options(cx, options);
        self.start_write(cx, caller, put)
    }

    fn start_write(&mut self, cx: &mut Cx, caller: Caller, put: PutRequest) -> Result<(), ClientError> {
        check_data_type(cx, &put).map_err(ClientError::Invalid)?;

        // Its candidates may all be unreachable, and this node none of them.
        if put.is_conditional()
            && let Some(error) = put.unreachable_quorum(cx)
        {
            put.refuse(cx, caller, error);
            return Ok(());
        }
        self.coordinate_or_forward(cx, caller, put);
        Ok(())
    }

    /// Coordinates the put if this node is one of the key's homes, or for an ordered put the first, and is not
    /// overloaded. Otherwise forwards it.
    pub(super) fn coordinate_or_forward(&mut self, cx: &mut Cx, caller: Caller, put: PutRequest) {
        let is_home = if put.is_ordered && !self.puts.knows(&put) && !cx.has(Flaw::ConditionOnlyRead) {
            is_first_home(cx, &put)
        } else {
            cx.read_homes(&put.key, put.needs.n).contains(&cx.me())
        };
        if !is_home {
            let returned_put = self.forwards.start(cx, caller, put);
            self.coordinate_returned_put(cx, returned_put);
        } else if self.may_coordinate(cx, &put) {
            self.coordinate(cx, caller, put);
        } else {
            self.coordinate_elsewhere_first(cx, caller, put);
        }
    }
}

fn write_of_value(
    cx: &Cx,
    request: RequestId,
    context: Context,
    value: Value,
    ttl: u32,
    options: &WriteOptions,
) -> Write {
    let written_at = context.write_time(cx.now.wall);
    let expiry = match options.expires_at {
        _ if matches!(value, Value::Tombstone) => Expiry::NEVER,
        // Stored and printed expiries must stay within the range of a time to live.
        Some(fixed) => fixed
            .max(Expiry(cx.cluster_time().for_reads))
            .min(cx.expiry_after(u32::MAX)),
        None => cx.expiry_after(ttl),
    };
    Write {
        request,
        context,
        value: value.into(),
        written_at,
        expiry,
        was_forwarded: false,
        read_counts: options.read_counts.clone(),
        is_exact: false,
        condition: None,
        keeps_expiry: options.keeps_expiry,
        expiry_cutoff: None,
    }
}

fn write_of_change(cx: &Cx, request: RequestId, context: Option<Context>, op: Op, ttl: u32) -> Write {
    let (context, attempt) = Context::split_attempt(context, request);
    let value = WriteContent::Changed(Arc::new(Mutation { op, context }));

    // The cluster's time, not this node's, because that is the one by which values expire.
    let written_at = cx.cluster_time().for_reads;
    Write {
        request,
        context: attempt.unwrap_or_default(),
        value,
        written_at,
        expiry: cx.expiry_after(ttl),
        was_forwarded: false,
        expiry_cutoff: None,
        read_counts: None,
        is_exact: false,
        condition: None,
        keeps_expiry: false,
    }
}

/// Rejects a data type operation in a bucket that drops siblings, because concurrent operations would be
/// lost.
pub(super) fn check_data_type(cx: &Cx, put: &PutRequest) -> Result<(), InvalidRequest> {
    match put.write.value {
        WriteContent::Changed(_) if cx.policy(&put.key) != Policy::KeepSiblings => {
            Err(InvalidRequest::OneValue)
        }
        _ => Ok(()),
    }
}
