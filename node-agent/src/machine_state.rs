//! Detects whether the agent is being stopped by a machine shutdown. The signal is the same as for a service stop, but
//! only a shutdown must stop the pods too.
//!
//! The service manager is queried directly, so this needs neither logind nor D-Bus.

use std::process::Stdio;
use std::time::Duration;

use tokio::process::Command;

/// systemd is busy during a shutdown.
const TIMEOUT: Duration = Duration::from_secs(60);

/// Whether the machine is shutting down or rebooting. Returns `false` if unknown, so that pods keep running.
pub async fn is_shutting_down(is_systemd_running: bool) -> bool {
    if is_systemd_running {
        let mut command = Command::new("systemctl");
        let state = command
            .arg("is-system-running")
            .env_remove("NOTIFY_SOCKET")
            .stdin(Stdio::null())
            .kill_on_drop(true)
            .output();
        return matches!(tokio::time::timeout(TIMEOUT, state).await, Ok(Ok(state)) if state.stdout.trim_ascii() == b"stopping");
    }
    // OpenRC records the new runlevel before it stops services.
    std::fs::read_to_string("/run/openrc/softlevel").is_ok_and(|level| matches!(level.trim(), "shutdown" | "reboot"))
}
