//! A `xebec` process that does not outlive `up`.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command};

/// Killed when dropped.
pub(super) struct OwnedChild(pub(super) Child);

/// Returns a command that also ends if `up` is killed, and that ignores settings meant for another cluster.
pub(super) fn command(xebec: &Path) -> Command {
    let mut command = Command::new("setpriv");
    // Only `up` should receive Ctrl-C.
    command.arg("--pdeathsig=KILL").arg(xebec).process_group(0);
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"XEBEC_")) {
        command.env_remove(name);
    }
    command
}

impl Drop for OwnedChild {
    fn drop(&mut self) {
        if let Err(error) = self.0.kill().and_then(|()| self.0.wait()) {
            eprintln!("failed to stop process {}: {error}", self.0.id());
        }
    }
}
