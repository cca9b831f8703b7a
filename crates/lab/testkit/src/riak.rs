//! Recorded exchanges with a Riak node, and their comparison with ours. See `riak/golden/README.md`.

pub mod http {
    pub mod exchange;
    pub mod recordings;
}

pub mod pb {
    pub mod compare;
    pub mod exchange;

    pub const RECORDING: &str = include_str!("riak/golden/pb.txt");
}
