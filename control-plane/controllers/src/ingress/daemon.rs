//! The proxy's DaemonSet. It comes with the first Gateway of ours, or the first Ingress that names a class of ours: those without a class may
//! have been served by somebody else for long, who has the nodes' ports.
//!
//! What people change in it stays, but for the program: which pods run where, and with how much, is theirs. So it goes with the last of them
//! only if nobody has changed it; the next one may be there in a moment, as when a manifest is applied anew. It is known by its selector,
//! which cannot change. One of the same name that somebody else has made is left alone.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};
use xebec_api::fit::Demand;
use xebec_api::ingress_class::{PROXY_LABEL, PROXY_STATUS_PORT};
use xebec_api::kinds::DAEMON_SET;
use xebec_api::pod::decode_spec;
use xebec_api::security_settings;
use xebec_api::value::list;

use super::{
    NAME, NAMESPACE, PRIORITY_CLASS, failover, is_config_map, nodes, restricts, served_classes, service, upgrade,
};
use crate::action::{Action, Outcome};
use crate::controller::{Controller, Key};
use crate::daemon_set::fit::demand_of;
use crate::gateway;
use crate::resource::{ObjectRef, Resource};
use crate::service_lb::{EXCLUDED, Port, pool, serving_on};
use crate::time::Moment;
use crate::world::{DaemonNode, Entry, Transition, World, has_other_agent};

/// Every node makes this image of its own program.
const IMAGE: &str = "xebec.local/xebec";
const CONTAINERS: &str = "/spec/template/spec/containers";
/// Fields of the container that are ours.
const OWN: [&str; 2] = ["command", "image"];
/// Nobody, as Linux numbers them.
const NOBODY: u32 = 65_534;

pub(crate) fn interest(world: &World, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let concerns = match change.object.resource {
        Resource::INGRESSES => {
            let asks = |ingress: Option<&Entry>| ingress.is_some_and(restricts);
            change.before.and_then(class) != change.after.and_then(class) || asks(change.before) != asks(change.after)
        }
        Resource::INGRESS_CLASSES => true,
        _ if is_config_map(change.object, security_settings::NAME) => true,
        Resource::GATEWAYS | Resource::GATEWAY_CLASSES => gateway::asks_otherwise(change),
        _ => {
            let is_own = is_it(change.object) || service::is_it(change.object);
            is_own || pool::is_in(change.object) || failover::concerns(world, change) || has_other_agent(change)
        }
    };
    if concerns {
        keys.insert(Key::new(Controller::IngressDaemon, reference()));
    }
    let nodes = nodes::to_warn(world, change).into_iter();
    keys.extend(nodes.map(|node| Key::new(Controller::IngressDaemon, node.reference.clone())));
}

fn class(ingress: &Entry) -> Option<&str> {
    ingress.facts.ingress()?.class.as_deref()
}

pub(crate) fn reference() -> ObjectRef {
    ObjectRef::new(Resource::DAEMON_SETS, NAMESPACE, NAME)
}

fn is_it(object: &ObjectRef) -> bool {
    object.resource == Resource::DAEMON_SETS && (&*object.namespace, &*object.name) == (NAMESPACE, NAME)
}

/// Whether by this change the DaemonSet asks for something else. Most only count its pods.
pub(crate) fn differs(change: &Transition<'_>) -> bool {
    is_it(change.object) && gateway::asks_otherwise(change)
}

/// The DaemonSet, if it is there to stay and ours.
pub(crate) fn present(world: &World) -> Option<&Entry> {
    world.get(&reference()).filter(|set| is_ours(set) && !set.is_deleting())
}

/// The DaemonSet that has the name and is not ours.
pub(super) fn stranger(world: &World) -> Option<&Entry> {
    world.get(&reference()).filter(|set| !is_ours(set))
}

fn is_ours(set: &Entry) -> bool {
    set.facts.selector().is_some_and(|selector| selector.matches(&labels()))
}

/// Whether a pod is one of the proxy's, or a Service is its own.
pub(super) fn has(dependent: &Entry) -> bool {
    let owner = dependent.meta().controller().filter(|owner| owner.is(&DAEMON_SET) && owner.name == NAME);
    owner.is_some() && &*dependent.reference.namespace == NAMESPACE
}

/// The ports that it asks the nodes for.
pub(crate) fn ports(set: &Entry) -> Vec<Port> {
    let spec = decode_spec(&set.object.to_value()["spec"]["template"]["spec"]).ok();
    let pod = Pod { spec, ..Pod::default() };
    Demand::from_pod(&pod).host_ports.into_iter().map(|port| (port.protocol, port.port)).collect()
}

/// The proxy's pod that answers on a node.
pub(super) fn serving(node: DaemonNode<'_>) -> Option<&Entry> {
    node.pods().map(|pod| pod.entry).find(|pod| serving_on(pod).is_some())
}

pub(crate) fn reconcile(world: &World, object: &ObjectRef, now: Moment) -> Outcome {
    if object.resource == Resource::NODES {
        return Outcome::of(world.get(object).and_then(|node| nodes::warning(world, node)).into_iter().collect());
    }
    let is_named = |class| world.ingresses_of(Some(class)).next().is_some();
    let is_wanted = served_classes(world).flatten().any(is_named) || gateway::is_any_served(world);
    // Nodes are labelled before the DaemonSet asks for the label, so that no proxy stops in between.
    let is_needed = present(world).is_some() || (is_wanted && world.get(object).is_none());
    let labelling = if is_needed { nodes::label(world, present(world)) } else { Vec::new() };
    let action = match (world.get(object), is_wanted) {
        _ if !labelling.is_empty() => None,
        (None, true) => Some(create(world)),
        (None, false) => None,
        (Some(set), _) if set.is_deleting() || !is_ours(set) => None,
        (Some(set), true) => mend(set).or_else(|| nodes::restrict(world, set)).or_else(|| upgrade::settle(world, set)),
        (Some(set), false) if !upgrade::is_as_made(set) => nodes::restrict(world, set),
        (Some(set), false) => Some(Action::Delete { target: set.anyhow(), grace_seconds: None, propagation: None }),
    };
    let services = service::settle(world).into_iter().chain(failover::settle(world, now));
    Outcome::of(labelling.into_iter().chain(action).chain(services).collect())
}

/// Gives it back its program, if somebody has taken that away.
fn mend(set: &Entry) -> Option<Action> {
    let object = set.object.to_value();
    let (present, own) = (list(&object, CONTAINERS), container());
    let mut containers = present.to_vec();
    match containers.iter_mut().find(|container| container["name"] == NAME) {
        Some(container) => OWN.iter().for_each(|field| container[field] = own[field].clone()),
        None => containers.push(own),
    }
    let patch = json!({"spec": {"template": {"spec": {"containers": containers}}}});
    (containers != present).then(|| Action::Patch { target: set.exactly(), status: false, patch })
}

fn create(world: &World) -> Action {
    let (labels, mut pod) = (labels(), pod());
    nodes::restrict_new(world, &mut pod);
    let mut metadata = json!({"labels": labels});
    if let Some(annotations) = upgrade::annotations(world, demand_of(pod.clone())) {
        metadata["annotations"] = annotations;
    }
    let object = json!({
        "apiVersion": "apps/v1", "kind": "DaemonSet",
        "metadata": {"name": NAME, "namespace": NAMESPACE, "labels": labels},
        "spec": {
            "selector": {"matchLabels": labels},
            "template": {"metadata": metadata, "spec": pod},
        },
    });
    Action::Create { resource: Resource::DAEMON_SETS, namespace: NAMESPACE.to_owned(), object }
}

/// On its pods.
pub(crate) fn labels() -> BTreeMap<String, String> {
    BTreeMap::from([(PROXY_LABEL.0.to_owned(), PROXY_LABEL.1.to_owned())])
}

/// On every node but those that take no traffic for others.
fn pod() -> Value {
    let takes_traffic = json!({"matchExpressions": [{"key": EXCLUDED, "operator": "DoesNotExist"}]});
    let nodes = json!({"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [takes_traffic]}});
    json!({
        "serviceAccountName": NAME,
        "priorityClassName": PRIORITY_CLASS,
        "terminationGracePeriodSeconds": 30,
        "tolerations": [{"operator": "Exists"}],
        "affinity": {"nodeAffinity": nodes},
        "securityContext": {
            "runAsNonRoot": true, "runAsUser": NOBODY, "runAsGroup": NOBODY, "seccompProfile": {"type": "RuntimeDefault"},
        },
        "containers": [container()],
    })
}

fn container() -> Value {
    json!({
        "name": NAME,
        "image": IMAGE,
        "command": ["xebec", "ingress"],
        "ports": [
            {"name": "http", "containerPort": 8080, "hostPort": 80, "protocol": "TCP"},
            {"name": "https", "containerPort": 8443, "hostPort": 443, "protocol": "TCP"},
            {"name": "metrics", "containerPort": PROXY_STATUS_PORT, "protocol": "TCP"},
        ],
        "readinessProbe": {"httpGet": {"path": "/ready", "port": PROXY_STATUS_PORT}, "periodSeconds": 5},
        "resources": {"requests": {"cpu": "50m", "memory": "32Mi"}},
        "securityContext": {
            "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true, "capabilities": {"drop": ["ALL"]},
        },
    })
}
