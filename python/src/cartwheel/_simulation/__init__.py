"""Runs the visits of an application in lock step with `cartwheel app`, which simulates the cluster.

`session` speaks the lines of `crates/app/src/process.rs`, and makes a `run` for each seed. The `scheduler` lets one
thread of a run work at a time. `clocks`, `randomness`, `threads`, `loop` and `guards` change the standard library for
these threads, by the means of `patches`. `native_locks` names what cannot be simulated, and `workers` spreads the seeds over processes.
"""
