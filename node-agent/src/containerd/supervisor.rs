//! A containerd of the agent's own.
//!
//! It runs under the data directory with root, state and socket of its own, so that several nodes fit on one machine, and it
//! outlives a killed agent: the next one finds it by its socket. When it dies it is started again; the shims and with them the
//! containers do not notice. A deliberate shutdown stops it; containers go on under their shims.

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

use crate::facts::Activity;

/// A containerd that starts is given up when it has made no progress for so long.
const START: Duration = Duration::from_secs(300);
/// Between two log lines about a slow start.
const START_NOTICE: Duration = Duration::from_secs(30);
/// Between two looks at its socket while it starts.
const START_STEP: Duration = Duration::from_millis(25);
/// Between two looks at a containerd that another agent process started.
const LOOK: Duration = Duration::from_secs(1);
/// Before it is started again: it does not crash in a tight loop.
const PAUSE: Duration = Duration::from_millis(200);
/// From SIGTERM until SIGKILL.
const STOP: Duration = Duration::from_secs(10);

/// containerd cannot be run.
#[derive(Debug, thiserror::Error)]
pub enum SupervisorError {
    /// A file or directory of it cannot be made.
    #[error("cannot prepare {path}")]
    Prepare {
        /// Which one.
        path: PathBuf,
        /// Why not.
        #[source]
        source: std::io::Error,
    },
    /// The program cannot be started.
    #[error("cannot start {binary}")]
    Start {
        /// Which program.
        binary: PathBuf,
        /// Why not.
        #[source]
        source: std::io::Error,
    },
    /// It does not answer.
    #[error("containerd does not answer at {address}: it has exited, or made no progress for {START:?}; see {log}")]
    Silent {
        /// Its socket.
        address: PathBuf,
        /// Its log.
        log: PathBuf,
    },
}

/// The socket of a containerd that runs under this directory.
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

/// A containerd that does not answer yet. It is killed when the wait for it ends, or it would hold the next one's database.
struct Starting(Option<Child>);

impl Drop for Starting {
    fn drop(&mut self) {
        let running = self.0.as_mut().filter(|child| child.id().is_some());
        if let Some(Err(error)) = running.map(Child::start_kill) {
            tracing::warn!(%error, "a containerd that does not answer cannot be killed");
        }
    }
}

impl Supervisor {
    /// Starts containerd under `directory`, or finds the one that runs there, and keeps it running.
    pub async fn start(directory: &Path, binary: &Path) -> Result<Supervisor, SupervisorError> {
        let daemon = Daemon { directory: directory.to_owned(), binary: binary.to_owned() };
        daemon.prepare()?;
        let child = if daemon.answers().await { None } else { Some(daemon.spawn().await?) };
        let stop = CancellationToken::new();
        let task = tokio::spawn(daemon.clone().keep(child, stop.clone()));
        Ok(Supervisor { daemon, stop, task })
    }

    /// Its socket.
    pub fn address(&self) -> PathBuf {
        self.daemon.address()
    }

    /// Stops it. Containers go on.
    pub async fn shutdown(self) {
        self.stop.cancel();
        if let Err(error) = self.task.await {
            tracing::warn!(%error, "the supervisor of containerd ended badly");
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

    /// Its images and what it knows of them.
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
        // Some versions of containerd let every user of the machine read what they know of images.
        std::fs::set_permissions(&root, Permissions::from_mode(0o700)).map_err(failed(root.clone()))?;
        let config = self.config_text();
        std::fs::write(self.config(), config).map_err(failed(self.config()))
    }

    /// Plugins that we do not use, and that cost start time or fail where they are not supported, are off. Kubernetes' interface is one of
    /// them in containerd 1, and four in 2, where it also brings NRI. Later versions understand version 2 of the configuration too.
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

    async fn answers(&self) -> bool {
        tokio::net::UnixStream::connect(self.address()).await.is_ok()
    }

    /// Starts it and waits until it answers.
    async fn spawn(&self) -> Result<Child, SupervisorError> {
        let failed = |source| SupervisorError::Prepare { path: self.log(), source };
        let log = File::options().create(true).append(true).open(self.log()).map_err(failed)?;
        let child = Command::new(&self.binary)
            .arg("--config")
            .arg(self.config())
            .stdin(Stdio::null())
            .stdout(log.try_clone().map_err(failed)?)
            .stderr(log)
            // It would say there that the agent is ready.
            .env_remove("NOTIFY_SOCKET")
            // A signal to the agent's terminal is not meant for containerd.
            .process_group(0)
            .spawn()
            .map_err(|source| SupervisorError::Start { binary: self.binary.clone(), source })?;
        if let Some(pid) = child.id() {
            std::fs::write(self.pid_file(), pid.to_string()).map_err(failed)?;
        }
        let mut starting = Starting(Some(child));
        let (mut activity, mut noticed) = (Activity::default(), tokio::time::Instant::now());
        while let Some(child) = &mut starting.0
            && matches!(child.try_wait(), Ok(None))
            && activity.idle_time(child.id()) < START
        {
            if self.answers().await {
                return Ok(starting.0.take().expect("it was there a moment ago"));
            }
            if noticed.elapsed() >= START_NOTICE {
                tracing::warn!(log = %self.log().display(), "containerd is still starting");
                noticed = tokio::time::Instant::now();
            }
            tokio::time::sleep(START_STEP).await;
        }
        Err(SupervisorError::Silent { address: self.address(), log: self.log() })
    }

    async fn keep(self, mut child: Option<Child>, stop: CancellationToken) {
        loop {
            tokio::select! {
                () = self.death(&mut child) => tracing::warn!("containerd has died; starting it again"),
                () = stop.cancelled() => return self.end(child).await,
            }
            tokio::time::sleep(PAUSE).await;
            let Some(spawned) = stop.run_until_cancelled(self.spawn()).await else { return };
            child = match spawned {
                Ok(child) => Some(child),
                Err(error) => {
                    tracing::error!(%error, "containerd cannot be started");
                    None
                }
            };
        }
    }

    /// Waits until it is dead.
    async fn death(&self, child: &mut Option<Child>) {
        if let Some(child) = child {
            if let Err(error) = child.wait().await {
                tracing::warn!(%error, "cannot wait for containerd");
            }
            return;
        }
        while self.answers().await {
            tokio::time::sleep(LOOK).await;
        }
    }

    async fn end(&self, child: Option<Child>) {
        let own = child.as_ref().and_then(Child::id).and_then(|pid| i32::try_from(pid).ok());
        let Some(pid) = own.or_else(|| self.recorded_pid()).map(Pid::from_raw) else { return };
        if kill(pid, Signal::SIGTERM).is_err() {
            return;
        }
        if tokio::time::timeout(STOP, self.gone(child, pid)).await.is_err()
            && let Err(error) = kill(pid, Signal::SIGKILL)
        {
            tracing::warn!(%error, "containerd cannot be killed");
        }
    }

    async fn gone(&self, child: Option<Child>, pid: Pid) {
        if let Some(mut child) = child {
            if let Err(error) = child.wait().await {
                tracing::warn!(%error, "cannot wait for containerd");
            }
            return;
        }
        while kill(pid, None).is_ok() {
            tokio::time::sleep(START_STEP).await;
        }
    }

    /// The number of the process that an earlier agent started, if it still is that process.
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
    fn nobody_else_looks_at_the_images() {
        let directory = tempfile::tempdir().unwrap();
        let daemon = Daemon { directory: directory.path().join("containerd"), binary: PathBuf::new() };
        std::fs::create_dir_all(daemon.root()).unwrap();
        std::fs::set_permissions(daemon.root(), Permissions::from_mode(0o711)).unwrap();
        daemon.prepare().unwrap();
        assert_eq!(std::fs::metadata(daemon.root()).unwrap().permissions().mode() & 0o777, 0o700);
    }

    #[test]
    fn kubernetes_interface_is_off_in_every_version() {
        let text = Daemon { directory: PathBuf::from("/d"), binary: PathBuf::new() }.config_text();
        let disabled = text.lines().find(|line| line.starts_with("disabled_plugins")).unwrap();
        for plugin in ["grpc.v1.cri", "cri.v1.images", "cri.v1.runtime", "podsandbox.controller.v1.podsandbox"] {
            assert!(disabled.contains(&format!("\"io.containerd.{plugin}\"")), "{disabled}");
        }
    }
}
