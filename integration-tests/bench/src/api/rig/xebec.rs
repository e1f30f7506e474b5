//! Starts masters with their defaults, but without the audit log and scheduled snapshots, to match kube-apiserver's
//! defaults.

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use super::{Ca, Servers, read};
use crate::rig::{Process, free_address};

/// How long to wait for a master's startup messages.
const START_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Starts a cluster of `masters` masters in `dir`.
pub(super) async fn start(binary: &Path, masters: usize, flags: &[String], dir: &Path) -> Result<Servers> {
    let mut starter = Starter { binary, flags, dir, processes: Vec::new(), addresses: Vec::new() };
    starter.start(&["--cluster-init".to_owned()])?;
    let token = starter.token().await?;
    for _ in 1..masters {
        let first = format!("https://{}", starter.addresses[0]);
        starter.start(&["--server".to_owned(), first, "--token".to_owned(), token.clone()])?;
        starter.wait_until_joined().await?;
    }
    let pki = starter.data_dir(0).join("pki");
    let client_ca = Ca::read(&pki.join("client-ca.crt"), &pki.join("client-ca.key"))?;
    let serving_ca = read(&pki.join("serving-ca.crt"))?;
    Ok(Servers { processes: starter.processes, addresses: starter.addresses, client_ca, serving_ca })
}

/// Returns the worker join token from the log of the first master in `dir`.
pub(super) fn agent_token(dir: &Path) -> Result<Option<String>> {
    Ok(token(&read(&log(dir, 0))?, "agent"))
}

/// Extracts the join token for `role` from a master's log.
fn token(log: &str, role: &str) -> Option<String> {
    let command = format!(" xebec {role} ");
    let mut words = log.lines().filter(|line| line.contains(&command)).flat_map(str::split_whitespace);
    words.find_map(|word| word.strip_prefix("XEBEC_TOKEN=")).map(str::to_owned)
}

fn log(dir: &Path, index: usize) -> PathBuf {
    dir.join(format!("m{}.log", index + 1))
}

struct Starter<'a> {
    binary: &'a Path,
    flags: &'a [String],
    dir: &'a Path,
    processes: Vec<Process>,
    addresses: Vec<SocketAddr>,
}

impl Starter<'_> {
    fn start(&mut self, extra_args: &[String]) -> Result<()> {
        let index = self.processes.len();
        let (listen, peers) = (free_address()?, free_address()?);
        let mut command = Command::new(self.binary);
        command.args(["server", "--name", &format!("m{}", index + 1), "--advertise-address", "127.0.0.1"]);
        command.args(["--listen", &listen.to_string(), "--peer-listen", &peers.to_string()]);
        command.env("XEBEC_SNAPSHOT_SCHEDULE", "off");
        command.args(["--audit-log-path", "none"]).arg("--data-dir").arg(self.data_dir(index));
        command.args(self.flags).args(extra_args);
        self.processes.push(Process::start(&command, &log(self.dir, index))?);
        self.addresses.push(listen);
        Ok(())
    }

    fn data_dir(&self, index: usize) -> PathBuf {
        self.dir.join(format!("m{}", index + 1))
    }

    /// Waits for the join token for further masters.
    async fn token(&mut self) -> Result<String> {
        self.wait_for_log(0, |log| token(log, "server")).await
    }

    /// Waits until the newest master has joined.
    async fn wait_until_joined(&mut self) -> Result<()> {
        let newest = self.processes.len() - 1;
        self.wait_for_log(newest, |log| log.contains("kubeconfig is").then_some(())).await
    }

    /// Polls a master's log until `find` returns a value.
    async fn wait_for_log<T>(&mut self, index: usize, find: impl Fn(&str) -> Option<T>) -> Result<T> {
        let (deadline, log) = (Instant::now() + START_TIMEOUT, log(self.dir, index));
        loop {
            let text = read(&log)?;
            if let Some(found) = find(&text) {
                return Ok(found);
            }
            self.processes[index].check().with_context(|| text.clone())?;
            ensure!(Instant::now() < deadline, "master {} is not up within {START_TIMEOUT:?}: {text}", index + 1);
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn join_token_is_extracted_per_role() {
        let log = "More masters join with:\n  XEBEC_TOKEN=XB1a xebec server --server https://127.0.0.1:1\n\
                   Workers join with:\n  XEBEC_TOKEN=XB1b xebec agent --server https://127.0.0.1:1\n";
        assert_eq!(["server", "agent"].map(|role| token(log, role).unwrap()), ["XB1a", "XB1b"]);
        assert_eq!(token("nothing yet", "agent"), None);
    }
}
