//! Test support: JSON object builders, a text format for controller actions, and an in-memory cluster that applies
//! them.

// Each test binary uses only part of this module.
#![allow(dead_code, unreachable_pub)]

pub mod crash;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};
use xebec_controllers::action::Target;
use xebec_controllers::{
    Action, ClockReading, ClusterState, Controller, Key, ObjectChange, ObjectRef, Outcome, Precondition, Propagation,
    Resource, Settings, apply_change, reconcile,
};
use xebec_model::{Object, kinds};

pub const START: &str = "2030-01-01T00:00:00Z";

pub fn settings() -> Settings {
    Settings {
        cluster_cidr: "10.42.0.0/16".parse().unwrap(),
        node_monitor_grace: Duration::from_secs(4),
        serving_ca: "the CA".into(),
    }
}

/// Returns the time `seconds` after the start, on both clocks.
pub fn at(seconds: u64) -> ClockReading {
    let uptime = Duration::from_secs(seconds);
    let start: Timestamp = START.parse().unwrap();
    ClockReading { wall: start + SignedDuration::try_from(uptime).unwrap(), uptime }
}

/// Returns the reference to an object given as JSON.
pub fn reference(object: &Value) -> ObjectRef {
    let text = |pointer: &str| object.pointer(pointer).and_then(Value::as_str).unwrap_or_default();
    let kind = kinds::find_api_version(text("/apiVersion"), text("/kind"));
    let resource = kind.map_or_else(|| custom_resource(text("/kind")), Resource::from);
    ObjectRef::new(resource, text("/metadata/namespace"), text("/metadata/name"))
}

/// Returns a custom resource, which the kind table does not contain.
fn custom_resource(kind: &str) -> Resource {
    match kind {
        "GatewayClass" => Resource::GATEWAY_CLASSES,
        "Gateway" => Resource::GATEWAYS,
        "HTTPRoute" => Resource::HTTP_ROUTES,
        "GRPCRoute" => Resource::GRPC_ROUTES,
        "TLSRoute" => Resource::TLS_ROUTES,
        "TCPRoute" => Resource::TCP_ROUTES,
        "UDPRoute" => Resource::UDP_ROUTES,
        "ReferenceGrant" => Resource::REFERENCE_GRANTS,
        "BackendTLSPolicy" => Resource::BACKEND_TLS_POLICIES,
        "ClusterNetworkPolicy" => Resource::CLUSTER_POLICIES,
        other => panic!("unknown kind {other}"),
    }
}

/// A minimal fake of the registry and the watch cache: stored objects and the cluster state built from them. Applies
/// preconditions, merge patches and finalizers as the registry does, but no defaults and no validation.
pub struct Cluster {
    pub state: ClusterState,
    pub objects: BTreeMap<ObjectRef, (Value, u64)>,
    pub revision: u64,
    pub now: u64,
    /// The keys that are queued for a reconcile.
    pub due: BTreeSet<Key>,
    /// The time at which each requeued key is due.
    pub timers: BTreeMap<Key, u64>,
    uids: u64,
    crash: crash::CrashPlan,
}

impl Cluster {
    pub fn new() -> Self {
        Self {
            state: ClusterState::new(settings()),
            objects: BTreeMap::new(),
            revision: 1,
            now: 0,
            due: BTreeSet::new(),
            timers: BTreeMap::new(),
            uids: 0,
            crash: crash::CrashPlan::default(),
        }
    }

    /// Returns a cluster with these objects. Missing metadata is filled in.
    pub fn of(objects: impl IntoIterator<Item = Value>) -> Self {
        let mut cluster = Self::new();
        for object in objects {
            cluster.create(object).expect("objects have different names");
        }
        cluster
    }

    pub fn get(&self, object: &ObjectRef) -> Option<&Value> {
        self.objects.get(object).map(|(value, _)| value)
    }

    pub fn all(&self, resource: Resource) -> Vec<&Value> {
        self.objects.iter().filter(|(object, _)| object.resource == resource).map(|(_, (value, _))| value).collect()
    }

    /// Creates an object. Fails if the name is taken.
    pub fn create(&mut self, mut object: Value) -> Result<(), String> {
        let name = reference(&object);
        if self.objects.contains_key(&name) {
            return Err(format!("{name} already exists"));
        }
        self.uids += 1;
        let metadata = object["metadata"].as_object_mut().unwrap();
        metadata.entry("uid").or_insert_with(|| json!(format!("uid-{}", self.uids)));
        metadata.entry("creationTimestamp").or_insert_with(|| json!(at(self.now).rfc3339()));
        metadata.entry("generation").or_insert(json!(1));
        self.put(name, object);
        Ok(())
    }

    /// Stores an object unchanged.
    pub fn put(&mut self, name: ObjectRef, object: Value) {
        self.revision += 1;
        let deleting = !object["metadata"]["deletionTimestamp"].is_null();
        let listed = |list: &Value| list.as_array().is_some_and(|list| !list.is_empty());
        let is_on_node = name.resource == Resource::PODS && object["spec"]["nodeName"].is_string();
        let is_blocked =
            listed(&object["metadata"]["finalizers"]) || listed(&object["spec"]["finalizers"]) || is_on_node;
        if deleting && !is_blocked {
            return self.remove(&name);
        }
        let current = Some(Object::from_value(object.clone()).unwrap());
        self.objects.insert(name.clone(), (object, self.revision));
        self.notify(ObjectChange { object: name, current, revision: self.revision });
    }

    /// Removes an object immediately.
    pub fn remove(&mut self, name: &ObjectRef) {
        self.revision += 1;
        self.objects.remove(name);
        self.notify(ObjectChange { object: name.clone(), current: None, revision: self.revision });
    }

    fn notify(&mut self, change: ObjectChange) {
        let applied = apply_change(&mut self.state, change, at(self.now));
        assert!(applied.unreadable.is_none(), "{:?}", applied.unreadable);
        self.due.extend(applied.keys);
    }

    /// Applies a merge patch to an object, as a client would.
    pub fn edit(&mut self, name: &ObjectRef, patch: Value) {
        let (mut object, _) = self.objects[name].clone();
        let before = object["spec"].clone();
        merge(&mut object, &patch);
        if object["spec"] != before {
            object["metadata"]["generation"] = json!(object["metadata"]["generation"].as_i64().unwrap_or(0) + 1);
        }
        self.put(name.clone(), object);
    }

    fn check(&self, target: &Target) -> Result<(), String> {
        let (object, revision) = self.objects.get(&target.object).ok_or("not found")?;
        if object["metadata"]["uid"] != json!(target.uid) {
            return Err("UID mismatch".into());
        }
        match target.precondition {
            Precondition::Revision(expected) if expected != *revision => Err("conflict".into()),
            _ => Ok(()),
        }
    }

    /// Applies one action, or returns the reason why it is rejected.
    pub fn apply_action(&mut self, action: &Action) -> Result<(), String> {
        match action {
            Action::Create { object, .. } => self.create(object.clone()),
            Action::Patch { target, patch, .. } => {
                self.check(target)?;
                self.edit(&target.object, patch.clone());
                Ok(())
            }
            Action::IssueToken { secret, patch, .. } => {
                self.check(secret)?;
                self.edit(&secret.object, with(patch.clone(), json!({"data": {"token": "dG9rZW4="}})));
                Ok(())
            }
            Action::Scale { target, replicas } => {
                self.check(target)?;
                self.edit(&target.object, json!({"spec": {"replicas": replicas}}));
                Ok(())
            }
            Action::Delete { target, grace_seconds, propagation } => {
                self.check(target)?;
                self.delete(&target.object, *grace_seconds, *propagation);
                Ok(())
            }
            Action::Emit(_) => Ok(()),
            Action::Followed { action, .. } => self.apply_action(action),
            Action::InOrder(steps) => steps.iter().try_for_each(|step| self.apply_action(step)),
        }
    }

    pub fn delete(&mut self, name: &ObjectRef, grace: Option<i64>, propagation: Option<Propagation>) {
        let (mut object, _) = self.objects[name].clone();
        let finalizers = object["metadata"]["finalizers"].as_array().cloned().unwrap_or_default();
        let others = finalizers.into_iter().filter(|name| name != "foregroundDeletion" && name != "orphan");
        let policy_finalizer = match propagation {
            Some(Propagation::Foreground) => Some(json!("foregroundDeletion")),
            Some(Propagation::Orphan) => Some(json!("orphan")),
            _ => None,
        };
        let finalizers: Vec<Value> = others.chain(policy_finalizer).collect();
        if grace == Some(0) && finalizers.is_empty() {
            return self.remove(name);
        }
        object["metadata"]["finalizers"] = json!(finalizers);
        if object["metadata"]["deletionTimestamp"].is_null() {
            object["metadata"]["deletionTimestamp"] = json!(at(self.now + 30).rfc3339());
        }
        self.put(name.clone(), object);
    }

    /// Reconciles queued keys in order until none is left. A rejected action fails the test.
    pub fn settle(&mut self) {
        self.restart_leader_if_configured();
        for _ in 0..10_000 {
            let Some(key) = self.due.pop_first() else { return };
            let actions = self.reconcile_key(&key).actions;
            self.apply_actions(&key, &actions);
        }
        panic!("the controllers did not converge: {:?}", self.due);
    }

    /// Reconciles a key once and updates its requeue timer, without applying the actions.
    pub fn reconcile_key(&mut self, key: &Key) -> Outcome {
        let outcome = reconcile(&self.state, key, at(self.now));
        match outcome.requeue {
            Some(wait) => self.timers.insert(key.clone(), self.now + wait.as_secs().max(1)),
            None => self.timers.remove(key),
        };
        outcome
    }

    /// Advances time second by second, firing timers, calling `each` and settling after each second.
    pub fn advance_time(&mut self, seconds: u64, mut each: impl FnMut(&mut Self)) {
        for _ in 0..seconds {
            self.now += 1;
            let now = self.now;
            self.due.extend(self.timers.iter().filter(|(_, due)| **due <= now).map(|(key, _)| key.clone()));
            each(self);
            self.settle();
        }
    }

    /// Returns, as text, the actions that a controller would take for an object.
    pub fn describe_reconcile(&self, controller: Controller, object: &ObjectRef) -> String {
        let outcome = reconcile(&self.state, &Key::new(controller, object.clone()), at(self.now));
        let mut lines: Vec<String> = outcome.actions.iter().map(describe).collect();
        lines.extend(outcome.requeue.map(|wait| format!("again in {wait:?}")));
        if lines.is_empty() { "nothing\n".into() } else { lines.join("\n") + "\n" }
    }
}

/// Applies a JSON merge patch (RFC 7386).
pub fn merge(into: &mut Value, patch: &Value) {
    let Value::Object(changes) = patch else {
        *into = patch.clone();
        return;
    };
    if !into.is_object() {
        *into = json!({});
    }
    for (key, value) in changes {
        if value.is_null() {
            into.as_object_mut().unwrap().remove(key);
        } else {
            merge(&mut into[key], value);
        }
    }
}

/// Formats an action as text.
pub fn describe(action: &Action) -> String {
    match action {
        Action::Create { resource, namespace, object } => {
            let name = object["metadata"]["name"].as_str().unwrap_or_default();
            let mut brief = object.clone();
            for field in ["apiVersion", "kind"] {
                brief.as_object_mut().unwrap().remove(field);
            }
            for field in ["name", "namespace", "ownerReferences"] {
                brief["metadata"].as_object_mut().unwrap().remove(field);
            }
            format!("create {resource}/{namespace}/{name} {brief}")
        }
        Action::Patch { target, status, patch } => {
            let part = if *status { " status" } else { "" };
            format!("patch{part} {}{} {patch}", target.object, precondition(target))
        }
        Action::IssueToken { secret, account, patch } => {
            format!("issue a token of {account} to {}{} {patch}", secret.object, precondition(secret))
        }
        Action::Scale { target, replicas } => {
            format!("scale {}{} to {replicas}", target.object, precondition(target))
        }
        Action::Delete { target, grace_seconds, propagation } => {
            let grace = grace_seconds.map(|grace| format!(" grace {grace}")).unwrap_or_default();
            let propagation = propagation.map(|how| format!(" {how:?}")).unwrap_or_default();
            format!("delete {}{}{grace}{propagation}", target.object, precondition(target))
        }
        Action::Emit(event) => {
            format!("emit event {} {} {}: {}", event.regarding, event.kind.as_str(), event.reason, event.message)
        }
        Action::InOrder(steps) => steps.iter().map(describe).collect::<Vec<_>>().join("\nand then "),
        Action::Followed { action, event } => {
            format!("{}\nthen {}", describe(action), describe(&Action::Emit(event.clone())))
        }
    }
}

fn precondition(target: &Target) -> String {
    match target.precondition {
        Precondition::Uid => String::new(),
        Precondition::Revision(revision) => format!("@{revision}"),
    }
}

// Object builders.

pub fn namespace(name: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name},
        "spec": {"finalizers": ["kubernetes"]}, "status": {"phase": "Active"},
    })
}

pub fn node(name: &str, ready: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Node", "metadata": {"name": name}, "spec": {},
        "status": {"conditions": [{"type": "Ready", "status": ready, "lastTransitionTime": START}]},
    })
}

/// Returns a pod with the label `app: <app>`; `overrides` is merged into it.
pub fn pod(name: &str, app: &str, overrides: Value) -> Value {
    let mut pod = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": name, "namespace": "default", "labels": {"app": app}},
        "spec": {"containers": [{"name": "main", "image": "shop"}]},
        "status": {"phase": "Pending"},
    });
    merge(&mut pod, &overrides);
    pod
}

/// Returns a patch that makes a pod running and ready on a node.
pub fn running(node: &str, address: &str) -> Value {
    json!({
        "spec": {"nodeName": node},
        "status": {
            "phase": "Running", "podIP": address,
            "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": START}],
        },
    })
}

pub fn owned_by(kind: &str, name: &str, uid: &str) -> Value {
    let api_version = if kind == "Service" || kind == "Pod" { "v1" } else { "apps/v1" };
    json!({"metadata": {"ownerReferences": [{
        "apiVersion": api_version, "kind": kind, "name": name, "uid": uid, "controller": true, "blockOwnerDeletion": true,
    }]}})
}

pub fn replica_set(name: &str, app: &str, replicas: i64) -> Value {
    json!({
        "apiVersion": "apps/v1", "kind": "ReplicaSet",
        "metadata": {"name": name, "namespace": "default", "uid": format!("uid-of-set-{name}"), "labels": {"app": app}},
        "spec": {
            "replicas": replicas, "selector": {"matchLabels": {"app": app}},
            "template": {
                "metadata": {"labels": {"app": app}}, "spec": {"containers": [{"name": "main", "image": "shop"}]},
            },
        },
    })
}

pub fn deployment(name: &str, replicas: i64, image: &str) -> Value {
    json!({
        "apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": {"name": name, "namespace": "default", "uid": format!("uid-of-{name}")},
        "spec": {
            "replicas": replicas, "progressDeadlineSeconds": 600, "revisionHistoryLimit": 10,
            "strategy": {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": "25%", "maxUnavailable": "25%"}},
            "selector": {"matchLabels": {"app": name}},
            "template": {
                "metadata": {"labels": {"app": name}}, "spec": {"containers": [{"name": "main", "image": image}]},
            },
        },
    })
}

pub fn service(name: &str, app: &str) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Service",
        "metadata": {"name": name, "namespace": "default", "uid": format!("uid-of-service-{name}")},
        "spec": {"selector": {"app": app}, "clusterIP": "10.43.0.9", "ports": [{"port": 80, "targetPort": 8080}]},
    })
}

pub fn with(mut object: Value, patch: Value) -> Value {
    merge(&mut object, &patch);
    object
}
