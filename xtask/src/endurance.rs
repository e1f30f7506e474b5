//! `cargo xtask endurance`: long-running node tests on a dedicated containerd.

use anyhow::Result;
use xebec_integration_tests::machine::Need;

use crate::{cargo, setup, tests};

/// Runs, one at a time, the tests that `cargo xtask test` skips because they take minutes.
pub(crate) fn run(yes: bool) -> Result<()> {
    setup::require(Need::Mounts)?;
    setup::run(yes)?;
    let test_filter = ["--ignored", "--nocapture", "--test-threads=1", "real_node::endurance"];
    let arguments = [["test", "--package", "xebec-node-agent", "--lib", "--"].as_slice(), &test_filter].concat();
    cargo::filtered_test_step("endurance", &arguments, &tests::REAL_CONTAINERD_ENV).map(drop)
}
