//! Fault injection tests on three real member processes, one scenario per file. Each scenario writes and reads through
//! all members and ends with the same check (`ledger.rs`): no acknowledged write is lost, revisions never go backwards,
//! and all members have the same state.
//!
//! This test binary is also the member binary: the parent re-executes itself with only the `member` test selected
//! (`process.rs`). Some scenarios need root and report that when they fail. Three run longer with `CI=true`;
//! `XEBEC_KILLS`, `XEBEC_POWER_CUTS` and `XEBEC_OVERWRITES` set their length.
#![expect(clippy::disallowed_methods, reason = "real processes take real time")]
#![expect(clippy::print_stdout, reason = "the tests print their measurements")]

mod certificates;
mod clocks;
mod cluster;
mod corruption;
mod disk_usage;
mod frozen_leader;
mod full_disk;
mod handover;
mod kills;
mod ledger;
mod load;
mod machine;
mod member;
mod packet_loss;
mod partitions;
mod power_cuts;
mod process;
mod scheduling;
mod slow_disk;
mod snapshots;
mod wrong_disk;

/// Not a test: the entry point of the member processes.
#[test]
#[ignore = "run by the other tests as a child process"]
fn member() {
    member::run();
}
