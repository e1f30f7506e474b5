//! The agent's sessions with the masters.
//!
//! The agent keeps a session with every master and heartbeats on all of them, so that each master knows by itself which
//! nodes live. Work comes from the one master that the agent has subscribed to; when that session is lost, another takes
//! over and sends everything anew. Nothing that happens here touches a running pod. The sessions run on a thread of their own
//! (`isolation`), and only with masters of the node's own cluster (`xebec_node_plan::link::identity`).
//!
//! ```text
//!             ┌────────────── supervisor ──────────────┐ decides by xebec_node_plan::link
//!             │ session(m1)   session(m2)   session(m3)│ one task per master
//!             └──────┬─────────────▲───────────────────┘
//!   Work, NetworkUpdate (bounded)  │ reads what is due
//!                    ▼             │
//!              pods, network ──▶ Uplink (latest wins)
//! ```

mod anonymous;
mod dialer;
#[cfg(test)]
mod double;
mod error;
mod event_budget;
mod finder;
mod isolation;
mod membership;
mod objects;
mod outbox;
mod pki;
mod receive;
mod renewal;
mod session;
mod supervisor;
mod token_client;
mod token_rotation;
mod transmit;
mod uplink;
mod wanted;
mod work;

pub use anonymous::{AnonymousDialer, AnonymousError};
pub use dialer::{StreamConnection, StreamDialError, StreamDialer};
pub use error::LinkError;
pub use finder::ImageFinder;
pub use membership::{Cluster, LinkConfig, Membership};
pub use objects::{CallError, Objects};
pub use supervisor::{Link, LinkGuard};
pub use token_client::{GrantedToken, TokenAsked, TokenError, TokenIssuer};
pub(crate) use token_rotation::TokenKeyWatch;
pub use uplink::Uplink;
pub use wanted::WantedUsage;
pub use work::{NetworkUpdate, Work};
