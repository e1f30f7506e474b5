//! Arguments of `xebec dev`.

use std::path::PathBuf;

use clap::Args;

use crate::args::{Files, RegistryArguments};

/// Arguments of `xebec dev`.
#[derive(Clone, Debug, Args)]
pub(crate) struct DevArguments {
    #[command(flatten)]
    pub(crate) files: Files,
    /// Print the logs of containers in the namespaces of the applied objects
    #[arg(long)]
    pub(crate) logs: bool,
    /// Leave the pods running on exit; the next `xebec dev` adopts them
    #[arg(long)]
    pub(crate) keep: bool,
    /// Run only the master, on free ports and without privileges; pods stay Pending [default: where pods cannot run]
    #[arg(long, conflicts_with_all = ["logs", "keep"])]
    pub(crate) no_node: bool,
    /// Directory for all data; existing data is reused [default: /var/lib/xebec/dev; without a node:
    /// ~/.local/share/xebec/dev]
    #[arg(long, env = "XEBEC_DATA_DIR", value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Listen address of the API server [default: 127.0.0.1:6443; without a node: a free port]
    #[arg(long, env = "XEBEC_LISTEN", value_name = "ADDRESS:PORT")]
    pub(crate) listen: Option<String>,
    /// IP address of the node, used by pods and the API [default: the address of the default route]
    #[arg(long, env = "XEBEC_NODE_ADDRESS", value_name = "IP")]
    pub(crate) node_address: Option<String>,
    /// CIDR range for pod IPs [default: 10.42.0.0/16]
    #[arg(long, value_name = "CIDR")]
    pub(crate) cluster_cidr: Option<String>,
    /// CIDR range for Service IPs [default: 10.43.0.0/16]
    #[arg(long, value_name = "CIDR")]
    pub(crate) service_cidr: Option<String>,
    /// Parent cgroup of all pods
    #[arg(long, env = "XEBEC_ROOT_CGROUP", value_name = "PATH", default_value = "xebec")]
    pub(crate) root_cgroup: String,
    #[command(flatten)]
    pub(crate) registries: RegistryArguments,
}
