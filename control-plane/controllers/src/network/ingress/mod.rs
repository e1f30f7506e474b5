//! Controllers that support the proxy for Ingresses and Gateways. The proxy is `xebec ingress`, which runs in pods and
//! watches its resources itself. This module manages:
//!
//! - its DaemonSet, which exists while there is something to serve (daemon.rs),
//! - which nodes run it (nodes.rs),
//! - which namespace owns each host (hosts.rs),
//! - when it is upgraded to another version (upgrade.rs),
//! - its own address, if a load balancer pool exists (service.rs),
//! - failover for a node whose proxy is not ready (failover.rs),
//! - which Secrets it may read (secrets.rs),
//! - the warning on an Ingress without an IngressClass (missing_class.rs),
//! - the addresses in each Ingress's status (status.rs).

pub(crate) mod daemon;
mod failover;
pub(crate) mod hosts;
mod missing_class;
mod nodes;
pub(crate) mod secrets;
mod service;
pub(crate) mod status;
mod upgrade;

pub use nodes::{NODE_LABEL, PENDING};
pub use xebec_model::networking::ingress_class::{CONTROLLER, IS_DEFAULT};
use xebec_model::settings::security_settings::{self, Protection};

pub use crate::network::proxy::{NAME, NAMESPACE};
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Entry};

/// The PriorityClass of the proxy pods: they are scheduled early, but never preempt pods that already use ports 80
/// and 443.
pub const PRIORITY_CLASS: &str = "xebec-ingress";
/// The name of the proxy's ClusterRole, and of the Role in each namespace that lets it read Secrets.
pub const ROLE: &str = xebec_model::networking::ingress_class::PROXY_ROLE;

/// The source of these controllers' events.
const COMPONENT: &str = "ingress-controller";

/// Whether `object` is the ConfigMap with this name in `kube-system`.
fn is_config_map(object: &ObjectRef, name: &str) -> bool {
    object.resource == Resource::CONFIG_MAPS && (&*object.namespace, &*object.name) == (NAMESPACE, name)
}

fn is_enforced(state: &ClusterState, protection: Protection) -> bool {
    let settings = ObjectRef::new(Resource::CONFIG_MAPS, security_settings::NAMESPACE, security_settings::NAME);
    protection.is_enforced(state.get(&settings).map(|map| map.object.to_value()).as_ref())
}

/// Returns the classes that the proxy serves, by the proxy's own rules. `None` stands for Ingresses without a class,
/// which predate the default class; new ones are assigned the default.
fn served_classes(state: &ClusterState) -> impl Iterator<Item = Option<&str>> {
    let own_classes =
        || state.all(Resource::INGRESS_CLASSES).filter(|class| class.facts.ingress_controller() == Some(CONTROLLER));
    own_classes().map(|class| Some(&*class.reference.name)).chain(own_classes().any(is_default).then_some(None))
}

fn is_served(state: &ClusterState, ingress: &Entry) -> bool {
    ingress.facts.ingress().is_some_and(|info| served_classes(state).any(|class| class == info.class.as_deref()))
}

fn is_default(class: &Entry) -> bool {
    class.meta().annotations.get(IS_DEFAULT).is_some_and(|value| value == "true")
}
