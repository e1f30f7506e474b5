//! The agent's control plane client: its sessions with the masters.
//!
//! The agent holds a session with every master and sends heartbeats on all of them, so that each master knows
//! independently which nodes are alive. Work comes from the one master that the agent has subscribed to; when that
//! session is lost, another master takes over and sends the full state again. Nothing here affects a running pod. The
//! sessions run on their own thread (`isolation`), and only with masters of the node's own cluster
//! (`xebec_node_plan::node::master_selection::identity`).
//!
//! ```text
//!             ┌────────────── supervisor ──────────────┐ decides by xebec_node_plan::node::master_selection
//!             │ session(m1)   session(m2)   session(m3)│ one task per master
//!             └──────┬─────────────▲───────────────────┘
//!   Work, NetworkUpdate (bounded)  │ reads pending reports
//!                    ▼             │
//!              pods, network ──▶ Uplink (latest wins)
//! ```

// Modules in layers, lowest first: each uses only earlier groups.

mod balancer;

mod anonymous;
mod dialer;
mod error;
mod event_budget;
mod isolation;
mod master_lists;
mod outbox;
mod requested_usage;
mod sync_progress;
mod token_rotation;

mod finder;
mod objects;
mod pki;
mod uplink;
mod work;

mod machine;

mod membership;
mod session;
mod token_client;

mod renewal;
mod review;

mod supervisor;

mod compat;
#[cfg(test)]
mod fake;

pub use anonymous::{AnonymousDialer, AnonymousError};
pub use dialer::{StreamConnection, StreamDialError, StreamDialer};
pub use error::LinkError;
pub use finder::ImageFinder;
pub use membership::{Cluster, LinkConfig, Membership};
pub use objects::{CallError, Objects};
pub use outbox::ProgrammedNetwork;
pub use requested_usage::RequestedUsage;
pub use review::{IdentityReview, review_identity};
pub use supervisor::{Link, LinkGuard};
pub use sync_progress::SyncProgress;
pub use token_client::{GrantedToken, PodTokenRequest, TokenError, TokenIssuer};
pub use token_rotation::TokenKeyWatch;
pub use uplink::Uplink;
pub use work::{NetworkUpdate, Work};
