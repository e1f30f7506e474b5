//! Implements `xebec options`: lists the global flags.

use anyhow::Result;
use clap::{Command, CommandFactory};

use crate::args::Arguments;
use crate::print;

pub(crate) fn run() -> Result<()> {
    let shared: Vec<_> = Arguments::command().get_arguments().filter(|flag| flag.is_global_set()).cloned().collect();
    let template = "The following options can be passed to any command:\n\n{all-args}";
    let mut help = Command::new("xebec").disable_help_flag(true).help_template(template).args(shared);
    print::line(&help.render_long_help().to_string())
}
