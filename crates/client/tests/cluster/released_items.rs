//! Uses the public items of the releases 3bf0cfc and 45a35dd. All of them must exist in every later release: a renamed
//! item leaves a deprecated alias. `crates/sim/tests/sim/released_items.rs` does the same for the other crates.

#![allow(deprecated, unused_imports, reason = "this only checks that the names exist")]

use cartwheel_client::testing::{ClientTls, TestCluster, TestClusterBuilder, TestError, hash_password};
use cartwheel_client::{
    Bucket, BucketType, Builder, Client, Content, Context, Continuation, Counter, CounterKind, CounterOps,
    DataType, Delete, ElementOps, Error, Fate, FieldType, FlagOps, GSet, GSetKind, Get, Hll, HllKind,
    IndexEntry, Kind, Link, Listing, Map, MapKind, MapOps, MapValue, Object, Page, Props, Put, Query, Quorum,
    RegisterOps, RequestId, ServerInfo, Set, SetKind, SetOps, Tls, Unmet, UnmetCondition, Written,
};

/// Checks the fields `{ }`, the variants `[ ]`, and the methods and constants `( )` of types.
macro_rules! members {
    ($($type:ident $({ $($field:ident)+ })? $([ $($variant:ident)+ ])? $(( $($item:ident)+ ))?;)+) => {$(
        const _: fn() = || {
            $($(let _ = |it: &$type| { let _ = &it.$field; };)+)?
            $($(let _ = |it: &$type| matches!(it, $type::$variant { .. });)+)?
            $($(let _ = $type::$item;)+)?
        };
    )+};
}

members! {
    Bucket ( name bucket_type new_counter new_set new_map new_gset new_hll keys props set_props
        reset_props query_int query_int_range );
    BucketType ( name buckets props set_props );
    Builder ( connections_max idle_timeout connect_timeout attempt_timeout timeout attempts
        backoff tls named_writes );
    Client ( builder ping server_info idle_connections );
    Content ( value to_text content_type charset content_encoding with_content_encoding vtag
        modified is_deleted metas indexes with_index_int without_indexes links with_link );
    Counter ( key value edit discard fetch store );
    CounterOps ( increment );
    Delete ( sloppy_quorum n_val timeout request_id send );
    Error [ Setup Unreachable NotLetIn Denied Refused NoSuchType WrongType NotPresent Condition
        Overloaded NotServing QuorumUnmet TimedOut Broken Failed Protocol Value Overtaken Siblings ]
        ( fate );
    Fate [ NotDone Unknown ];
    FieldType [ Counter Set Register Flag Map ];
    FlagOps ( enable disable );
    Get ( basic_quorum notfound_ok sloppy_quorum n_val node_confirms timeout head if_modified
        send );
    IndexEntry { key term };
    Link { bucket key tag };
    MapValue { counters sets registers flags maps };
    Object { siblings context is_unchanged } ( is_found values value );
    Page { entries continuation };
    Props { n_val allow_mult last_write_wins r pr w pw dw rw basic_quorum notfound_ok datatype
        write_once hll_precision };
    Put ( return_body return_head sloppy_quorum n_val node_confirms timeout if_none_match
        if_not_modified request_id send );
    Query ( timeout terms page_size page entries );
    Quorum [ Default One Majority All Count ];
    RequestId ( random );
    ServerInfo { node version };
    Unmet [ Found NotFound Modified ];
    UnmetCondition [ Found NotFound Modified ];
    Written { key object };
    TestCluster ( start builder client addresses http_addresses stop_node kill_node
        start_node create_bucket_type wipe );
    TestClusterBuilder ( client start );
}
