//! Putting Xebec on this machine, and taking it off.

use std::path::PathBuf;

use clap::{Args, Subcommand, ValueEnum};

use super::{AgentArguments, ImageCommand, RoleName, ServerArguments};

/// Commands about this machine.
#[derive(Debug, Subcommand)]
pub(crate) enum MachineCommand {
    /// Check whether this machine can be a master or a worker, and say what to do if not; the exit code is 1 if a check fails
    ///
    /// Tests cgroup controllers, overlayfs, the kernel's network features, ports, the clock and the way to the masters, with the settings
    /// that are installed. It changes nothing, but the kernel may load modules.
    Check(CheckArguments),
    /// Make this machine a master, a worker or both, by services that start with it
    #[command(subcommand)]
    Install(InstallCommand),
    /// Take Xebec off this machine, with its pods and their data. Your own files in /etc stay
    Uninstall(UninstallArguments),
    /// Load, list and remove the images of this machine's node
    #[command(subcommand)]
    Image(ImageCommand),
    /// Write the manual pages into a directory
    #[command(hide = true)]
    Man(ManArguments),
}

/// `xebec install …`
#[derive(Debug, Subcommand)]
pub(crate) enum InstallCommand {
    /// Make this machine a master; or change its settings, or the program that it runs
    ///
    /// Takes the settings of `xebec server` and keeps them in /etc/xebec/server.yaml. Those that were installed before and are not
    /// named stay as they are.
    Server {
        #[command(flatten)]
        settings: Box<ServerArguments>,
        #[command(flatten)]
        options: InstallOptions,
    },
    /// Make this machine a worker; or change its settings, or the program that it runs
    ///
    /// Takes the settings of `xebec agent` and keeps them in /etc/xebec/agent.yaml. Those that were installed before and are not
    /// named stay as they are. Pods go on meanwhile. On a master it needs neither --server nor a token: it joins that master's cluster.
    Agent {
        #[command(flatten)]
        settings: Box<AgentArguments>,
        #[command(flatten)]
        options: InstallOptions,
    },
}

/// How it is installed.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct InstallOptions {
    /// Leave the start to the machine's next one
    #[arg(long, help_heading = "Installation")]
    pub(crate) no_start: bool,
    /// Install although a check of `xebec check` fails
    #[arg(long, help_heading = "Installation")]
    pub(crate) skip_check: bool,
    /// Write below this directory, which is the root of another machine; nothing is started
    #[arg(long, value_name = "DIR", help_heading = "Installation")]
    pub(crate) root: Option<PathBuf>,
}

/// Of `check`.
#[derive(Debug, Args)]
pub(crate) struct CheckArguments {
    /// Only for this role [default: the roles that are installed, or else both]
    #[arg(value_name = "ROLE")]
    pub(crate) role: Option<RoleName>,
    /// The settings of that role's daemon, in place of the installed ones
    #[arg(long, value_name = "FILE", requires = "role")]
    pub(crate) config: Option<PathBuf>,
    /// The agent's data directory, whose file system must carry overlays [default: /var/lib/xebec/agent]
    #[arg(long, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// A master that this machine must reach [default: those that it knows]
    #[arg(long, value_name = "https://HOST:6443", value_delimiter = ',')]
    pub(crate) server: Vec<String>,
    /// How the results are shown
    #[arg(short, long, value_enum, default_value = "text")]
    pub(crate) output: CheckOutput,
}

/// How `check` shows its results.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum CheckOutput {
    /// A line for each check
    Text,
    /// JSON
    Json,
}

/// Of `uninstall`.
#[derive(Debug, Args)]
pub(crate) struct UninstallArguments {
    /// Of a machine that is master and worker, only this role; the other goes on
    #[arg(value_name = "ROLE")]
    pub(crate) role: Option<RoleName>,
    /// Keep /etc/xebec and the data directory, with certificates, state, images and volumes; `xebec install` takes them up again
    #[arg(long)]
    pub(crate) keep_data: bool,
    /// Do not ask
    #[arg(long)]
    pub(crate) yes: bool,
}

/// Of `man`.
#[derive(Debug, Args)]
pub(crate) struct ManArguments {
    /// Which must exist
    pub(crate) directory: PathBuf,
}
