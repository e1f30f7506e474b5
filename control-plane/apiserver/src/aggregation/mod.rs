//! API aggregation: serves API groups by proxying to extension API servers in the cluster.
//!
//! An APIService with `spec.service` routes a group version to a Service. One without it represents an API that the
//! masters serve locally. Every master watches the APIServices in its cache and polls each server's discovery endpoint,
//! so discovery requests never wait for an extension server. Only the leader writes: it registers the local APIServices
//! and sets the `Available` condition of the others.
//!
//! ```text
//!  cache ─APIServices─► watcher ─► Index ◄─ REST: routing, discovery, OpenAPI
//!                          └─ one task per Remote: poll its server ─► served resources; on the leader: Available
//!  cache ─APIServices, CRDs─► autoregister (leader) ─► local APIServices
//! ```

mod autoregister;
mod availability;
pub mod identity;
mod index;
mod local;
mod remote;
mod resources;
mod watcher;

pub use autoregister::run_autoregister;
pub use index::Aggregator;
pub use local::{group_priority, version_priority};
pub use remote::{Remote, ServedResources};
pub use resources::from_resource_list as resources_of_list;
pub use watcher::{WatcherDeps, watch_api_services};
