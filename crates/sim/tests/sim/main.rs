//! The tests are one program, because each further one would compile and link the same generic code again.

mod cause;
mod determinism;
mod faults;
mod figures;
mod lab;
mod released_items;
mod replay;
mod scenarios;
mod shrink;
mod smoke;
mod verdict;
