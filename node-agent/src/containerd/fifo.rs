//! Named pipes between a container's shim and the agent.
//!
//! The agent opens them read-write, so that the shim never gets a broken pipe while the agent is down, and a restarted
//! agent can reopen them. As a result, the agent never sees EOF: it learns from the runtime that the process has
//! exited, and then drains the pipe.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::sys::stat::Mode;
use tokio::net::unix::pipe;

use super::runtime::RuntimeError;

/// Maximum bytes per read.
const CHUNK_SIZE: usize = 16 * 1024;
/// The default of `fs.pipe-max-size`.
const LARGE_PIPE_BYTES: i32 = 1 << 20;
/// The shim may still be copying output after the process has exited. Draining ends after this long without data.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(20);

/// The reading end of a named pipe.
#[derive(Debug)]
pub struct Fifo {
    receiver: pipe::Receiver,
    buffer: Vec<u8>,
}

/// Creates a named pipe that only root can open, unless it exists.
pub fn make_fifo(path: &Path) -> Result<(), RuntimeError> {
    match nix::unistd::mkfifo(path, Mode::from_bits_truncate(0o600)) {
        Ok(()) | Err(nix::errno::Errno::EEXIST) => Ok(()),
        Err(error) => Err(failed("create FIFO", path, error.into())),
    }
}

impl Fifo {
    /// Opens a pipe for reading.
    pub fn open(path: &Path) -> Result<Fifo, RuntimeError> {
        let receiver = pipe::OpenOptions::new().read_write(true).open_receiver(path);
        let receiver = receiver.map_err(|source| failed("open FIFO", path, source))?;
        Ok(Fifo { receiver, buffer: Vec::new() })
    }

    /// Makes room for the output of a busy container while its reader is being replaced. Only queued data uses memory.
    pub(crate) fn enlarge(&self) {
        if let Err(error) = nix::fcntl::fcntl(&self.receiver, nix::fcntl::FcntlArg::F_SETPIPE_SZ(LARGE_PIPE_BYTES)) {
            tracing::debug!(%error, "failed to enlarge a pipe");
        }
    }

    /// Waits for data. No buffer is held while waiting, because a node has hundreds of pipes and most are idle.
    pub async fn read(&mut self) -> io::Result<&[u8]> {
        self.buffer = Vec::new();
        loop {
            self.readable().await?;
            if let Some(bytes) = self.try_read()? {
                self.buffer = bytes;
                return Ok(&self.buffer);
            }
        }
    }

    /// Waits until the pipe may be readable.
    pub(crate) async fn readable(&self) -> io::Result<()> {
        // Waiting for readiness does not count against a task's budget, so the reader of a pipe that is never empty would never yield.
        tokio::task::coop::consume_budget().await;
        self.receiver.readable().await
    }

    /// Returns `None` if no data is available.
    pub(crate) fn try_read(&self) -> io::Result<Option<Vec<u8>>> {
        let mut bytes = Vec::with_capacity(CHUNK_SIZE);
        match self.receiver.try_read_buf(&mut bytes) {
            Ok(_) => Ok(Some(bytes)),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// After the process has exited, waits until the pipe may be readable. Returns false on timeout.
    pub(crate) async fn has_remaining(&self) -> io::Result<bool> {
        Ok(tokio::time::timeout(DRAIN_TIMEOUT, self.readable()).await.ok().transpose()?.is_some())
    }

    /// Reads remaining output after the process has exited. Returns `None` when no more arrives.
    pub async fn read_remaining(&mut self) -> io::Result<Option<&[u8]>> {
        tokio::time::timeout(DRAIN_TIMEOUT, self.read()).await.ok().transpose()
    }
}

/// Opens a pipe for writing.
pub fn open_sender(path: &Path) -> Result<pipe::Sender, RuntimeError> {
    let sender = pipe::OpenOptions::new().read_write(true).open_sender(path);
    sender.map_err(|source| failed("open FIFO", path, source))
}

fn failed(operation: &'static str, path: &Path, source: io::Error) -> RuntimeError {
    RuntimeError::Io { operation, path: PathBuf::from(path), source }
}
