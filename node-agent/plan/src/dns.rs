//! Names inside the cluster: who asks for what, and what the answer is.
//!
//! [`Names`] is what the masters tell of Services; a [`Zone`] answers from it, by the Kubernetes DNS specification 1.1. Messages,
//! sockets, and whoever knows the rest of the world's names are the agent's.

mod answer;
mod names;
mod own;
mod service;
mod stale;

pub use answer::{Answer, Authority, Data, Kind, Question, Zone};
pub use names::Names;
pub use own::{LISTEN, LISTEN_V6, led_here, own_service_name};
pub(crate) use own::{guards, listen};
pub use service::{Host, Service, ServiceChange, Target};
pub use xebec_api::corefile::{Corefile, Protocol, Upstream};
