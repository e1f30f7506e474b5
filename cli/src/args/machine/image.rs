//! Arguments of `xebec image`.

use std::path::PathBuf;

use clap::{Args, Subcommand};

use crate::args::Output;

/// `xebec image …`
#[derive(Debug, Subcommand)]
pub(crate) enum ImageCommand {
    /// Load images into the local node: `docker save web:1 | xebec image load -`
    ///
    /// Accepts archives from `docker save` and `podman save`, and OCI layouts, optionally gzipped. The images are
    /// available to pods when the command returns. Each node has its own image store, so load them on every node that
    /// needs them. Requires root.
    Load {
        /// Archive files, or `-` for standard input
        #[arg(value_name = "ARCHIVE", required = true)]
        archives: Vec<PathBuf>,
        #[command(flatten)]
        node: NodeLocation,
    },
    /// List the images on the local node
    #[command(visible_alias = "ls")]
    List {
        /// Output format
        #[arg(short, long, value_enum, default_value = "table")]
        output: Output,
        #[command(flatten)]
        node: NodeLocation,
    },
    /// Remove images from the local node
    Rm {
        /// Image references, such as `web:1`
        #[arg(value_name = "IMAGE", required = true)]
        images: Vec<String>,
        /// Also remove images used by pods on this node; their containers keep running, but may fail to restart
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        node: NodeLocation,
    },
}

/// Flags that locate the node running on this machine.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct NodeLocation {
    /// Data directory of the agent or of `xebec dev` [default: that of whichever is running on this machine]
    #[arg(long, env = "XEBEC_DATA_DIR", value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Socket of containerd, if the agent does not run its own [default: the installed setting]
    #[arg(long, env = "XEBEC_CONTAINERD_ADDRESS", value_name = "SOCKET")]
    pub(crate) containerd_address: Option<PathBuf>,
}
