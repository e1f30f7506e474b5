//! A member's external dependencies: disk, clock, network, checkpoint database, and the workers for disk I/O.
//!
//! The rest of the crate gets storage, wall-clock time and connections only from an [`Environment`], and all other time
//! from `tokio::time`. A simulation can therefore substitute its own implementations and still run the production code.
//! This module exports the types that it needs for that.

use std::sync::Arc;

use tokio::net::TcpListener;

pub use crate::checkpoint::Checkpoint;
use crate::disk::{Disk, RealDisk};
use crate::runtime::random_id;
pub use crate::runtime::{Clock, DiskFailed, PriorityRuntime, SystemClock, Workers};
pub use crate::transport::{
    Caller, Incoming, IncomingConnections, PeerIo, PeerListener, PeerNetwork, PeerStream, Traffic,
};
use crate::transport::{PeerTls, TlsListener, TlsNetwork};

/// The external dependencies of a member.
pub struct Environment {
    /// Stores the log, the snapshots and the member's identity.
    pub disk: Arc<dyn Disk>,
    /// Wall-clock time.
    pub clock: Arc<dyn Clock>,
    /// Opens connections to peers.
    pub network: Arc<dyn PeerNetwork>,
    /// Accepts connections from peers.
    pub listener: Box<dyn PeerListener>,
    pub checkpoint: Checkpoint,
    /// Identifies this run of the process among all that have ever made proposals. Chosen randomly at each start;
    /// never 0.
    pub session: u64,
}

impl Environment {
    /// Returns the production environment, with TLS on all connections.
    pub fn real(listener: TcpListener, tls: PeerTls) -> Environment {
        Environment {
            disk: Arc::new(RealDisk),
            clock: Arc::new(SystemClock),
            network: Arc::new(TlsNetwork::new(tls.client)),
            listener: Box::new(TlsListener::new(listener, &tls.server)),
            checkpoint: Checkpoint::Sled,
            session: random_id(),
        }
    }
}
