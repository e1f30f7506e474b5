//! Why the agent is stopped: with its machine, or alone. The signal is the same, but only in the first case must pods stop too.
//!
//! The service manager is asked directly, so this needs neither logind nor D-Bus.

use std::process::Stdio;
use std::time::Duration;

use tokio::process::Command;

use crate::install::{Init, Root};

/// systemd is busy during a shutdown.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Whether the machine shuts down or reboots. If that cannot be found out, pods go on.
pub(super) async fn is_shutting_down() -> bool {
    if Init::Systemd.runs(&Root::new(None)) {
        let mut command = Command::new("systemctl");
        let state = command
            .arg("is-system-running")
            .env_remove("NOTIFY_SOCKET")
            .stdin(Stdio::null())
            .kill_on_drop(true)
            .output();
        return matches!(tokio::time::timeout(TIMEOUT, state).await, Ok(Ok(state)) if state.stdout.trim_ascii() == b"stopping");
    }
    // OpenRC notes the new runlevel before it stops services.
    std::fs::read_to_string("/run/openrc/softlevel").is_ok_and(|level| matches!(level.trim(), "shutdown" | "reboot"))
}
