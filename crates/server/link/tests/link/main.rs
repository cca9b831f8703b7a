//! Runs a sender and a receiver over a path with a bandwidth, a latency and an unlimited queue.

mod connections;
mod messages;
mod path;
mod queue;
mod slow_paths;
