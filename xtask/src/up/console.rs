//! Runs `xebec console` beside the demo cluster.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};

use super::child::{self, OwnedChild};

/// Stops when dropped.
pub(super) struct Console {
    child: OwnedChild,
    pub(super) link: String,
}

impl Console {
    pub(super) fn start(xebec: &Path, kubeconfig: &Path) -> Result<Console> {
        let mut command = child::command(xebec);
        command.args(["console", "--no-browser"]).env("KUBECONFIG", kubeconfig).stdin(Stdio::null());
        let child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().context("start the console")?;
        let mut console = Console { child: OwnedChild(child), link: String::new() };
        BufReader::new(console.child.0.stdout.take().context("stdout is not piped")?).read_line(&mut console.link)?;
        ensure!(console.link.contains("#code="), "`xebec console` printed no link");
        Ok(console)
    }
}
