use super::cluster::{Ring, Share};

schema! {
    /// Durations are in nanoseconds.
    message Config {
        node: fixed64 = 1,
        name: string = 2,
        address: string = 3,
        founders: repeated fixed64 = 4,
        ring: Option<Ring> = 5,
        shares: Vec<NodeShare> = 6,
        n: uint32 = 7,
        /// A quorum, encoded as Riak's number. The same applies to `w`.
        r: uint32 = 8,
        w: uint32 = 9,
        /// The code of the conflict policy.
        policy: uint32 = 10,
        request_timeout: uint64 = 11,
        replica_timeout: uint64 = 12,
        forward_timeout: uint64 = 13,
        suspect_after: uint32 = 14,
        swim_interval: uint64 = 15,
        probe_interval: uint64 = 16,
        hint_interval: uint64 = 17,
        hint_batch_max: uint32 = 18,
        hint_bytes_max: uint64 = 19,
        anti_entropy_interval: uint64 = 20,
        gossip_interval: uint64 = 21,
        start_wait: uint64 = 22,
        handoff_interval: uint64 = 23,
        handoff_batch_max: uint32 = 24,
        reap_after: optional uint64 = 25,
        background_latency_target: optional uint64 = 26,
        background_window: uint64 = 27,
        background_rate_min: uint32 = 28,
        background_rate_max: uint32 = 29,
        past_entries_max: uint32 = 30,
        requests_max: uint32 = 31,
        storage_inflight_max: uint32 = 32,
        request_memory_max: uint32 = 33,
        siblings_bytes_max: optional uint64 = 34,
        /// The repair mechanisms that are turned off, with one bit for each.
        not_healing: uint32 = 35,
        digest_reply_bytes_min: optional uint64 = 36,
        background_pause_factor: uint32 = 37,
        data_type_bytes_max: optional uint64 = 40,
        /// Gets are hedged after this time. With 0, the time follows the latencies.
        hedge_after: optional uint64 = 41,
        expiry_interval: optional uint64 = 45,
    }

    message NodeShare { node: fixed64 = 1, share: Option<Share> = 2 }

    message Boot {
        store: fixed64 = 1,
        number: uint64 = 2,
        continuous_since: uint64 = 3,
        owed: Vec<HintTotal> = 4,
        cluster: Option<super::cluster::Cluster> = 5,
        /// The seed has 32 bytes.
        seed: bytes = 6,
    }

    message HintTotal { home: fixed64 = 1, keys: uint64 = 2, bytes: uint64 = 3 }
}
