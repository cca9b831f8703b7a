//! The tests form one binary, because each additional one would compile and link the same generic code again.
//! Every test that runs a simulation belongs here: as a unit test, it would make the compiler optimize the
//! whole simulator a second time.

mod cause;
mod chrome;
mod coincidences;
mod determinism;
mod experience;
mod faults;
mod figures;
mod histories;
mod jsonl;
mod lab;
mod leader;
mod load;
mod open_loop;
mod overload;
mod page;
mod read_policies;
mod replay;
mod scenario_files;
mod scenarios;
mod shiviz;
mod shrink;
mod slow_sites;
mod smoke;
mod verdict;
mod vocabulary;
mod yardstick;
