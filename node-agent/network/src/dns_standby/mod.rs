//! Keeps the node's name server answering while the agent is down.
//!
//! The agent starts a second process of its own binary, the standby, and shares its DNS sockets with it. The sockets
//! are never closed, so a query that arrives during a handover waits in the kernel's queue and is answered by whichever
//! process reads next.
//!
//! ```text
//! agent ── sockets, settings ──▶ standby: sleeps, and holds no records
//! agent sends no heartbeat ────▶ standby: answers until the next one
//! agent exits or is killed ────▶ standby: loads the saved records and answers
//! next agent ◀───── sockets ──── standby, at <data dir>/dns/standby.sock
//! next agent starts a standby, which takes over that path; the previous one sees that, finishes its queries and exits
//! ```
//!
//! From an agent's exit until the next one starts, this process also holds the lease that keeps the fallback nftables
//! tables in place (`StandbyLease`).
//!
//! `owner` is the agent's side, `process` the standby's. Only the message of `sockets::send` has to be compatible
//! between versions of the binary.

mod owner;
mod process;
mod side_task;
mod sockets;
#[cfg(test)]
mod tests;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use ipnetwork::Ipv4Network;
pub use owner::{InheritedSockets, Owner};
pub use process::{run_standby, run_standby_with};
use serde::{Deserialize, Serialize};
pub use side_task::SideTask;
use xebec_node_plan::network::dns::Zone;

use crate::dns::{NameServer, Resolvers};
use crate::{KnownNames, LocalAddresses};

/// If this is its first command-line argument, the agent's binary must call [`run_standby`].
pub const STANDBY_COMMAND: &str = "dns-standby";

/// Sent by the standby to its agent once the next agent can connect to it.
const READY: u8 = b'R';
/// Sent by the standby once it answers queries.
const SERVING: u8 = b'S';
/// Interval between the bytes with which an agent shows its standby that it is not frozen.
const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(400);

/// Returns the directory with the standby's socket and log.
fn directory(data_dir: &Path) -> PathBuf {
    data_dir.join("dns")
}

fn socket_path(data_dir: &Path) -> PathBuf {
    directory(data_dir).join("standby.sock")
}

/// Removes the files of a standby that has been stopped.
pub fn clear(data_dir: &Path) -> std::io::Result<()> {
    let socket = socket_path(data_dir);
    if !directory(data_dir).is_dir() {
        return Ok(());
    }
    for file in [socket.with_extension("new"), socket, directory(data_dir).join("log")] {
        xebec_node_host::files::remove(&file)?;
    }
    // The directory stays if it contains other files.
    std::fs::remove_dir(directory(data_dir)).ok();
    Ok(())
}

/// The DNS server's configuration, apart from the records.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Settings {
    pub data_dir: PathBuf,
    pub domain: String,
    pub pods: Ipv4Network,
    pub services: Ipv4Network,
    pub resolv_conf: Option<PathBuf>,
    /// The agent's health endpoint. The standby connects to it to detect a running agent; all versions listen on it.
    pub agent_port: SocketAddr,
}

impl Settings {
    pub fn name_server(&self, local: LocalAddresses, names: KnownNames) -> Arc<NameServer> {
        NameServer::new(self.zone(), local, names, self.resolvers())
    }

    fn zone(&self) -> Zone {
        Zone { domain: self.domain.clone(), pods: self.pods, services: self.services }
    }

    fn resolvers(&self) -> Resolvers {
        Resolvers::from_resolv_conf(self.resolv_conf.clone())
    }
}
