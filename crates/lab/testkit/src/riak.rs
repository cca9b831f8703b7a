//! Recorded exchanges with a Riak node, and their comparison with ours. `golden/README.md` describes them.

pub mod http {
    pub mod exchange;
    pub mod recordings;
}

pub mod pb {
    pub mod compare;
    pub mod exchange;

    pub const RECORDING: &str = include_str!("../golden/pb.txt");
}
