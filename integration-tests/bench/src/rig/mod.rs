//! Runs Xebec store and etcd clusters as local processes on the same disk.

mod certificates;
mod cluster;
mod etcd;
mod member;
mod process;

use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
pub use certificates::write_certificates;
pub(crate) use certificates::{write_certificates_for, write_private};
pub use cluster::{Cluster, Node};
pub use process::{Process, Usage};

pub use crate::compat::deprecated_rig_aliases::*;

/// A store to benchmark.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Contestant {
    /// The display name.
    pub name: String,
    pub program: StoreBinary,
}

/// A store's binary and its launch options.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StoreBinary {
    /// `xebec-store-member`.
    Xebec {
        path: PathBuf,
        /// See [`crate::member::MemberOptions::threads`].
        threads: usize,
    },
    /// `etcd`.
    Etcd { path: PathBuf },
}

/// The parameters for starting one member.
struct MemberSetup<'a> {
    dir: &'a Path,
    tls: &'a Path,
    /// The client address and peer address of every member.
    addresses: &'a [(SocketAddr, SocketAddr)],
    index: usize,
}

impl StoreBinary {
    fn command(&self, setup: &MemberSetup<'_>) -> Command {
        match self {
            StoreBinary::Xebec { path, threads } => member::command(path, *threads, setup),
            StoreBinary::Etcd { path } => etcd::command(path, setup),
        }
    }
}

/// Returns `explicit` if it is set, otherwise the binary called `name` next to the current executable.
pub fn binary_path(explicit: Option<PathBuf>, name: &str) -> Result<PathBuf> {
    match explicit {
        Some(path) => Ok(path),
        None => Ok(std::env::current_exe().context("find the current executable")?.with_file_name(name)),
    }
}

/// Returns a loopback address whose port is currently free.
pub(crate) fn free_address() -> Result<SocketAddr> {
    let listener = TcpListener::bind("127.0.0.1:0").context("find a free port")?;
    listener.local_addr().context("find a free port")
}
