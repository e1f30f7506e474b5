//! The process that owns the standby copies of the agent's tables (see `xebec_node_plan::nft::standby`).
//!
//! Only the netlink socket that made an owned table can change it, so one `nft --interactive` runs beside the agent and gets every script.
//! It ends with the agent, and the kernel then removes its tables.

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::process::Stdio;

use nix::sys::memfd::{MFdFlags, memfd_create};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::unix::pipe::Receiver;
use tokio::process::{Child, ChildStdin, Command};
use xebec_node_plan::nft::standby::to_standby;

use super::NetworkError;
use super::ruleset::{DEADLINE, MESSAGE};

/// nft prints nothing when a command succeeds. So each is followed by this one, and is complete when a line has `ANSWER` in it.
const QUESTION: &str = "describe meta length";
const ANSWER: &str = "datatype integer";
/// Without these settings glibc keeps the memory of the largest script: 50 MB for 20,000 endpoints.
const TUNABLES: &str = "glibc.malloc.mxfast=0:glibc.malloc.tcache_count=0:glibc.malloc.trim_threshold=131072";
/// Scripts up to this size are sent as one line; longer ones, and those with blocks, as a file.
const LONGEST_LINE: usize = 1000;
/// nft 1.0.6 never frees about this many bytes of each line and of each file. The process is replaced when they reach `MOST_LEAKED`.
const LEAK_OF_LINE: usize = 3 << 10;
const LEAK_OF_FILE: usize = 16 << 10;
const MOST_LEAKED: usize = 8 << 20;

/// See the module's documentation.
pub(super) struct Standby {
    process: Child,
    input: ChildStdin,
    /// Its output and its errors, in the order in which they were written.
    output: BufReader<Receiver>,
    leaked: usize,
}

impl Standby {
    pub(super) fn start() -> Result<Standby, NetworkError> {
        Standby::spawn().map_err(failure)
    }

    fn spawn() -> io::Result<Standby> {
        let (reader, writer) = io::pipe()?;
        let mut process = Command::new("nft")
            .arg("--interactive")
            // It would keep a history of its commands in the home directory.
            .env("HOME", "/dev/null")
            .env("GLIBC_TUNABLES", TUNABLES)
            .stdin(Stdio::piped())
            .stdout(writer.try_clone()?)
            .stderr(writer)
            .kill_on_drop(true)
            .spawn()?;
        let input = process.stdin.take().expect("stdin is piped");
        Ok(Standby { process, input, output: BufReader::new(Receiver::from_owned_fd(reader.into())?), leaked: 0 })
    }

    pub(super) fn has_ended(&mut self) -> bool {
        !matches!(self.process.try_wait(), Ok(None))
    }

    /// Whether the process has ended, or has grown too large.
    pub(super) fn is_spent(&mut self) -> bool {
        self.leaked >= MOST_LEAKED || self.has_ended()
    }

    /// Ends the process, and waits until the kernel has removed its tables.
    pub(super) async fn stop(mut self) {
        if !matches!(tokio::time::timeout(DEADLINE, self.process.kill()).await, Ok(Ok(()))) {
            tracing::debug!("the owner of the standby tables has not ended yet");
        }
    }

    /// Does to the copies what `script` does to the ordinary tables, in one transaction.
    pub(super) async fn load(&mut self, script: &str) -> Result<(), NetworkError> {
        let output = tokio::time::timeout(DEADLINE, self.run(&to_standby(script))).await;
        let message = output.map_err(|_| NetworkError::NftTimeout)?.map_err(failure)?;
        if message.is_empty() { Ok(()) } else { Err(NetworkError::Nft { message }) }
    }

    async fn run(&mut self, script: &str) -> io::Result<String> {
        if script.len() <= LONGEST_LINE && !script.contains('\t') {
            self.leaked += LEAK_OF_LINE;
            return self.command(&script.trim_end().replace('\n', "; ")).await;
        }
        self.leaked += LEAK_OF_FILE;
        let mut file = File::from(memfd_create("xebec-standby", MFdFlags::MFD_CLOEXEC)?);
        file.write_all(script.as_bytes())?;
        self.command(&format!("include \"/proc/{}/fd/{}\"", std::process::id(), file.as_raw_fd())).await
    }

    /// Returns nft's errors.
    async fn command(&mut self, command: &str) -> io::Result<String> {
        self.input.write_all(format!("{command}\n{QUESTION}\n").as_bytes()).await?;
        let mut errors = String::new();
        loop {
            let mut line = String::new();
            if self.output.read_line(&mut line).await? == 0 {
                return Err(io::Error::other(format!("it has ended {errors}")));
            }
            if line.contains("Error:") {
                errors.extend(line.chars().take(MESSAGE.saturating_sub(errors.len())));
            } else if line.contains(ANSWER) {
                return Ok(errors);
            }
        }
    }
}

fn failure(source: io::Error) -> NetworkError {
    NetworkError::Io { operation: "run", path: "nft --interactive".into(), source }
}
