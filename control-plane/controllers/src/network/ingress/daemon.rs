//! Manages the proxy's DaemonSet. It is created for the first Gateway or Ingress that names one of this controller's
//! classes. Ingresses without a class do not trigger it: another controller may have been serving them on the nodes'
//! ports.
//!
//! User changes to the DaemonSet, such as placement and resources, are preserved, except for the image and command. So
//! it is deleted with the last Ingress or Gateway only if it is unmodified: another may be created right away, as when
//! a manifest is reapplied. The DaemonSet is recognized by its immutable selector; one with the same name that was
//! created by someone else is left alone.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use xebec_model::networking::ingress_class::PROXY_STATUS_PORT;
use xebec_model::settings::security_settings;
use xebec_model::value::list;

use super::{NAME, NAMESPACE, PRIORITY_CLASS, failover, is_config_map, nodes, served_classes, service, upgrade};
use crate::action::{Action, Outcome};
use crate::key::{Controller, Key};
use crate::network::service_lb::{pool, serving_on};
use crate::network::{gateway_lookup, proxy};
use crate::resource::{ObjectRef, Resource};
use crate::state::daemons::fit::demand_of;
use crate::state::load_balancer::EXCLUDE_FROM_LB_LABEL;
use crate::state::{ClusterState, DaemonNode, Entry, Transition, agent_version_changed, restricts_source_ips};
use crate::time::ClockReading;

/// Every node builds this image from its own binary.
const IMAGE: &str = "xebec.local/xebec";
const CONTAINERS: &str = "/spec/template/spec/containers";
/// The container fields that this controller enforces.
const ENFORCED_FIELDS: [&str; 2] = ["command", "image"];
/// The conventional unprivileged UID and GID on Linux.
const UNPRIVILEGED_ID: u32 = 65_534;

pub(crate) fn interest(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let is_relevant = match change.object.resource {
        Resource::INGRESSES => {
            let is_restricted = |ingress: Option<&Entry>| ingress.is_some_and(restricts_source_ips);
            change.before.and_then(class) != change.after.and_then(class)
                || is_restricted(change.before) != is_restricted(change.after)
        }
        Resource::INGRESS_CLASSES => true,
        _ if is_config_map(change.object, security_settings::NAME) => true,
        Resource::GATEWAYS | Resource::GATEWAY_CLASSES => change.spec_changed(),
        _ => {
            let is_own = proxy::has_daemon_set_name(change.object) || proxy::has_service_name(change.object);
            is_own
                || pool::is_pool_config(change.object)
                || failover::is_affected_by(state, change)
                || agent_version_changed(change)
        }
    };
    if is_relevant {
        keys.insert(Key::new(Controller::IngressDaemon, proxy::daemon_set_reference()));
    }
    let nodes = nodes::nodes_to_warn(state, change).into_iter();
    keys.extend(nodes.map(|node| Key::new(Controller::IngressDaemon, node.reference.clone())));
}

fn class(ingress: &Entry) -> Option<&str> {
    ingress.facts.ingress()?.class.as_deref()
}

/// Returns the proxy pod that is serving on a node.
pub(super) fn serving_pod(node: DaemonNode<'_>) -> Option<&Entry> {
    node.pods().map(|pod| pod.entry).find(|pod| serving_on(pod).is_some())
}

pub(crate) fn reconcile(state: &ClusterState, object: &ObjectRef, now: ClockReading) -> Outcome {
    if object.resource == Resource::NODES {
        return Outcome::of(state.get(object).and_then(|node| nodes::warning(state, node)).into_iter().collect());
    }
    let is_named = |class| state.ingresses_of(Some(class)).next().is_some();
    let is_wanted = served_classes(state).flatten().any(is_named) || gateway_lookup::is_any_served(state);
    // Nodes are labelled before the DaemonSet asks for the label, so that no proxy stops in between.
    let is_needed = proxy::daemon_set(state).is_some() || (is_wanted && state.get(object).is_none());
    let labelling = if is_needed { nodes::label_nodes(state, proxy::daemon_set(state)) } else { Vec::new() };
    let action = match (state.get(object), is_wanted) {
        _ if !labelling.is_empty() => None,
        (None, true) => Some(create(state)),
        (None, false) => None,
        (Some(set), _) if set.is_deleting() || !proxy::is_managed_daemon_set(set) => None,
        (Some(set), true) => restore_container(set)
            .or_else(|| nodes::restrict(state, set))
            .or_else(|| upgrade::upgrade_patch(state, set)),
        (Some(set), false) if !upgrade::is_unmodified(set) => nodes::restrict(state, set),
        (Some(set), false) => Some(Action::Delete { target: set.uid_target(), grace_seconds: None, propagation: None }),
    };
    let services = service::reconcile_service(state).into_iter().chain(failover::reconcile_service(state, now));
    Outcome::of(labelling.into_iter().chain(action).chain(services).collect())
}

/// Restores the proxy container, or its image and command, if they were changed.
fn restore_container(set: &Entry) -> Option<Action> {
    let object = set.object.to_value();
    let (current, expected) = (list(&object, CONTAINERS), container());
    let mut containers = current.to_vec();
    match containers.iter_mut().find(|container| container["name"] == NAME) {
        Some(container) => ENFORCED_FIELDS.iter().for_each(|field| container[field] = expected[field].clone()),
        None => containers.push(expected),
    }
    let patch = json!({"spec": {"template": {"spec": {"containers": containers}}}});
    (containers != current).then(|| Action::Patch { target: set.exact_target(), status: false, patch })
}

fn create(state: &ClusterState) -> Action {
    let (labels, mut pod) = (proxy::labels(), pod());
    nodes::restrict_new(state, &mut pod);
    let mut metadata = json!({"labels": labels});
    if let Some(annotations) = upgrade::annotations(state, demand_of(pod.clone())) {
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

/// Returns the pod spec, which runs on every node that is not excluded from load balancers.
fn pod() -> Value {
    let takes_traffic = json!({"matchExpressions": [{"key": EXCLUDE_FROM_LB_LABEL, "operator": "DoesNotExist"}]});
    let nodes = json!({"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [takes_traffic]}});
    json!({
        "serviceAccountName": NAME,
        "priorityClassName": PRIORITY_CLASS,
        "terminationGracePeriodSeconds": 30,
        "tolerations": [{"operator": "Exists"}],
        "affinity": {"nodeAffinity": nodes},
        "securityContext": {
            "runAsNonRoot": true, "runAsUser": UNPRIVILEGED_ID, "runAsGroup": UNPRIVILEGED_ID, "seccompProfile": {"type": "RuntimeDefault"},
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
