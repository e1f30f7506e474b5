//! Runs `xebec console` beside the demo cluster.

use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, ensure};
use xebec_integration_tests::cluster::Cluster;

/// Stops when dropped.
pub(super) struct Console {
    child: Child,
    pub(super) link: String,
}

impl Console {
    pub(super) fn start(cluster: &Cluster) -> Result<Console> {
        // The console also ends if `up` is killed.
        let mut command = Command::new("setpriv");
        command.arg("--pdeathsig=KILL").arg(cluster.binary()).args(["console", "--no-browser"]);
        command.env("KUBECONFIG", cluster.kubeconfig()).env_remove("XEBEC_SERVER");
        let child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().context("start the console")?;
        let mut console = Console { child, link: String::new() };
        BufReader::new(console.child.stdout.take().context("stdout is not piped")?).read_line(&mut console.link)?;
        ensure!(console.link.contains("#code="), "`xebec console` printed no link");
        Ok(console)
    }
}

impl Drop for Console {
    fn drop(&mut self) {
        if let Err(error) = self.child.kill().and_then(|()| self.child.wait()) {
            eprintln!("failed to stop the console: {error}");
        }
    }
}
