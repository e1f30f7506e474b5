//! The process that owns the standby copies of the agent's tables (see `xebec_node_plan::network::nft::standby`).
//!
//! Only the netlink socket that created an owned table can change it, so one `nft --interactive` process runs alongside
//! the agent and receives every script. When it exits, the kernel removes its tables. It outlives the agent for as long
//! as there is a lease (`standby_pipes.rs`).

use std::fs::File;
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::path::Path;
use std::time::Duration;

use nix::sys::memfd::{MFdFlags, memfd_create};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::unix::pipe::{Receiver, Sender};
use tokio::process::{Child, Command};
use xebec_node_plan::network::nft::standby::StandbySlot;

use super::ruleset::{MAX_ERROR_LEN, NFT_TIMEOUT, while_active};
use super::standby_pipes::{CommandPipe, directory};
use crate::NetworkError;

/// nft prints nothing when a command succeeds. So each command is followed by this one, and is complete when a line
/// contains `SENTINEL_OUTPUT`.
const SENTINEL_COMMAND: &str = "describe meta length";
const SENTINEL_OUTPUT: &str = "datatype integer";
/// Without these settings glibc retains the memory of the largest script: 50 MB for 20,000 endpoints.
const TUNABLES: &str = "glibc.malloc.mxfast=0:glibc.malloc.tcache_count=0:glibc.malloc.trim_threshold=131072";
/// Scripts up to this size are sent as one line; longer ones, and those with blocks, as a file.
const MAX_LINE_LEN: usize = 1000;
/// nft 1.0.6 leaks about this many bytes per line and per file. The process is replaced when the total reaches
/// `MAX_LEAKED`.
const LEAK_PER_LINE: usize = 3 << 10;
const LEAK_PER_FILE: usize = 16 << 10;
const MAX_LEAKED: usize = 8 << 20;
/// Interval between checks whether a previous agent's process has exited.
const EXIT_POLL: Duration = Duration::from_millis(5);

/// A running `nft --interactive` process that owns the standby tables.
pub(crate) struct Standby {
    process: Child,
    slot: StandbySlot,
    input: Sender,
    /// Its stdout and stderr, in the order in which they were written.
    output: BufReader<Receiver>,
    leaked: usize,
}

impl Standby {
    /// Starts the process, replacing any that has this slot.
    pub(crate) async fn start(data_dir: &Path, slot: StandbySlot) -> Result<Standby, NetworkError> {
        stop_standby_in_slot(data_dir, slot).await?;
        Standby::spawn(data_dir, slot).map_err(failure)
    }

    fn spawn(data_dir: &Path, slot: StandbySlot) -> io::Result<Standby> {
        let (commands, input) = CommandPipe::new(data_dir, slot).open()?;
        let input = Sender::from_file(input)?;
        let (reader, writer) = io::pipe()?;
        let output = BufReader::new(Receiver::from_owned_fd(reader.into())?);
        let process = Command::new("sh")
            // Writing to an agent that has just been killed must not terminate it.
            .args(["-c", r#"trap '' PIPE; exec nft "$@""#, "sh"])
            // `xebec uninstall` recognizes the process by this path.
            .arg("--includepath")
            .arg(directory(data_dir))
            .arg("--interactive")
            // Otherwise it would save its command history in the home directory.
            .env("HOME", "/dev/null")
            .env("GLIBC_TUNABLES", TUNABLES)
            .env_remove("XEBEC_TOKEN")
            .stdin(commands)
            .stdout(writer.try_clone()?)
            .stderr(writer)
            // Ctrl-C in the agent's terminal must not reach it.
            .process_group(0)
            .spawn()?;
        Ok(Standby { process, slot, input, output, leaked: 0 })
    }

    pub(crate) fn slot(&self) -> StandbySlot {
        self.slot
    }

    pub(crate) fn has_exited(&mut self) -> bool {
        !matches!(self.process.try_wait(), Ok(None))
    }

    /// Whether the process has exited, or has leaked too much memory.
    pub(crate) fn needs_replacement(&mut self) -> bool {
        self.leaked >= MAX_LEAKED || self.has_exited()
    }

    /// Kills the process, and waits until the kernel has removed its tables.
    pub(crate) async fn stop(mut self) {
        if !matches!(tokio::time::timeout(NFT_TIMEOUT, self.process.kill()).await, Ok(Ok(()))) {
            tracing::debug!("the owner of the standby tables has not exited yet");
        }
    }

    /// Applies `script`, which is written for the primary tables, to the copies in one transaction.
    pub(crate) async fn load(&mut self, script: &str) -> Result<(), NetworkError> {
        let message =
            while_active(self.process.id(), NFT_TIMEOUT, self.run(&self.slot.copy(script))).await?.map_err(failure)?;
        if message.is_empty() { Ok(()) } else { Err(NetworkError::Nft { message }) }
    }

    async fn run(&mut self, script: &str) -> io::Result<String> {
        if script.len() <= MAX_LINE_LEN && !script.contains('\t') {
            self.leaked += LEAK_PER_LINE;
            return self.command(&script.trim_end().replace('\n', "; ")).await;
        }
        self.leaked += LEAK_PER_FILE;
        let mut file = File::from(memfd_create("xebec-standby", MFdFlags::MFD_CLOEXEC)?);
        file.write_all(script.as_bytes())?;
        self.command(&format!("include \"/proc/{}/fd/{}\"", std::process::id(), file.as_raw_fd())).await
    }

    /// Runs a command and returns nft's errors.
    async fn command(&mut self, command: &str) -> io::Result<String> {
        self.input.write_all(format!("{command}\n{SENTINEL_COMMAND}\n").as_bytes()).await?;
        let mut errors = String::new();
        loop {
            let mut line = String::new();
            if self.output.read_line(&mut line).await? == 0 {
                return Err(io::Error::other(format!("the process exited {errors}")));
            }
            if line.contains("Error:") {
                errors.extend(line.chars().take(MAX_ERROR_LEN.saturating_sub(errors.len())));
            } else if line.contains(SENTINEL_OUTPUT) {
                return Ok(errors);
            }
        }
    }
}

/// Stops the process that has this slot, whichever agent started it.
pub(crate) async fn stop_standby_in_slot(data_dir: &Path, slot: StandbySlot) -> Result<(), NetworkError> {
    let pipe = CommandPipe::new(data_dir, slot);
    pipe.send_quit();
    let exit = async {
        while pipe.has_owner() {
            tokio::time::sleep(EXIT_POLL).await;
        }
    };
    tokio::time::timeout(NFT_TIMEOUT, exit).await.map_err(|_| NetworkError::NftTimeout)
}

fn failure(source: io::Error) -> NetworkError {
    NetworkError::Io { operation: "run", path: "nft --interactive".into(), source }
}
