//! Creates each cluster's default classes once: the StorageClass `local-path`, whose volumes are directories on nodes,
//! and the IngressClass `xebec`, served by the built-in proxy. Each is marked as the default if there is no other. If
//! the Gateway API is installed, the GatewayClass `xebec` is created too.
//!
//! An annotation on the `kube-system` namespace records each creation. After that the class belongs to the user:
//! changes and deletions are not reverted. A class that was deleted with its CustomResourceDefinition is created again
//! when the definition is reinstalled.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use xebec_model::provisioning::default_of;
use xebec_model::storage::{DEFAULT_CLASS, LOCAL_PATH};
use xebec_model::value::list;

use crate::action::{Action, Outcome};
use crate::key::{Controller, Key};
use crate::network::ingress;
use crate::resource::{ObjectRef, Resource};
use crate::state::{ClusterState, Entry, Transition};

const NAMESPACE: &str = "kube-system";

/// A class that is created in every cluster.
struct DefaultClass {
    /// The `kube-system` annotation that records the creation.
    annotation: &'static str,
    name: &'static str,
    resource: Resource,
    object: fn(&ClusterState, &str) -> Value,
}

const DEFAULT_CLASSES: &[DefaultClass] = &[
    DefaultClass {
        annotation: "xebec.dev/default-storage-class",
        name: "local-path",
        resource: Resource::STORAGE_CLASSES,
        object: storage_class,
    },
    DefaultClass {
        annotation: "xebec.dev/default-ingress-class",
        name: "xebec",
        resource: Resource::INGRESS_CLASSES,
        object: ingress_class,
    },
    DefaultClass {
        annotation: "xebec.dev/default-gateway-class",
        name: "xebec",
        resource: Resource::GATEWAY_CLASSES,
        object: gateway_class,
    },
];

impl DefaultClass {
    fn is_kind_installed(&self, state: &ClusterState) -> bool {
        state.catalogue().resource(self.resource.group, self.resource.plural).is_some()
    }
}

pub(crate) fn interest(_: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let object = change.object;
    let is_relevant = match object.resource {
        Resource::NAMESPACES => &*object.name == NAMESPACE && change.after.is_some(),
        Resource::DEFINITIONS => object.name.ends_with(xebec_gateway::GROUP),
        _ => false,
    };
    if is_relevant {
        keys.insert(Key::new(Controller::DefaultClass, ObjectRef::cluster(Resource::NAMESPACES, NAMESPACE)));
    }
}

/// Handles one class per reconcile, because all are recorded on the same namespace object.
pub(crate) fn reconcile(state: &ClusterState, namespace: &ObjectRef) -> Outcome {
    let Some(entry) = state.get(namespace).filter(|entry| !entry.is_deleting()) else { return Outcome::default() };
    let is_recorded = |class: &DefaultClass| entry.meta().annotations.contains_key(class.annotation);
    let Some(class) = DEFAULT_CLASSES.iter().find(|class| is_recorded(class) != class.is_kind_installed(state)) else {
        return Outcome::default();
    };
    let annotate = |name: Option<&str>| {
        let patch = json!({"metadata": {"annotations": {class.annotation: name}}});
        Action::Patch { target: entry.exact_target(), status: false, patch }
    };
    if is_recorded(class) {
        return Outcome::of(vec![annotate(None)]);
    }
    let object = (class.object)(state, class.name);
    let create = Action::Create { resource: class.resource, namespace: String::new(), object };
    Outcome::of(vec![Action::InOrder(vec![create, annotate(Some(class.name))])])
}

fn storage_class(state: &ClusterState, name: &str) -> Value {
    let has_default = default_of(state.all(Resource::STORAGE_CLASSES).map(Entry::meta), DEFAULT_CLASS).is_some();
    json!({
        "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass",
        "metadata": {"name": name, "annotations": {DEFAULT_CLASS: (!has_default).to_string()}},
        "provisioner": LOCAL_PATH, "reclaimPolicy": "Delete", "volumeBindingMode": "WaitForFirstConsumer",
        "allowVolumeExpansion": true, "parameters": {"keepDeletedFor": "24h"},
    })
}

/// Any other class, or an Ingress with addresses, means that another ingress controller is already in use.
fn ingress_class(state: &ClusterState, name: &str) -> Value {
    let has_other = state.all(Resource::INGRESS_CLASSES).next().is_some();
    let is_first = !has_other && !state.all(Resource::INGRESSES).any(has_addresses);
    json!({
        "apiVersion": "networking.k8s.io/v1", "kind": "IngressClass",
        "metadata": {"name": name, "annotations": {ingress::IS_DEFAULT: is_first.to_string()}},
        "spec": {"controller": ingress::CONTROLLER},
    })
}

fn gateway_class(_: &ClusterState, name: &str) -> Value {
    json!({
        "apiVersion": format!("{}/v1", xebec_gateway::GROUP), "kind": "GatewayClass", "metadata": {"name": name},
        "spec": {"controllerName": xebec_gateway::CONTROLLER},
    })
}

fn has_addresses(ingress: &Entry) -> bool {
    !list(&ingress.object.to_value(), "/status/loadBalancer/ingress").is_empty()
}
