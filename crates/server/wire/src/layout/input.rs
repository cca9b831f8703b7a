use cartwheel_core::listing::{ListingOp, ListingRequest};
use cartwheel_core::replica::WriteContent;
use cartwheel_core::time::Now;
use cartwheel_core::version::Value;
use cartwheel_core::{
    BackgroundLimits, ClientOp, ClientRequest, ClockReading, Input, Quorum, ReadOptions, WriteOptions,
};

use super::fixed_expiry::{take_fixed_expiry, with_fixed_expiry};
use crate::codec::{Elsewhere, Fields, Inline, Layout, NOT, Result, Writer};
use crate::error::DecodeError;

choice!(Input, {
    1 request => Self::Client(request),
    2 { 1 from, 2 message } => Self::Peer { from, message },
    3 completion => Self::Storage(completion),
    4 {} => Self::Timeout,
    5 request => Self::Admin(request),
    6 request => Self::Listing(request),
    8 reading => Self::Clock(reading),
    10 limits => Self::BackgroundLimits(limits),
} put |out| {
    // These options have their own variants, so that a release that does not know them refuses the recording.
    Self::Client(request @ ClientRequest { op: ClientOp::Get(ReadOptions { is_for_write: true, .. }), .. }) => {
        out.field(7, request);
    },
    Self::Listing(request) if pr_of(request).is_some() => {
        let pr = &pr_of(request).unwrap_or(Quorum::Default);
        put_fields!(out, 9 { 1 request, 2 pr });
    },
} read |fields| {
    7 => {
        let mut request: ClientRequest = fields.get(7)?;
        if let ClientOp::Get(options) = &mut request.op {
            options.is_for_write = true;
        }
        Ok(Self::Client(request))
    },
    9 => {
        read_fields!(fields, 9 { 1 request, 2 pr });
        let mut request: ListingRequest = request;
        if let ListingOp::Begin(listing) = &mut request.op {
            listing.pr = Some(pr);
        }
        Ok(Self::Listing(request))
    },
});

fn pr_of(request: &ListingRequest) -> Option<Quorum> {
    match &request.op {
        ListingOp::Begin(listing) => listing.pr,
        ListingOp::Next | ListingOp::Cancel => None,
    }
}

impl Layout for ClockReading {
    fn put_fields(&self, out: &mut Writer) {
        let Self {
            peer,
            asked: Now { monotonic, wall },
            shown,
            ..
        } = self;
        put_fields!(out, 1 peer, 2 monotonic, 3 wall, 4 shown);
    }

    fn read_fields(fields: &Fields) -> Result<Self> {
        read_fields!(fields, 1 peer, 2 monotonic, 3 wall, 4 shown);
        Ok(Self::new(peer, Now { monotonic, wall }, shown))
    }
}

message!(BackgroundLimits { 1 latency_target, 2 window, 3 rate_min, 4 rate_max, 5 pause_factor });
message!(ClientRequest { 1 call, 2 request, 4 key, 5 timeout, 6 op as Inline });

choice!(ClientOp, {
    6 options => Self::Get(options),
    8 { 1 { 1 context, 2 op as Inline }, 2 options } => Self::Update { op, context, options },
    9 { 1 siblings, 2 options } => Self::Merge { siblings, options },
    10 options => Self::Touch(options),
} put |out| {
    Self::Put { context, value, options } => out.nested(7, |out| {
        out.field(1, &with_fixed_expiry(context, options.expires_at));
        put_write_options(out, options, Some(value));
    }),
} read |fields| {
    7 => read_put(&fields.message_or_empty(7)?),
});

message!(ReadOptions {
    1 r, 2 pr, 3 node_confirms, 4 notfound_ok, 5 basic_quorum, 6 sloppy as NOT, 7 n, 8 bytes_max, 0 is_for_write as Elsewhere
});

fn read_put(fields: &Fields) -> Result<ClientOp> {
    let mut context = fields.get(1)?;
    let options = WriteOptions {
        expires_at: take_fixed_expiry(&mut context),
        ..WriteOptions::read_fields(fields)?
    };
    match WriteContent::read_fields(fields)? {
        WriteContent::Value(value) => Ok(ClientOp::Put {
            context,
            value,
            options,
        }),
        WriteContent::Changed(_) => Err(DecodeError::UnknownMessage { choice: "Value" }),
    }
}

impl Layout for WriteOptions {
    fn put_fields(&self, out: &mut Writer) {
        put_write_options(out, self, None);
    }

    fn read_fields(fields: &Fields) -> Result<Self> {
        read_fields! {
            fields, 2 w, 3 pw, 4 dw, 5 node_confirms, 6 sloppy as NOT, 7 n, 10 condition, 14 ttl, 15 read_counts,
            16 is_ordered, 17 keeps_expiry
        }
        Ok(Self {
            w,
            pw,
            dw,
            node_confirms,
            sloppy,
            n,
            condition,
            ttl,
            expires_at: None,
            read_counts,
            is_ordered,
            keeps_expiry,
        })
    }
}

/// The value of a put lies between its options, and its context has `expires_at`.
fn put_write_options(out: &mut Writer, options: &WriteOptions, value: Option<&Value>) {
    let WriteOptions {
        w,
        pw,
        dw,
        node_confirms,
        sloppy,
        n,
        condition,
        ttl,
        expires_at: _,
        read_counts,
        is_ordered,
        keeps_expiry,
    } = options;
    put_fields!(out, 2 w, 3 pw, 4 dw, 5 node_confirms, 6 sloppy as NOT, 7 n);
    if let Some(value) = value {
        WriteContent::Value(value.clone()).put_fields(out);
    }
    put_fields!(out, 10 condition, 14 ttl, 15 read_counts, 16 is_ordered, 17 keeps_expiry);
}
