//! Named pipes between a container's shim and the agent.
//!
//! The agent opens them for reading and writing: then the shim's end never sees a broken pipe while the agent is away, and
//! another agent process can open them again. For the same reason the agent never sees their end; it learns of a process's
//! end from the runtime, and then reads what is left.

use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use nix::sys::stat::Mode;
use tokio::net::unix::pipe;

use super::runtime::RuntimeError;

/// Bytes read at once.
const CHUNK: usize = 16 * 1024;
/// The shim may still be copying when the process has ended; it is given this long after the last byte.
const STRAGGLERS: Duration = Duration::from_millis(20);

/// The reading end of a named pipe.
#[derive(Debug)]
pub struct Fifo {
    receiver: pipe::Receiver,
    buffer: Vec<u8>,
}

/// Makes a named pipe that only root may open; one that exists is kept.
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

    /// Waits for bytes. While it waits it holds no buffer: a node has hundreds of pipes, and most are silent.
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

    /// Waits until there may be bytes.
    pub(crate) async fn readable(&self) -> io::Result<()> {
        // Waiting for readiness does not count against a task's budget, so the reader of a pipe that is never empty would never yield.
        tokio::task::coop::consume_budget().await;
        self.receiver.readable().await
    }

    /// `None` if there were no bytes after all.
    pub(crate) fn try_read(&self) -> io::Result<Option<Vec<u8>>> {
        let mut bytes = Vec::with_capacity(CHUNK);
        match self.receiver.try_read_buf(&mut bytes) {
            Ok(_) => Ok(Some(bytes)),
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Once the process has ended: waits until there may be more bytes, or returns false if none come.
    pub(crate) async fn has_rest(&self) -> io::Result<bool> {
        Ok(tokio::time::timeout(STRAGGLERS, self.readable()).await.ok().transpose()?.is_some())
    }

    /// What is left once the process has ended; `None` when no more comes.
    pub async fn rest(&mut self) -> io::Result<Option<&[u8]>> {
        tokio::time::timeout(STRAGGLERS, self.read()).await.ok().transpose()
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
