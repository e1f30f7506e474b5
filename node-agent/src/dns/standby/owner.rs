//! The agent's side: takes the sockets over or binds them, answers queries, keeps a standby running, and hands over to it at the end.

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
use xebec_node_plan::addresses::NodeV6;
use xebec_node_plan::dns::{LISTEN, LISTEN_V6};

use super::sockets::{self, Sockets};
use super::{STANDBY_COMMAND, Settings, directory, socket_path};
use crate::dns::NameServer;
use crate::files;
use crate::network::KnownNames;

/// For each answer of a standby, which may first have to start, or to load the records.
const STANDBY_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// What the previous agent's standby has passed on. That standby goes on answering until this agent has started its own.
#[derive(Default)]
pub(crate) struct Inherited {
    pub(super) sockets: Vec<Sockets>,
    /// While it is open, the previous standby knows that the running agent has its sockets.
    connection: Option<std::os::unix::net::UnixStream>,
}

impl Inherited {
    /// Empty if no standby runs, as after a reboot.
    pub(crate) async fn take(data_dir: &Path) -> Inherited {
        let Ok(connection) = UnixStream::connect(socket_path(data_dir)).await else { return Inherited::default() };
        let standby = connection.peer_cred().ok().and_then(|peer| peer.pid()).filter(|pid| *pid > 0);
        Self::receive(connection).await.unwrap_or_else(|error| {
            tracing::warn!(%error, standby, "the DNS standby does not pass on its sockets");
            // One that hangs would hold the port for ever.
            if let Some(pid) = standby.filter(|_| error.kind() == io::ErrorKind::TimedOut) {
                kill(Pid::from_raw(pid), Signal::SIGKILL).ok();
            }
            Inherited::default()
        })
    }

    async fn receive(connection: UnixStream) -> io::Result<Inherited> {
        let received = connection.async_io(tokio::io::Interest::READABLE, || sockets::receive(&connection));
        let sockets = timeout(STANDBY_TIMEOUT, received).await??;
        Ok(Inherited { sockets, connection: Some(connection.into_std()?) })
    }
}

/// Runs the name server in the agent.
pub(crate) struct Owner {
    pub(crate) server: Arc<NameServer>,
    pub(crate) names: KnownNames,
    pub(crate) settings: Settings,
    /// The agent's own binary.
    pub(crate) program: PathBuf,
    pub(crate) inherited: Inherited,
}

impl Owner {
    /// Answers until `stop`, and returns once the standby has taken over. The node may get IPv6 at any time.
    pub(crate) async fn run(mut self, mut v6: watch::Receiver<Option<NodeV6>>, stop: CancellationToken) {
        let (serving, mut standby) = (CancellationToken::new(), None);
        self.names.keep_fresh_for_standby();
        let mut bound = std::mem::take(&mut self.inherited.sockets);
        bound.iter().for_each(|sockets| sockets.serve(&self.server, &serving));
        while !stop.is_cancelled() {
            let wanted = [LISTEN].into_iter().chain(v6.borrow_and_update().map(|_| LISTEN_V6));
            let wanted: Vec<SocketAddr> = wanted.map(|at| SocketAddr::new(at.address, at.port)).collect();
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
                () = exit_of(&mut standby) => sleep(RETRY_INTERVAL).await,
            }
        }
        self.names.save_now().await;
        if let Some(standby) = standby
            && let Err(error) = standby.wake().await
        {
            tracing::warn!(%error, "the DNS standby did not confirm that it answers");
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
                    tracing::warn!(%listen, %error, "pods of this node cannot resolve names; trying again");
                    is_bound = false;
                }
            }
        }
        is_bound
    }

    async fn replace_standby(&mut self, bound: &[Sockets]) -> Option<Standby> {
        let started = Standby::start(&self.program, &self.settings, bound).await;
        if let Err(error) = &started {
            tracing::warn!(%error, "cannot start the DNS standby; pods resolve no names while the agent is down");
            // Makes the previous standby exit: its records get older and older.
            files::remove(&socket_path(&self.settings.data_dir)).ok();
        }
        self.inherited.connection = None;
        started.ok()
    }
}

/// Never returns without a standby.
async fn exit_of(standby: &mut Option<Standby>) {
    let Some(running) = standby else { return std::future::pending().await };
    let status = running.process.wait().await;
    tracing::warn!(?status, "the DNS standby has exited; starting it again");
    *standby = None;
}

/// A sleeping standby. It wakes when this is dropped.
struct Standby {
    process: Child,
    control: UnixStream,
}

impl Standby {
    async fn start(program: &Path, settings: &Settings, sockets: &[Sockets]) -> io::Result<Standby> {
        let directory = directory(&settings.data_dir);
        DirBuilder::new().recursive(true).mode(0o700).create(&directory)?;
        let (control, theirs) = std::os::unix::net::UnixStream::pair()?;
        control.set_nonblocking(true)?;
        let mut control = UnixStream::from_std(control)?;
        let mut process = Command::new(program)
            .arg0("xebec")
            // By this path `xebec uninstall` recognizes the process.
            .args([STANDBY_COMMAND, "--socket"])
            .arg(socket_path(&settings.data_dir))
            .stdin(OwnedFd::from(theirs))
            .stdout(Stdio::null())
            // Not the agent's: the reader of a pipe would wait for the standby to exit.
            .stderr(File::create(directory.join("log"))?)
            .env_remove("NOTIFY_SOCKET")
            .env_remove("XEBEC_TOKEN")
            // Ctrl-C in the agent's terminal is not meant for it.
            .process_group(0)
            .spawn()?;
        if let Err(error) = configure(&mut control, settings, sockets).await {
            process.start_kill().ok();
            return Err(error);
        }
        Ok(Standby { process, control })
    }

    /// Returns when it answers queries.
    async fn wake(mut self) -> io::Result<()> {
        self.control.shutdown().await?;
        timeout(STANDBY_TIMEOUT, self.control.read_u8()).await?.map(drop)
    }
}

/// Returns when the standby is ready.
pub(super) async fn configure(control: &mut UnixStream, settings: &Settings, sockets: &[Sockets]) -> io::Result<()> {
    sockets::send(&*control, sockets)?;
    let line = serde_json::to_string(settings)? + "\n";
    control.write_all(line.as_bytes()).await?;
    timeout(STANDBY_TIMEOUT, control.read_u8()).await?.map(drop)
}
