//! Runs and supervises the agent's own containerd.
//!
//! It has its own root, state and socket under the data directory, so that several nodes can share a machine. It
//! survives if the agent is killed, and the next agent finds it by its socket. If it dies, it is restarted without
//! affecting shims or containers. A clean agent shutdown stops it; containers keep running under their shims.

use std::fs::{File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::process::{Child, Command};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use xebec_node_host::activity::Activity;
use xebec_proto::task;

/// Startup fails if containerd makes no progress for this long.
const START_TIMEOUT: Duration = Duration::from_secs(300);
/// Interval between warnings about a slow start.
const SLOW_START_LOG_INTERVAL: Duration = Duration::from_secs(30);
/// Interval for polling the socket during startup.
const START_POLL_INTERVAL: Duration = Duration::from_millis(25);
/// Interval for polling a containerd that an earlier agent process started.
const LIVENESS_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// Delay before a restart, to avoid a tight crash loop.
const RESTART_DELAY: Duration = Duration::from_millis(200);
/// Time between SIGTERM and SIGKILL.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// Why containerd cannot be run.
#[derive(Debug, thiserror::Error)]
pub enum SupervisorError {
    /// One of its files or directories cannot be created.
    #[error("cannot prepare {path}")]
    Prepare {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// The binary cannot be started.
    #[error("cannot start {binary}")]
    Start {
        binary: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// The process does not accept connections.
    #[error(
        "containerd is not responding at {address}: it has exited, or made no progress for {START_TIMEOUT:?}; \
         see {log}"
    )]
    Silent { address: PathBuf, log: PathBuf },
}

/// Returns the socket path of a containerd that runs under this directory.
pub fn socket(directory: &Path) -> PathBuf {
    directory.join("c.sock")
}

/// Keeps a containerd running.
pub struct Supervisor {
    daemon: Daemon,
    stop: CancellationToken,
    task: JoinHandle<()>,
}

#[derive(Clone)]
struct Daemon {
    directory: PathBuf,
    binary: PathBuf,
}

/// A containerd that is not responding yet. It is killed on drop, because it would otherwise keep the database locked
/// against its successor.
struct Starting(Option<Child>);

impl Drop for Starting {
    fn drop(&mut self) {
        let running = self.0.as_mut().filter(|child| child.id().is_some());
        if let Some(Err(error)) = running.map(Child::start_kill) {
            tracing::warn!(%error, "failed to kill an unresponsive containerd");
        }
    }
}

impl Supervisor {
    /// Starts containerd under `directory`, or adopts the one that is running there, and keeps it running.
    pub async fn start(directory: &Path, binary: &Path) -> Result<Supervisor, SupervisorError> {
        let daemon = Daemon { directory: directory.to_owned(), binary: binary.to_owned() };
        daemon.prepare()?;
        let child = if daemon.is_listening().await { None } else { Some(daemon.spawn().await?) };
        let stop = CancellationToken::new();
        let task = task::spawn(daemon.clone().supervise(child, stop.clone()));
        Ok(Supervisor { daemon, stop, task })
    }

    /// Returns containerd's socket path.
    pub fn address(&self) -> PathBuf {
        self.daemon.address()
    }

    /// Stops containerd. Containers keep running.
    pub async fn shutdown(self) {
        self.stop.cancel();
        if let Err(error) = self.task.await {
            tracing::warn!(%error, "the containerd supervisor task failed");
        }
    }
}

impl Daemon {
    fn address(&self) -> PathBuf {
        socket(&self.directory)
    }

    fn pid_file(&self) -> PathBuf {
        self.directory.join("pid")
    }

    fn log(&self) -> PathBuf {
        self.directory.join("log")
    }

    /// containerd's root directory, with images and metadata.
    fn root(&self) -> PathBuf {
        self.directory.join("root")
    }

    fn config(&self) -> PathBuf {
        self.directory.join("config.toml")
    }

    fn prepare(&self) -> Result<(), SupervisorError> {
        let failed = |path: PathBuf| move |source| SupervisorError::Prepare { path, source };
        let root = self.root();
        std::fs::create_dir_all(&root).map_err(failed(root.clone()))?;
        // Some containerd versions make their image metadata world-readable.
        std::fs::set_permissions(&root, Permissions::from_mode(0o700)).map_err(failed(root.clone()))?;
        let config = self.config_text();
        std::fs::write(self.config(), config).map_err(failed(self.config()))
    }

    /// Disables unused plugins that slow down startup or fail where unsupported. CRI is one plugin in containerd 1 and
    /// four in containerd 2, which also adds NRI. Later versions still accept configuration version 2.
    fn config_text(&self) -> String {
        const UNUSED: [&str; 11] = [
            "io.containerd.cri.v1.images",
            "io.containerd.cri.v1.runtime",
            "io.containerd.grpc.v1.cri",
            "io.containerd.nri.v1.nri",
            "io.containerd.podsandbox.controller.v1.podsandbox",
            "io.containerd.snapshotter.v1.aufs",
            "io.containerd.snapshotter.v1.btrfs",
            "io.containerd.snapshotter.v1.devmapper",
            "io.containerd.snapshotter.v1.zfs",
            "io.containerd.tracing.processor.v1.otlp",
            "io.containerd.internal.v1.tracing",
        ];
        format!(
            "version = 2\nroot = {:?}\nstate = {:?}\ndisabled_plugins = {UNUSED:?}\n[grpc]\n  address = {:?}\n",
            self.root().display().to_string(),
            self.directory.join("state").display().to_string(),
            self.address().display().to_string(),
        )
    }

    async fn is_listening(&self) -> bool {
        tokio::net::UnixStream::connect(self.address()).await.is_ok()
    }

    /// Starts containerd and waits until it accepts connections.
    async fn spawn(&self) -> Result<Child, SupervisorError> {
        let failed = |source| SupervisorError::Prepare { path: self.log(), source };
        let log = File::options().create(true).append(true).open(self.log()).map_err(failed)?;
        let child = Command::new(&self.binary)
            .arg("--config")
            .arg(self.config())
            .stdin(Stdio::null())
            .stdout(log.try_clone().map_err(failed)?)
            .stderr(log)
            // Otherwise containerd would notify systemd that the agent is ready.
            .env_remove("NOTIFY_SOCKET")
            // Signals from the agent's terminal must not reach containerd.
            .process_group(0)
            .spawn()
            .map_err(|source| SupervisorError::Start { binary: self.binary.clone(), source })?;
        if let Some(pid) = child.id() {
            std::fs::write(self.pid_file(), pid.to_string()).map_err(failed)?;
        }
        let mut starting = Starting(Some(child));
        let (mut activity, mut last_warning) = (Activity::default(), tokio::time::Instant::now());
        while let Some(child) = &mut starting.0
            && matches!(child.try_wait(), Ok(None))
            && activity.idle_time(child.id()) < START_TIMEOUT
        {
            if self.is_listening().await {
                return Ok(starting.0.take().expect("checked by the loop condition"));
            }
            if last_warning.elapsed() >= SLOW_START_LOG_INTERVAL {
                tracing::warn!(log = %self.log().display(), "containerd is still starting");
                last_warning = tokio::time::Instant::now();
            }
            tokio::time::sleep(START_POLL_INTERVAL).await;
        }
        Err(SupervisorError::Silent { address: self.address(), log: self.log() })
    }

    async fn supervise(self, mut child: Option<Child>, stop: CancellationToken) {
        loop {
            tokio::select! {
                () = self.wait_for_exit(&mut child) => tracing::warn!("containerd exited; restarting it"),
                () = stop.cancelled() => return self.terminate(child).await,
            }
            tokio::time::sleep(RESTART_DELAY).await;
            let Some(spawned) = stop.run_until_cancelled(self.spawn()).await else { return };
            child = match spawned {
                Ok(child) => Some(child),
                Err(error) => {
                    tracing::error!(%error, "failed to start containerd");
                    None
                }
            };
        }
    }

    /// Waits until containerd has exited.
    async fn wait_for_exit(&self, child: &mut Option<Child>) {
        if let Some(child) = child {
            if let Err(error) = child.wait().await {
                tracing::warn!(%error, "cannot wait for containerd");
            }
            return;
        }
        while self.is_listening().await {
            tokio::time::sleep(LIVENESS_POLL_INTERVAL).await;
        }
    }

    async fn terminate(&self, child: Option<Child>) {
        let child_pid = child.as_ref().and_then(Child::id).and_then(|pid| i32::try_from(pid).ok());
        let Some(pid) = child_pid.or_else(|| self.recorded_pid()).map(Pid::from_raw) else { return };
        if kill(pid, Signal::SIGTERM).is_err() {
            return;
        }
        if tokio::time::timeout(STOP_TIMEOUT, self.wait_for_termination(child, pid)).await.is_err()
            && let Err(error) = kill(pid, Signal::SIGKILL)
        {
            tracing::warn!(%error, "failed to kill containerd");
        }
    }

    async fn wait_for_termination(&self, child: Option<Child>, pid: Pid) {
        if let Some(mut child) = child {
            if let Err(error) = child.wait().await {
                tracing::warn!(%error, "cannot wait for containerd");
            }
            return;
        }
        while kill(pid, None).is_ok() {
            tokio::time::sleep(START_POLL_INTERVAL).await;
        }
    }

    /// Returns the PID recorded by an earlier agent, if it still belongs to this containerd.
    fn recorded_pid(&self) -> Option<i32> {
        let pid: i32 = std::fs::read_to_string(self.pid_file()).ok()?.trim().parse().ok()?;
        let command = std::fs::read(format!("/proc/{pid}/cmdline")).ok()?;
        let config = self.config().display().to_string();
        String::from_utf8_lossy(&command).split('\0').any(|word| word == config).then_some(pid)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn root_directory_is_private() {
        let directory = tempfile::tempdir().unwrap();
        let daemon = Daemon { directory: directory.path().join("containerd"), binary: PathBuf::new() };
        std::fs::create_dir_all(daemon.root()).unwrap();
        std::fs::set_permissions(daemon.root(), Permissions::from_mode(0o711)).unwrap();
        daemon.prepare().unwrap();
        assert_eq!(std::fs::metadata(daemon.root()).unwrap().permissions().mode() & 0o777, 0o700);
    }

    #[test]
    fn cri_plugins_are_disabled_for_all_versions() {
        let text = Daemon { directory: PathBuf::from("/d"), binary: PathBuf::new() }.config_text();
        let disabled = text.lines().find(|line| line.starts_with("disabled_plugins")).unwrap();
        for plugin in ["grpc.v1.cri", "cri.v1.images", "cri.v1.runtime", "podsandbox.controller.v1.podsandbox"] {
            assert!(disabled.contains(&format!("\"io.containerd.{plugin}\"")), "{disabled}");
        }
    }
}
