//! Arguments of the commands that install and uninstall Xebec.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};

use crate::args::{AgentArguments, ImageCommand, RoleName, ServerArguments};

/// Commands that act on the local machine.
#[derive(Debug, Subcommand)]
pub(crate) enum MachineCommand {
    /// Check whether this machine can be a master or a worker, and suggest fixes; exits with 1 if a check fails
    ///
    /// Checks cgroup controllers, overlayfs, kernel network features, ports, the clock and connectivity to the masters,
    /// using the installed settings. Changes nothing, although the kernel may load modules.
    Check(CheckArguments),
    /// Install a master, a worker or both on this machine, as services that start at boot
    #[command(subcommand)]
    Install(InstallCommand),
    /// Remove Xebec from this machine, including its pods and their data. Your own files in /etc are kept
    Uninstall(UninstallArguments),
    /// Load, list and remove images on the local node
    #[command(subcommand)]
    Image(ImageCommand),
    /// Write the man pages to a directory
    #[command(hide = true)]
    Man(ManArguments),
}

/// `xebec install …`
#[derive(Debug, Subcommand)]
pub(crate) enum InstallCommand {
    /// Install a master on this machine, or update its settings or binary
    ///
    /// Takes the settings of `xebec server` and saves them in /etc/xebec/server.yaml. Previously installed settings
    /// that are not given stay unchanged.
    Server {
        #[command(flatten)]
        settings: Box<ServerArguments>,
        #[command(flatten)]
        options: InstallOptions,
    },
    /// Install a worker on this machine, or update its settings or binary
    ///
    /// Takes the settings of `xebec agent` and saves them in /etc/xebec/agent.yaml. Previously installed settings that
    /// are not given stay unchanged. Pods keep running during an update. On a master, --server and a token are not
    /// needed: the worker joins that master's cluster.
    Agent {
        #[command(flatten)]
        settings: Box<AgentArguments>,
        #[command(flatten)]
        options: InstallOptions,
    },
}

/// Flags shared by `install server` and `install agent`.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct InstallOptions {
    /// Do not start the service now; it starts at the next boot
    #[arg(long, help_heading = "Installation")]
    pub(crate) no_start: bool,
    /// Install even if `xebec check` fails
    #[arg(long, help_heading = "Installation")]
    pub(crate) skip_check: bool,
    /// Install into this directory, the root file system of another machine; nothing is started
    #[arg(long, value_name = "DIR", help_heading = "Installation")]
    pub(crate) root: Option<PathBuf>,
}

/// Arguments of `xebec check`.
#[derive(Debug, Args)]
pub(crate) struct CheckArguments {
    /// Role to check [default: the installed roles, or both if none is installed]
    #[arg(value_name = "ROLE")]
    pub(crate) role: Option<RoleName>,
    /// Config file of that role's daemon, used instead of the installed settings
    #[arg(long, value_name = "FILE", requires = "role")]
    pub(crate) config: Option<PathBuf>,
    /// Data directory of the agent; its file system must support overlayfs [default: /var/lib/xebec/agent]
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// URL of a master that must be reachable [default: the masters known to this machine]
    #[arg(long, value_name = "https://HOST:6443", value_delimiter = ',')]
    pub(crate) server: Vec<String>,
    /// Output format
    #[arg(short, long, value_enum, default_value = "text")]
    pub(crate) output: CheckOutput,
}

/// Output format of `check`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum CheckOutput {
    /// One line per check
    Text,
    /// JSON
    Json,
}

/// Arguments of `xebec uninstall`.
#[derive(Debug, Args)]
pub(crate) struct UninstallArguments {
    /// On a machine that is both master and worker, remove only this role; the other keeps running
    #[arg(value_name = "ROLE")]
    pub(crate) role: Option<RoleName>,
    /// Keep /etc/xebec and the data directory (certificates, state, images and volumes); `xebec install` reuses them
    #[arg(long)]
    pub(crate) keep_data: bool,
    /// Do not prompt for confirmation
    #[arg(long)]
    pub(crate) yes: bool,
}

/// Arguments of `xebec man`.
#[derive(Debug, Args)]
pub(crate) struct ManArguments {
    /// Output directory, which must exist
    pub(crate) directory: PathBuf,
}
