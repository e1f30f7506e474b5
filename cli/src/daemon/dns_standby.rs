//! Implements `xebec dns-standby`, which the agent starts to answer DNS queries and copy logs while it is down.
//!
//! It bypasses the clap parser: the process sleeps for as long as its agent runs, and building the parser and a runtime
//! would multiply its idle memory.

use std::process::ExitCode;

use anyhow::Context;
use xebec_node_agent::logs::copy_without_agent;
use xebec_node_network::dns_standby::{STANDBY_COMMAND, run_standby_with};

use super::log;
use crate::print;

/// Runs the standby, or returns `None` if this process was started with another command.
pub(crate) fn run_if_requested() -> Option<ExitCode> {
    std::env::args_os().nth(1).filter(|command| command == STANDBY_COMMAND)?;
    let result = log::start().and_then(|()| {
        run_standby_with(copy_without_agent).context("run the DNS standby, which only an agent can start")
    });
    Some(
        result
            .inspect_err(|error| print::note(&format!("error: {error:#}")))
            .map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS),
    )
}
