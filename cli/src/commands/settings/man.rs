//! Implements `xebec man`: generates the man pages for packaging.

use anyhow::{Context, Result};
use clap::CommandFactory;

use crate::args::{Arguments, ManArguments};

pub(crate) fn run(arguments: &ManArguments) -> Result<()> {
    let directory = &arguments.directory;
    clap_mangen::generate_to(Arguments::command(), directory)
        .with_context(|| format!("write to {}", directory.display()))
}
