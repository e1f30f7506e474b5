//! The agent's side of the handover: inherits or binds the sockets, answers queries, keeps a standby running, and hands
//! over to it on shutdown.

use std::fs::{DirBuilder, File};
use std::io;
use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::process::{Child, Command};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use xebec_node_host::files;
use xebec_node_plan::network::addresses::NodeV6;
use xebec_node_plan::network::dns::{LISTEN, LISTEN_V6};

use super::sockets::{self, Sockets};
use super::{HEARTBEAT_INTERVAL, STANDBY_COMMAND, Settings, directory, socket_path};
use crate::KnownNames;
use crate::dns::NameServer;

/// Timeout for each response from a standby, which may first have to start or to load the records.
const STANDBY_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The sockets received from the previous agent's standby. That standby keeps answering until this agent has started
/// its own.
#[derive(Default)]
pub struct InheritedSockets {
    pub(super) sockets: Vec<Sockets>,
    /// While it is open, the previous standby knows that the running agent has its sockets.
    connection: Option<std::os::unix::net::UnixStream>,
}

impl InheritedSockets {
    /// Takes over the sockets. The result is empty if no standby is running, as after a reboot.
    pub async fn take(data_dir: &Path) -> InheritedSockets {
        let Ok(connection) = UnixStream::connect(socket_path(data_dir)).await else {
            return InheritedSockets::default();
        };
        let standby = connection.peer_cred().ok().and_then(|peer| peer.pid()).filter(|pid| *pid > 0);
        Self::receive(connection).await.unwrap_or_else(|error| {
            tracing::warn!(%error, standby, "failed to receive sockets from the DNS standby");
            // A hung standby would hold the port forever.
            if let Some(pid) = standby.filter(|_| error.kind() == io::ErrorKind::TimedOut) {
                kill(Pid::from_raw(pid), Signal::SIGKILL).ok();
            }
            InheritedSockets::default()
        })
    }

    async fn receive(connection: UnixStream) -> io::Result<InheritedSockets> {
        let received = connection.async_io(tokio::io::Interest::READABLE, || sockets::receive(&connection));
        let sockets = timeout(STANDBY_TIMEOUT, received).await??;
        Ok(InheritedSockets { sockets, connection: Some(connection.into_std()?) })
    }
}

/// Runs the DNS server in the agent.
pub struct Owner {
    pub server: Arc<NameServer>,
    pub names: KnownNames,
    pub settings: Settings,
    /// The agent's own binary.
    pub binary: PathBuf,
    /// The sockets inherited from another process.
    pub inherited: InheritedSockets,
}

impl Owner {
    /// Serves until `stop`, and returns once the standby has taken over. IPv6 may be enabled on the node at any time.
    pub async fn run(mut self, mut v6: watch::Receiver<Option<NodeV6>>, stop: CancellationToken) {
        let (serving, mut standby) = (CancellationToken::new(), None);
        self.names.keep_fresh_for_standby();
        let mut bound = std::mem::take(&mut self.inherited.sockets);
        bound.iter().for_each(|sockets| sockets.serve(&self.server, &serving));
        while !stop.is_cancelled() {
            let wanted = [LISTEN].into_iter().chain(v6.borrow_and_update().map(|_| LISTEN_V6));
            let wanted: Vec<SocketAddr> =
                wanted.map(|endpoint| SocketAddr::new(endpoint.address, endpoint.port)).collect();
            let before = bound.len();
            let is_bound = self.bind_missing(&wanted, &mut bound, &serving).await;
            if !bound.is_empty() && (standby.is_none() || bound.len() > before) {
                standby = self.replace_standby(&bound).await;
            }
            let is_complete = is_bound && standby.is_some();
            tokio::select! {
                () = stop.cancelled() => {}
                Ok(()) = v6.changed() => {}
                () = sleep(RETRY_INTERVAL), if !is_complete => {}
                () = wait_for_exit(&mut standby) => sleep(RETRY_INTERVAL).await,
            }
        }
        self.names.save_now().await;
        if let Some(standby) = standby
            && let Err(error) = standby.wake().await
        {
            tracing::warn!(%error, "the DNS standby did not confirm that it is serving");
        }
        serving.cancel();
        self.server.drain().await;
    }

    /// Returns whether all `wanted` addresses are bound.
    async fn bind_missing(&self, wanted: &[SocketAddr], bound: &mut Vec<Sockets>, serving: &CancellationToken) -> bool {
        let mut is_bound = true;
        for &listen in wanted {
            if bound.iter().any(|sockets| sockets.address == listen) {
                continue;
            }
            match Sockets::bind(listen).await {
                Ok(sockets) => {
                    sockets.serve(&self.server, serving);
                    bound.push(sockets);
                }
                Err(error) => {
                    tracing::warn!(%listen, %error, "failed to bind DNS sockets; pods on this node cannot resolve names; retrying");
                    is_bound = false;
                }
            }
        }
        is_bound
    }

    async fn replace_standby(&mut self, bound: &[Sockets]) -> Option<Standby> {
        let started = Standby::start(&self.binary, &self.settings, bound).await;
        if let Err(error) = &started {
            tracing::warn!(%error, "failed to start the DNS standby; pods cannot resolve names while the agent is down");
            // Makes the previous standby exit, because its records are becoming stale.
            files::remove(&socket_path(&self.settings.data_dir)).ok();
        }
        self.inherited.connection = None;
        started.ok()
    }
}

/// Sends heartbeats until the standby exits. Never returns if there is none.
async fn wait_for_exit(standby: &mut Option<Standby>) {
    let Some(running) = standby else { return std::future::pending().await };
    let status = loop {
        running.control.try_write(&[0]).ok();
        if let Ok(status) = timeout(HEARTBEAT_INTERVAL, running.process.wait()).await {
            break status;
        }
    };
    tracing::warn!(?status, "the DNS standby exited; restarting it");
    *standby = None;
}

/// A sleeping standby. It wakes when this is dropped.
struct Standby {
    process: Child,
    control: UnixStream,
}

impl Standby {
    async fn start(binary: &Path, settings: &Settings, sockets: &[Sockets]) -> io::Result<Standby> {
        let directory = directory(&settings.data_dir);
        DirBuilder::new().recursive(true).mode(0o700).create(&directory)?;
        let (control, standby_end) = std::os::unix::net::UnixStream::pair()?;
        control.set_nonblocking(true)?;
        let mut control = UnixStream::from_std(control)?;
        let mut process = Command::new(binary)
            .arg0("xebec")
            // `xebec uninstall` recognizes the process by this path.
            .args([STANDBY_COMMAND, "--socket"])
            .arg(socket_path(&settings.data_dir))
            .stdin(OwnedFd::from(standby_end))
            .stdout(Stdio::null())
            // Do not inherit the agent's stderr: if it is a pipe, its reader would wait for the standby to exit.
            .stderr(File::create(directory.join("log"))?)
            .env_remove("NOTIFY_SOCKET")
            .env_remove("XEBEC_TOKEN")
            // Ctrl-C in the agent's terminal must not reach the standby.
            .process_group(0)
            .spawn()?;
        if let Err(error) = configure(&mut control, settings, sockets).await {
            process.start_kill().ok();
            return Err(error);
        }
        Ok(Standby { process, control })
    }

    /// Wakes the standby and waits until it answers queries.
    async fn wake(mut self) -> io::Result<()> {
        self.control.shutdown().await?;
        timeout(STANDBY_TIMEOUT, self.control.read_u8()).await?.map(drop)
    }
}

/// Sends the sockets and settings, and waits until the standby is ready.
pub(super) async fn configure(control: &mut UnixStream, settings: &Settings, sockets: &[Sockets]) -> io::Result<()> {
    sockets::send(&*control, sockets)?;
    let line = serde_json::to_string(settings)? + "\n";
    control.write_all(line.as_bytes()).await?;
    timeout(STANDBY_TIMEOUT, control.read_u8()).await?.map(drop)
}
