//! The standby process: sleeps while its agent runs, then answers queries until another process takes over.

use std::fs;
use std::io::{self, BufRead, BufReader, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::{UnixListener, UnixStream};
use std::os::unix::process::parent_id;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use tokio::io::AsyncReadExt;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use xebec_node_host::files;
use xebec_proto::task;
use xebec_proto::ticks::every;

use super::side_task::{SideTask, SideTaskRunner};
use super::sockets::{self, Sockets};
use super::{HEARTBEAT_INTERVAL, READY, SERVING, Settings, socket_path};
use crate::cni;
use crate::dns::NameServer;
use crate::{KnownNames, LocalAddresses, StandbyLease};

/// How often the standby checks whether it is still needed.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// How long an agent may be silent. Queries wait in the kernel meanwhile, and resolvers retry after five seconds.
const FROZEN_AFTER: Duration = HEARTBEAT_INTERVAL.saturating_mul(3);
/// The side task waits this much longer, because it overlaps briefly with an agent that resumes.
const SIDE_TASK_DELAY: Duration = Duration::from_secs(3);

/// Entry point of the standby process. Its standard input is a Unix socket to the agent that started it.
pub fn run_standby() -> io::Result<()> {
    run_standby_with(|_, _| Box::pin(async {}))
}

/// Like [`run_standby`], and runs `task` whenever no agent is working.
pub fn run_standby_with(task: SideTask) -> io::Result<()> {
    // Started as /proc/self/exe, it would be listed as `exe`.
    rustix::thread::set_name(c"xebec-dns")?;
    let (control, agent) = (UnixStream::from(io::stdin().as_fd().try_clone_to_owned()?), parent_id());
    stand_by(&control, task, || parent_id() != agent)
}

pub(super) fn stand_by(
    mut control: &UnixStream,
    task: SideTask,
    agent_has_exited: impl Fn() -> bool,
) -> io::Result<()> {
    let sockets = sockets::receive(control)?;
    let (mut reader, mut line) = (BufReader::new(control), String::new());
    reader.read_line(&mut line)?;
    let settings: Settings = serde_json::from_str(&line)?;
    // Take the lease before claiming the path, which makes the previous standby exit and drop its lease.
    let _lease = StandbyLease::take(&settings.data_dir)
        .inspect_err(|error| tracing::warn!(%error, "failed to take the standby lease; the standby nftables tables will be removed when the agent exits"));
    let (listener, claim) = PathClaim::bind(&socket_path(&settings.data_dir))?;
    // From here on, an unreachable agent is not an error: it is the case that this process exists for.
    control.write_all(&[READY]).ok();
    let mut side_task = SideTaskRunner::new(task, &settings.data_dir);
    control.set_read_timeout(Some(FROZEN_AFTER))?;
    while io::copy(&mut reader, &mut io::sink()).is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock) {
        if claim.is_held() {
            runtime()?.block_on(cover_frozen_agent(control, &sockets, &settings, &mut side_task))?;
        }
    }
    if !claim.is_held() {
        return Ok(());
    }
    let server = load(&settings)?;
    runtime()?.block_on(async {
        let stop = CancellationToken::new();
        sockets.iter().for_each(|socket| socket.serve(&server, &stop));
        control.write_all(&[SERVING]).ok();
        tracing::info!("the agent is down; answering DNS queries from the saved records");
        let handover =
            SocketHandover { listener: tokio::net::UnixListener::from_std(listener)?, claim, sockets, settings };
        handover.until_replaced(&mut side_task, agent_has_exited).await;
        side_task.stop().await;
        stop.cancel();
        server.drain().await;
        Ok(())
    })
}

fn runtime() -> io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()
}

/// Serves until the agent sends a heartbeat again, or exits.
async fn cover_frozen_agent(
    control: &UnixStream,
    sockets: &[Sockets],
    settings: &Settings,
    side_task: &mut SideTaskRunner,
) -> io::Result<()> {
    tracing::info!("the agent is not responding; answering DNS queries from the saved records");
    let server = load(settings)?;
    let stop = CancellationToken::new();
    for socket in sockets {
        socket.serve(&server, &stop);
    }
    let control = control.try_clone()?;
    let wait = move || poll(&mut [PollFd::new(control.as_fd(), PollFlags::POLLIN)], PollTimeout::NONE);
    let mut heartbeat = task::spawn_blocking(wait);
    if tokio::time::timeout(SIDE_TASK_DELAY, &mut heartbeat).await.is_err() {
        side_task.start();
        heartbeat.await.ok();
        side_task.stop().await;
    }
    stop.cancel();
    server.drain().await;
    Ok(())
}

fn load(settings: &Settings) -> io::Result<std::sync::Arc<NameServer>> {
    let names = KnownNames::load(&settings.data_dir).map_err(io::Error::other)?;
    let server = NameServer::build(settings.zone(), LocalAddresses::default(), names, settings.resolvers());
    Ok(server.with_other_clients(cni::saved_pod_addresses(&settings.data_dir)))
}

/// A socket file that belongs to this process until another replaces or removes it.
struct PathClaim {
    path: PathBuf,
    inode: u64,
}

impl PathClaim {
    /// Replaces the file atomically, so that an agent always finds a standby there.
    fn bind(path: &Path) -> io::Result<(UnixListener, PathClaim)> {
        let new = path.with_extension("new");
        files::remove(&new)?;
        let listener = UnixListener::bind(&new)?;
        listener.set_nonblocking(true)?;
        let inode = fs::metadata(&new)?.ino();
        fs::rename(&new, path)?;
        Ok((listener, PathClaim { path: path.to_owned(), inode }))
    }

    fn is_held(&self) -> bool {
        fs::metadata(&self.path).is_ok_and(|file| file.ino() == self.inode)
    }
}

/// Passes the sockets to each agent that starts.
struct SocketHandover {
    listener: tokio::net::UnixListener,
    claim: PathClaim,
    sockets: Vec<Sockets>,
    settings: Settings,
}

impl SocketHandover {
    async fn until_replaced(self, side_task: &mut SideTaskRunner, agent_has_exited: impl Fn() -> bool) {
        let (mut agents, mut ticks, mut observations) = (JoinSet::new(), every(CHECK_INTERVAL), 0);
        // A single observation may be of an agent that is just exiting.
        while self.claim.is_held() && observations < 3 {
            tokio::select! {
                Ok((agent, _)) = self.listener.accept() => {
                    side_task.stop().await;
                    self.hand_over(agent, &mut agents);
                }
                Some(_) = agents.join_next() => {}
                _ = ticks.tick() => {
                    let is_alone = agents.is_empty() && agent_has_exited();
                    let is_unknown_agent = is_alone && self.is_agent_running().await;
                    if is_alone && !is_unknown_agent && self.claim.is_held() {
                        side_task.start();
                    }
                    observations = if is_unknown_agent { observations + 1 } else { 0 };
                }
            }
        }
    }

    /// The agent keeps the connection open until it has a standby of its own.
    fn hand_over(&self, mut agent: tokio::net::UnixStream, agents: &mut JoinSet<()>) {
        if let Err(error) = sockets::send(&agent, &self.sockets) {
            tracing::warn!(%error, "failed to pass the DNS sockets to an agent");
        }
        agents.spawn(async move { drop(agent.read_u8().await) });
    }

    /// Whether an agent is running. One that has not requested the sockets is an older version, or has another data
    /// directory. It can bind the port only after this process has exited.
    async fn is_agent_running(&self) -> bool {
        let connect = tokio::net::TcpStream::connect(self.settings.agent_port);
        matches!(tokio::time::timeout(CHECK_INTERVAL, connect).await, Ok(Ok(_)))
    }
}
