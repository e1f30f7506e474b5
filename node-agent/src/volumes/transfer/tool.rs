//! Runs restic or rsync on one directory.
//!
//! The tool sees the directory as `data`, through a mount on which the kernel follows no symlink and opens no device.
//! So a pod that swaps a directory for a link while it is read leads nowhere. The tool's only connection is its file
//! descriptor 3, which leads to the master.

use std::io;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use nix::sys::signal::{Signal, killpg};
use nix::unistd::Pid;
use tokio::io::{AsyncRead, AsyncReadExt};
use tokio::process::{Child, Command};
use tokio::sync::oneshot;
use xebec_node_host::subprocess;

use super::Workspace;

/// The tool must not inherit the agent's protection from the OOM killer, nor its terminal.
const LAUNCHER: &str = r#"echo 1000 >/proc/self/oom_score_adj; exec setsid "$@" 3<&0 </dev/null"#;
const NOT_INSTALLED: i32 = 127;
const MAX_ERROR_BYTES: usize = 700;
const ST_NOSYMFOLLOW: u64 = 0x2000;

/// A tool's connection to the master, and its progress.
pub(crate) struct Tunnel {
    pub(crate) socket: UnixStream,
    pub(crate) percent: Arc<AtomicU32>,
}

pub(super) enum Access {
    None,
    Read(PathBuf),
    Write(PathBuf),
}

pub(super) struct Tool {
    name: &'static str,
    pub(super) command: Command,
    /// Exit codes other than 0 that are no failure.
    pub(super) tolerated: &'static [i32],
}

/// Kills a tool's children with it.
struct ProcessGroup(Pid);

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        killpg(self.0, Signal::SIGKILL).ok();
    }
}

pub(super) fn not_installed(name: &str) -> io::Error {
    io::Error::other(format!("{name} is not installed: install the package {name} on the node"))
}

impl Tool {
    /// The caller adds the program and its arguments.
    pub(super) fn new(name: &'static str) -> Tool {
        let mut command = subprocess::command("sh");
        command.args(["-c", LAUNCHER, name]);
        Tool { name, command, tolerated: &[] }
    }

    /// Returns whether the exit code was 0.
    pub(super) async fn run(mut self, workspace: &Workspace, access: Access, tunnel: Tunnel) -> io::Result<bool> {
        let mount_point = workspace.create("mount/data")?;
        self.command.current_dir(workspace.create("mount")?).env("TMPDIR", workspace.create("tmp")?);
        self.command.stdin(OwnedFd::from(tunnel.socket)).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = spawn(self.command, access, mount_point).await?;
        let group = child.id().map(|id| ProcessGroup(Pid::from_raw(id.cast_signed())));
        let mut errors = Vec::new();
        let output = read(child.stdout.take(), |chunk| {
            if let Some(percent) = percent(&String::from_utf8_lossy(chunk)) {
                tunnel.percent.store(percent, Ordering::Relaxed);
            }
        });
        let stderr =
            read(child.stderr.take(), |chunk| errors.extend(chunk.iter().take(MAX_ERROR_BYTES - errors.len())));
        let exited = async {
            let _group = group;
            child.wait().await
        };
        let status = tokio::join!(exited, output, stderr).0?;
        match status.code() {
            Some(code) if code == 0 || self.tolerated.contains(&code) => Ok(code == 0),
            Some(NOT_INSTALLED) => Err(not_installed(self.name)),
            _ => {
                let errors = String::from_utf8_lossy(&errors).split_whitespace().collect::<Vec<_>>().join(" ");
                Err(io::Error::other(format!("{} failed ({status}): {errors}", self.name)))
            }
        }
    }
}

/// Uses a thread with its own mount namespace, so that the mount ends with the tool.
async fn spawn(mut command: Command, access: Access, mount_point: PathBuf) -> io::Result<Child> {
    let runtime = tokio::runtime::Handle::current();
    let (sender, spawned) = oneshot::channel();
    std::thread::Builder::new().spawn(move || {
        let _runtime = runtime.enter();
        let mounted = match &access {
            Access::None => Ok(()),
            Access::Read(directory) => confine(directory, &mount_point, MsFlags::MS_RDONLY),
            Access::Write(directory) => confine(directory, &mount_point, MsFlags::empty()),
        };
        sender.send(mounted.and_then(|()| command.kill_on_drop(true).spawn())).ok();
    })?;
    spawned.await.map_err(io::Error::other)?
}

fn confine(directory: &Path, mount_point: &Path, mode: MsFlags) -> io::Result<()> {
    let mount = |source: Option<&Path>, target: &Path, flags| mount(source, target, None::<&str>, flags, None::<&str>);
    unshare(CloneFlags::CLONE_NEWNS)?;
    mount(None, Path::new("/"), MsFlags::MS_REC | MsFlags::MS_SLAVE)?;
    mount(Some(directory), mount_point, MsFlags::MS_BIND)?;
    let limits = MsFlags::MS_NODEV | MsFlags::MS_NOEXEC | MsFlags::from_bits_retain(libc::MS_NOSYMFOLLOW);
    mount(None, mount_point, MsFlags::MS_REMOUNT | MsFlags::MS_BIND | limits | mode)?;
    // Older kernels ignore the flag.
    if rustix::fs::statvfs(mount_point)?.f_flag.bits() & ST_NOSYMFOLLOW == 0 {
        return Err(io::Error::other("copying volumes needs Linux 5.10 or later"));
    }
    Ok(())
}

async fn read(pipe: Option<impl AsyncRead + Unpin>, mut take: impl FnMut(&[u8])) {
    let Some(mut pipe) = pipe else { return };
    let mut buffer = vec![0; 8192];
    while let Ok(length @ 1..) = pipe.read(&mut buffer).await {
        take(&buffer[..length]);
    }
}

/// Finds the last percentage in a tool's output.
fn percent(output: &str) -> Option<u32> {
    let number = |word: &str| word.strip_suffix('%')?.split('.').next()?.parse().ok();
    output.split_whitespace().rev().find_map(number).filter(|percent| *percent <= 100)
}
