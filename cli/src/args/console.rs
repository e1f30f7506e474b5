//! Arguments of `xebec console`.

use clap::Args;

#[derive(Clone, Debug, Args)]
pub(crate) struct ConsoleArguments {
    /// Port on 127.0.0.1; 0 picks a free one [default: 6480, or a free one if that is in use]
    #[arg(long, short, conflicts_with = "remote")]
    pub(crate) port: Option<u16>,
    /// Only print the link
    #[arg(long)]
    pub(crate) no_browser: bool,
    /// Sign in to the console that the masters serve with --console-listen, and exit
    #[arg(long)]
    pub(crate) remote: bool,
}
