//! Connections between members: the listener, the clients, and the streams for replication and forwarded proposals.
//!
//! Every call carries the cluster ID and both member IDs, so that a member with a foreign or swapped disk is rejected.
//! Every call has a deadline. openraft's messages go through `link.rs`. `peer_service.rs` answers the calls.

mod connection;
mod forward;
mod link;
mod listener;
mod peers;
mod pipeline;
mod progress;

pub use connection::{
    Caller, Incoming, IncomingConnections, PeerIo, PeerListener, PeerNetwork, PeerStream, PeerTls, Traffic,
};
pub(crate) use forward::{ForwardError, Forwarder};
pub(crate) use link::LinkFactory;
pub(crate) use listener::{TlsListener, listen};
pub(crate) use peers::{ChannelKind, Peers, TlsNetwork};
pub(crate) use progress::PeerConnection;
