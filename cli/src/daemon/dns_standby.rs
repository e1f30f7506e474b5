//! `xebec dns-standby`, which the agent starts to answer DNS queries while it is down.
//!
//! It is not part of the command line's grammar: the process sleeps for as long as its agent runs, and building the parser and a runtime
//! would multiply the memory that it holds meanwhile.

use std::process::ExitCode;

use anyhow::Context;
use xebec_node_agent::dns::{STANDBY_COMMAND, run_standby};

use super::log;
use crate::print;

/// `None` if this process was started as anything else.
pub(crate) fn run_if_asked() -> Option<ExitCode> {
    std::env::args_os().nth(1).filter(|command| command == STANDBY_COMMAND)?;
    let ran = log::start().and_then(|()| run_standby().context("run the DNS standby, which only an agent can start"));
    Some(
        ran.inspect_err(|error| print::note(&format!("error: {error:#}")))
            .map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS),
    )
}
