//! Loads nftables rules into the kernel.

use std::pin::pin;
use std::process::{Output, Stdio};
use std::time::Duration;

use async_trait::async_trait;
use tokio::io::AsyncWriteExt;
use tokio::process::Command;
use xebec_node_host::activity::Activity;
use xebec_node_plan::network::nft::Transaction;
use xebec_node_plan::network::table::TABLE;

use crate::NetworkError;

/// Ten thousand Services load in less than a second. An nft process that makes no progress for this long is hung.
pub(crate) const NFT_TIMEOUT: Duration = Duration::from_secs(30);
/// How many times the deadline is extended for an nft process that makes progress; an endless loop looks like progress
/// too.
const MAX_WAITS: u32 = 30;
/// How much of nft's error output is retained.
pub(crate) const MAX_ERROR_LEN: usize = 1024;

/// Writes the rules. Each call is atomic.
#[async_trait]
pub trait RulesetWriter: Send + Sync {
    /// Whether the table exists, left by a previous agent.
    async fn exists(&self) -> Result<bool, NetworkError>;
    /// Replaces the table with the one that this script defines.
    async fn replace(&self, script: &str) -> Result<(), NetworkError>;
    /// Applies a transaction to the table.
    async fn change(&self, transaction: &Transaction) -> Result<(), NetworkError>;
    /// Runs a script, which may affect any table.
    async fn load(&self, script: &str) -> Result<(), NetworkError> {
        self.replace(script).await
    }
}

/// Writes rules with the `nft` command, in the calling thread's network namespace.
#[derive(Debug, Clone, Copy, Default)]
pub struct NftCommand;

#[async_trait]
impl RulesetWriter for NftCommand {
    async fn exists(&self) -> Result<bool, NetworkError> {
        let output = run(&["--terse", "list", "table", "ip", TABLE], "").await?;
        Ok(output.status.success())
    }

    async fn replace(&self, script: &str) -> Result<(), NetworkError> {
        load(script).await
    }

    async fn change(&self, transaction: &Transaction) -> Result<(), NetworkError> {
        load(&transaction.script()).await
    }
}

/// Runs an nft list command and returns its output.
pub(crate) async fn nft_output(arguments: &[&str]) -> Result<String, NetworkError> {
    let output = run(arguments, "").await?;
    checked(output).map(|output| String::from_utf8_lossy(&output.stdout).into_owned())
}

pub(crate) async fn load(script: &str) -> Result<(), NetworkError> {
    checked(run(&["-f", "-"], script).await?).map(drop)
}

fn checked(output: Output) -> Result<Output, NetworkError> {
    if output.status.success() {
        return Ok(output);
    }
    let message = String::from_utf8_lossy(&output.stderr).chars().take(MAX_ERROR_LEN).collect();
    Err(NetworkError::Nft { message })
}

async fn run(arguments: &[&str], input: &str) -> Result<Output, NetworkError> {
    let failure = |source| NetworkError::Io { operation: "run", path: "nft".into(), source };
    let mut child = Command::new("nft")
        .args(arguments)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .map_err(failure)?;
    let (pid, mut stdin) = (child.id(), child.stdin.take().expect("stdin is piped"));
    let write = async move { stdin.write_all(input.as_bytes()).await };
    let work = async move { tokio::join!(write, child.wait_with_output()) };
    let (written, output) = while_active(pid, NFT_TIMEOUT, work).await?;
    let output = output.map_err(failure)?;
    // nft may reject a script before it has read all of it.
    written.or_else(|error| if output.status.success() { Err(failure(error)) } else { Ok(()) })?;
    Ok(output)
}

/// Waits for `work` as long as the nft process `pid` makes progress in each `interval`.
pub(crate) async fn while_active<T>(
    pid: Option<u32>,
    interval: Duration,
    work: impl Future<Output = T>,
) -> Result<T, NetworkError> {
    let mut work = pin!(work);
    let mut activity = Activity::default();
    for _ in 0..MAX_WAITS {
        if let Ok(done) = tokio::time::timeout(interval, &mut work).await {
            return Ok(done);
        }
        if !activity.idle_time(pid).is_zero() {
            break;
        }
        tracing::warn!("nft is slow, but still working");
    }
    Err(NetworkError::NftTimeout)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn only_a_process_that_makes_progress_is_waited_for() {
        let interval = Duration::from_secs(1);
        // This process is running whenever it samples itself.
        let slow = while_active(Some(std::process::id()), interval, tokio::time::sleep(2 * interval));
        // Longer than any pause of a busy machine, and shorter than all waits together.
        let idle = while_active(None, interval, tokio::time::sleep(interval * (MAX_WAITS - 1)));
        let (slow, idle) = tokio::join!(slow, idle);
        assert!(slow.is_ok());
        assert!(matches!(idle, Err(NetworkError::NftTimeout)));
    }
}
