//! Freezes a pod for a backup. It is thawed even if the agent is killed.

use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::process::Stdio;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use tokio::process::Child;
use xebec_node_host::subprocess;

use super::Cgroups;

const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// Longer than the timeout of any sensible probe.
const REMEMBERED_FOR: Duration = Duration::from_secs(60 * 60);
/// Its input is a pipe that only the agent holds.
const WATCHDOG: &str = r#"trap '' TERM HUP INT; read _; echo "$1" >"$0""#;

/// When each pod was thawed, by UID; `None` while it is frozen.
#[derive(Clone, Debug, Default)]
pub(super) struct Freezes(Arc<Mutex<BTreeMap<String, Option<Instant>>>>);

/// Dropping it thaws the pod.
pub(crate) struct FrozenPod {
    cgroups: Cgroups,
    uid: String,
    watchdog: Option<Child>,
}

impl Drop for FrozenPod {
    fn drop(&mut self) {
        self.cgroups.thaw(&self.uid);
        if let Some(watchdog) = &mut self.watchdog {
            watchdog.start_kill().ok();
        }
        let mut freezes = self.cgroups.freezes();
        freezes.retain(|_, thawed| thawed.is_none_or(|thawed| thawed.elapsed() < REMEMBERED_FOR));
        freezes.insert(self.uid.clone(), Some(Instant::now()));
    }
}

impl Cgroups {
    /// Waits until all of the pod's processes stand still. The caller sets the deadline, and freezes a pod only once.
    pub(crate) async fn freeze(&self, uid: &str) -> io::Result<FrozenPod> {
        self.freezes().insert(uid.to_owned(), None);
        let mut pod = FrozenPod { cgroups: self.clone(), uid: uid.to_owned(), watchdog: None };
        let (file, [thawed, frozen]) = self.freezer(uid);
        let mut watchdog = subprocess::command("sh");
        watchdog.args(["-c", WATCHDOG]).arg(&file).arg(thawed).process_group(0);
        pod.watchdog = Some(watchdog.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?);
        let (state, wanted) =
            if self.unified { (file.with_file_name("cgroup.events"), "frozen 1") } else { (file.clone(), frozen) };
        // A pod without a cgroup has no process, and starts none while it counts as frozen.
        while self.find(uid).is_some() {
            let found = std::fs::write(&file, frozen).and_then(|()| std::fs::read_to_string(&state));
            if found
                .map_err(|error| io::Error::other(format!("cannot use {}: {error}", file.display())))?
                .contains(wanted)
            {
                break;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(pod)
    }

    pub(crate) fn thaw(&self, uid: &str) {
        let (file, [thawed, _]) = self.freezer(uid);
        if file.exists()
            && let Err(error) = std::fs::write(&file, thawed)
            && error.kind() != ErrorKind::NotFound
        {
            tracing::error!(uid, %error, "failed to thaw a pod");
        }
    }

    pub(crate) fn was_frozen_since(&self, uid: &str, time: Instant) -> bool {
        self.freezes().get(uid).is_some_and(|thawed| thawed.is_none_or(|thawed| thawed >= time))
    }

    /// Returns the control file, and the values that thaw and freeze.
    fn freezer(&self, uid: &str) -> (PathBuf, [&'static str; 2]) {
        let directory = self.path("freezer", &self.pod(uid));
        if self.unified {
            (directory.join("cgroup.freeze"), ["0", "1"])
        } else {
            (directory.join("freezer.state"), ["THAWED", "FROZEN"])
        }
    }

    fn freezes(&self) -> MutexGuard<'_, BTreeMap<String, Option<Instant>>> {
        self.freezes.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
