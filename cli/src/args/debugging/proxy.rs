//! Arguments of `xebec proxy`: where it listens and which requests it accepts.

use std::net::IpAddr;
use std::path::PathBuf;

use clap::Args;
use regex::Regex;

use crate::args::Span;

/// Arguments of `xebec proxy`.
#[derive(Debug, Args)]
pub(crate) struct ProxyArguments {
    /// Port to listen on; 0 picks a free port
    #[arg(short, long, default_value_t = 8001)]
    pub(crate) port: u16,
    /// IP address to listen on; other machines can reach any non-loopback address
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1")]
    pub(crate) address: IpAddr,
    /// Listen on this Unix socket instead
    #[arg(short, long, value_name = "PATH", conflicts_with_all = ["port", "address"])]
    pub(crate) unix_socket: Option<PathBuf>,
    /// Path prefix to serve the API under
    #[arg(long, value_name = "PATH", default_value = "/")]
    pub(crate) api_prefix: String,
    /// Also serve static files from this directory
    #[arg(short, long, value_name = "DIR")]
    pub(crate) www: Option<PathBuf>,
    /// Path prefix to serve static files under
    #[arg(short = 'P', long, value_name = "PATH", default_value = "/static/", requires = "www")]
    pub(crate) www_prefix: String,
    /// Regular expression for hosts that the proxy accepts
    #[arg(long, value_name = "PATTERN", default_values = [r"^localhost$", r"^127\.0\.0\.1$", r"^\[::1\]$"], value_delimiter = ',')]
    pub(crate) accept_hosts: Vec<Regex>,
    /// Regular expression for paths that the proxy accepts
    #[arg(long, value_name = "PATTERN", default_value = "^.*", value_delimiter = ',')]
    pub(crate) accept_paths: Vec<Regex>,
    /// Regular expression for paths that the proxy rejects, even if --accept-paths matches
    #[arg(long, value_name = "PATTERN", default_values = ["^/api/.*/pods/.*/exec", "^/api/.*/pods/.*/attach"], value_delimiter = ',')]
    pub(crate) reject_paths: Vec<Regex>,
    /// Regular expression for HTTP methods that the proxy rejects: ^POST$
    #[arg(long, value_name = "PATTERN", default_value = "^$", value_delimiter = ',')]
    pub(crate) reject_methods: Vec<Regex>,
    /// Disable request filtering: any client that can reach the proxy can send any request
    #[arg(long)]
    pub(crate) disable_filter: bool,
    /// Keep-alive interval for idle connections to the cluster; 0 disables keep-alive
    #[arg(long, value_name = "DURATION", default_value = "0s")]
    pub(crate) keepalive: Span,
    /// Ignored, for kubectl compatibility: masters have no path prefix, and a kubeconfig `server` with a path is
    /// rejected
    #[arg(long = "append-server-path", hide_short_help = true)]
    _append_server_path: bool,
}
