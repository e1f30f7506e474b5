//! Runs a CNI plugin binary: parameters in the environment, network configuration on stdin, with a timeout.

use std::path::Path;
use std::time::Duration;

use tokio::process::Command;
use xebec_node_host::subprocess;
use xebec_node_plan::network::cni;
use xebec_node_plan::network::cni::{DEVICE, error_message};

use crate::NetworkError;

/// Timeout per plugin. Plugins that request an address from a server take seconds.
const PLUGIN_TIMEOUT: Duration = Duration::from_secs(60);

/// One plugin invocation.
pub(super) struct Call<'a> {
    pub(super) command: cni::CniCommand,
    /// The directory of plugin binaries.
    pub(super) bin_dir: &'a Path,
    pub(super) binary: &'a str,
    pub(super) pod_uid: &'a str,
    /// `None` if the network namespace no longer exists.
    pub(super) netns: Option<&'a Path>,
    /// The value of `CNI_ARGS`, which identifies the pod.
    pub(super) arguments: &'a str,
}

impl Call<'_> {
    /// Runs the plugin and returns its output, which is empty for CHECK and DEL.
    pub(super) async fn run(&self, input: &[u8]) -> Result<Vec<u8>, NetworkError> {
        let finished = subprocess::run(self.command(), input, PLUGIN_TIMEOUT).await;
        let finished = finished.map_err(|error| self.failed(error.to_string()))?;
        let stderr = finished.stderr_text();
        if finished.status.success() {
            tracing::debug!(
                plugin = self.binary,
                command = self.command.as_str(),
                said = stderr,
                "CNI plugin succeeded"
            );
            return Ok(finished.output);
        }
        Err(self.failed(error_message(&finished.output).unwrap_or_else(|| format!("{}: {stderr}", finished.status))))
    }

    fn command(&self) -> Command {
        let mut command = subprocess::command(self.bin_dir.join(self.binary));
        command
            .env("CNI_COMMAND", self.command.as_str())
            .env("CNI_CONTAINERID", self.pod_uid)
            .env("CNI_IFNAME", DEVICE)
            .env("CNI_ARGS", self.arguments)
            .env("CNI_PATH", self.bin_dir)
            .envs(self.netns.map(|netns| ("CNI_NETNS", netns)));
        command
    }

    fn failed(&self, message: String) -> NetworkError {
        NetworkError::Plugin { plugin: self.binary.to_owned(), command: self.command.as_str(), message }
    }
}
