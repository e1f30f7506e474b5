//! Decides which nodes run the proxy. A node can read the Secrets of its pods, so each of these nodes has the TLS keys
//! of all Ingresses and Gateways.
//!
//! They are selected by a label that nodes cannot write. Nodes with the role `control-plane`, which they cannot give
//! themselves either, get it automatically: a master's machine already has all keys. Any other node may have joined
//! with a leaked token, so it needs an administrator's approval. The exception is a cluster that starts to enforce the
//! label while the proxy runs everywhere: its nodes keep their proxies.

use serde_json::{Value, json};
use xebec_model::settings::security_settings::Protection;
use xebec_model::value::list;

use super::{COMPONENT, is_enforced, upgrade};
use crate::action::{Action, EventType};
use crate::network::proxy;
use crate::resource::Resource;
use crate::state::load_balancer::EXCLUDE_FROM_LB_LABEL;
use crate::state::{ClusterState, Entry, Transition};

/// NodeRestriction prevents nodes from setting labels in this domain. Administrators set `true` or `false`, and this
/// controller never changes those values.
pub const NODE_LABEL: &str = "node-restriction.kubernetes.io/ingress";
/// The value of [`NODE_LABEL`] on a node that no administrator has approved or rejected yet.
pub const PENDING: &str = "pending";
const CONTROL_PLANE: &str = "node-role.kubernetes.io/control-plane";
/// Label value: approved automatically.
const AUTO: &str = "auto";
/// Label value: approved automatically, but the node does not run the proxy while it has a taint.
const TAINTED: &str = "tainted";
/// The label values with which a node runs the proxy.
const ALLOWED_VALUES: [&str; 2] = ["true", AUTO];
const TERMS: &str = "/affinity/nodeAffinity/requiredDuringSchedulingIgnoredDuringExecution/nodeSelectorTerms";
/// Prefixes of taints that report a node's condition or mark a master. They do not express distrust.
const NEUTRAL_TAINTS: [&str; 3] = ["node.kubernetes.io/", CONTROL_PLANE, "node-role.kubernetes.io/master"];
/// Maximum number of nodes labelled per reconcile; the resulting changes trigger the next batch.
const BATCH: usize = 500;

fn requirement() -> Value {
    json!({"key": NODE_LABEL, "operator": "In", "values": ALLOWED_VALUES})
}

fn pod_spec(set: &Entry) -> Value {
    set.object.to_value().pointer_mut("/spec/template/spec").map(Value::take).unwrap_or_default()
}

/// Labels the nodes. `set` is the proxy's DaemonSet, or `None` if it is about to be created.
pub(super) fn label_nodes(state: &ClusterState, set: Option<&Entry>) -> Vec<Action> {
    if !is_enforced(state, Protection::IngressNodes) {
        return Vec::new();
    }
    let runs_everywhere = set.is_some_and(|set| with_requirement(&pod_spec(set), true).is_some());
    state.all(Resource::NODES).filter_map(|node| relabel(node, runs_everywhere)).take(BATCH).collect()
}

fn label_of(node: &Entry) -> Option<&str> {
    node.meta().labels.get(NODE_LABEL).map(String::as_str)
}

fn relabel(node: &Entry, runs_everywhere: bool) -> Option<Action> {
    let (labels, current) = (&node.meta().labels, label_of(node));
    // The installer sets the role after the node has registered, so a pending node is checked again.
    let is_trusted = labels.contains_key(CONTROL_PLANE) || (runs_everywhere && current.is_none());
    let desired = match current {
        None | Some(PENDING) if !is_trusted => PENDING,
        None | Some(PENDING) if labels.contains_key(EXCLUDE_FROM_LB_LABEL) => "false",
        None | Some(PENDING | AUTO | TAINTED) if is_tainted(node) => TAINTED,
        None | Some(PENDING | AUTO | TAINTED) => AUTO,
        Some(_) => return None,
    };
    if current == Some(desired) {
        return None;
    }
    let patch = json!({"metadata": {"labels": {NODE_LABEL: desired}}});
    let action = Action::Patch { target: node.exact_target(), status: false, patch };
    if desired == AUTO {
        return Some(action);
    }
    let message = format!("This node does not run the Ingress proxy. {}", remedy(&node.reference.name));
    Some(action.with_event(node.event(COMPONENT, EventType::Normal, "IngressProxyWithheld", message)))
}

fn remedy(node: &str) -> String {
    format!(
        "To run it on a node that you trust with all TLS keys of Ingresses and Gateways: \
         kubectl label node {node} --overwrite {NODE_LABEL}=true"
    )
}

/// Whether the change affects a node's [`NODE_LABEL`].
pub(super) fn is_relabelled(change: &Transition<'_>) -> bool {
    change.object.resource == Resource::NODES && change.before.and_then(label_of) != change.after.and_then(label_of)
}

/// Whether the proxy exists and the label allows it on no node.
pub(super) fn no_node_allowed(state: &ClusterState) -> bool {
    let is_allowed = |node: &Entry| label_of(node).is_some_and(|value| ALLOWED_VALUES.contains(&value));
    // Until the nodes are labelled, the DaemonSet does not require the label.
    let is_restricted = proxy::daemon_set(state).is_some_and(|set| with_requirement(&pod_spec(set), true).is_none());
    is_restricted && !state.all(Resource::NODES).any(is_allowed)
}

/// The warning for an Ingress while [`no_node_allowed`] holds.
pub(super) fn no_proxy_node(ingress: &Entry) -> Action {
    let message = format!("No node is allowed to run the Ingress proxy. {}", remedy("NAME"));
    Action::Emit(ingress.event(COMPONENT, EventType::Warning, "NoProxyNode", message))
}

fn is_tainted(node: &Entry) -> bool {
    let mut taints = node.facts.node().into_iter().flat_map(|info| &info.taints);
    taints.any(|taint| {
        taint.effect != "PreferNoSchedule" && !NEUTRAL_TAINTS.iter().any(|prefix| taint.key.starts_with(prefix))
    })
}

/// Makes the pod spec of a new DaemonSet require the label, if that is enforced.
pub(super) fn restrict_new(state: &ClusterState, pod: &mut Value) {
    if let Some(terms) = with_requirement(pod, is_enforced(state, Protection::IngressNodes)) {
        pod["affinity"] = affinity(&terms);
    }
}

/// Adds or removes the DaemonSet's label requirement according to the cluster's setting. Preserves its other affinity
/// requirements.
pub(super) fn restrict(state: &ClusterState, set: &Entry) -> Option<Action> {
    let terms = with_requirement(&pod_spec(set), is_enforced(state, Protection::IngressNodes))?;
    Some(upgrade::patch_template(set, &json!({"spec": {"affinity": affinity(&terms)}})))
}

fn affinity(terms: &[Value]) -> Value {
    let required = (!terms.is_empty()).then(|| json!({"nodeSelectorTerms": terms}));
    json!({"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": required}})
}

/// Returns the pod's node selector terms with the requirement added to or removed from each, or `None` if nothing
/// changes.
fn with_requirement(pod: &Value, is_wanted: bool) -> Option<Vec<Value>> {
    let (current, requirement) = (list(pod, TERMS), requirement());
    let has_requirement = |term: &Value| list(term, "/matchExpressions").contains(&requirement);
    if current.iter().all(|term| has_requirement(term) == is_wanted) && !(is_wanted && current.is_empty()) {
        return None;
    }
    let mut terms = if current.is_empty() { vec![json!({})] } else { current.to_vec() };
    for term in &mut terms {
        let others = list(term, "/matchExpressions").iter().filter(|expression| **expression != requirement);
        let expressions: Vec<Value> = others.chain(is_wanted.then_some(&requirement)).cloned().collect();
        term["matchExpressions"] = Value::Array(expressions);
    }
    // An empty term matches no node.
    terms.retain(|term| !list(term, "/matchExpressions").is_empty() || !list(term, "/matchFields").is_empty());
    Some(terms)
}

/// If the label is not enforced, returns a warning for a tainted node that can read the TLS keys.
pub(super) fn warning(state: &ClusterState, node: &Entry) -> Option<Action> {
    let is_exposed = is_tainted(node) && !node.meta().labels.contains_key(EXCLUDE_FROM_LB_LABEL);
    if !is_exposed || proxy::daemon_set(state).is_none() || is_enforced(state, Protection::IngressNodes) {
        return None;
    }
    let hint = Protection::IngressNodes.hint();
    let message = format!("This tainted node may run the Ingress proxy, and so read all its TLS keys; {hint}");
    Some(Action::Emit(node.event(COMPONENT, EventType::Warning, "IngressKeysExposed", message)))
}

/// Returns the nodes to check for that warning after a change.
pub(super) fn nodes_to_warn<'a>(state: &'a ClusterState, change: &'a Transition<'_>) -> Vec<&'a Entry> {
    if proxy::spec_changed(change) {
        return state.all(Resource::NODES).filter(|node| is_tainted(node)).collect();
    }
    let is_new = |node: &&Entry| is_tainted(node) && !change.before.is_some_and(is_tainted);
    change.after.filter(is_new).into_iter().collect()
}
