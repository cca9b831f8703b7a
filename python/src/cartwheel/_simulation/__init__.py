"""Runs an application's visits in lockstep with `cartwheel app`, which simulates the cluster.

`session` implements the line protocol of `crates/app/src/process.rs`, and creates a `run` for each seed. The
`scheduler` lets one thread of a run execute at a time. `clocks`, `randomness`, `threads`, `loop` and `guards` modify
the standard library for these threads, using `patches`. `native_locks` reports what cannot be simulated, and `workers`
spreads the seeds over processes.
"""
