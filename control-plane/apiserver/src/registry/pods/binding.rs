//! The `pods/binding` subresource and Binding objects: assign a pod to a node, once.

use std::sync::Arc;

use serde_json::{Value, json};
use xebec_model::meta::conditions;
use xebec_model::{Object, Status, value};

use crate::admission::{Operation, copy_topology_labels};
use crate::cache::{Cache, Stored};
use crate::environment::{Environment, rfc3339};
use crate::registry::access::Access;
use crate::registry::admission::builtin::BuiltinAdmission;
use crate::registry::admission::dynamic::DynamicAdmission;
use crate::registry::context::{ManagedFieldsOperation, WriteContext};
use crate::registry::decode;
use crate::registry::guaranteed_update::{Decide, UpdateAction, Updater};
use crate::request::{RequestContext, Target, WriteOptions};

pub(crate) struct Binder {
    pub(crate) access: Arc<Access>,
    pub(crate) builtin_admission: Arc<BuiltinAdmission>,
    pub(crate) dynamic_admission: Arc<DynamicAdmission>,
    pub(crate) updater: Arc<Updater>,
    pub(crate) cache: Arc<Cache>,
    pub(crate) environment: Arc<dyn Environment>,
}

impl Binder {
    /// Assigns the pod to the node named in `body`, a `v1` Binding.
    pub(crate) async fn bind(
        &self,
        cx: &RequestContext,
        target: &Target,
        body: Value,
        options: &WriteOptions,
    ) -> Result<Stored, Status> {
        self.access.authorize(cx, "create", target)?;
        node_of(&body)?;
        let body =
            self.dynamic_admission.admit_subresource_call(cx, target, ("", "v1", "Binding"), body, options).await?;
        self.assign_node(cx, target, &body, options).await
    }

    /// Performs the binding after authorization and dynamic admission.
    pub(crate) async fn assign_node(
        &self,
        cx: &RequestContext,
        target: &Target,
        body: &Value,
        options: &WriteOptions,
    ) -> Result<Stored, Status> {
        let node = node_of(body)?;
        let decide = |current: Stored| {
            let old = current.to_value();
            check(target, &current, &old, body)?;
            let mut pod = old.clone();
            assign(&mut pod, node, body, &rfc3339(self.environment.now()));
            copy_topology_labels(&mut pod, &self.cache, node);
            let context = WriteContext {
                cx,
                target,
                options,
                old: Some(&old),
                old_in_request_version: None,
                ownership: ManagedFieldsOperation::Update,
            };
            self.builtin_admission.admit(&context, Operation::Create, &mut pod)?;
            Object::from_value(pod).map(UpdateAction::Put)
        };
        let decide: &Decide<'_> = &|current| Box::pin(std::future::ready(decide(current)));
        Ok(self.updater.guaranteed_update(cx, target, options.dry_run, decide).await?.stored)
    }
}

fn node_of(body: &Value) -> Result<&str, Status> {
    let kind = value::text(body, "/target/kind").unwrap_or("Node");
    let name = value::text(body, "/target/name").unwrap_or_default();
    if kind != "Node" || name.is_empty() {
        return Err(Status::bad_request("target: Required value: a binding must name a Node"));
    }
    Ok(name)
}

fn check(target: &Target, current: &Stored, pod: &Value, body: &Value) -> Result<(), Status> {
    decode::check_preconditions(target, current, body)?;
    let conflict = |reason: String| Err(Status::conflict(target.kind, &target.name, reason));
    if current.object.meta().deletion_timestamp.is_some() {
        return conflict(format!("pod {} is being deleted, cannot be assigned to a host", target.name));
    }
    if !value::list(pod, "/spec/schedulingGates").is_empty() {
        return conflict(format!("pod {} has non-empty .spec.schedulingGates", target.name));
    }
    match value::text(pod, "/spec/nodeName").unwrap_or_default() {
        "" => Ok(()),
        node => conflict(format!("pod {} is already assigned to node \"{node}\"", target.name)),
    }
}

fn assign(pod: &mut Value, node: &str, body: &Value, now: &str) {
    pod["spec"]["nodeName"] = json!(node);
    // The nomination is obsolete once the pod is bound.
    if let Some(status) = value::child(pod, "status").and_then(Value::as_object_mut) {
        status.remove("nominatedNodeName");
    }
    for field in ["annotations", "labels"] {
        for (key, text) in value::entries(body, &format!("/metadata/{field}")) {
            pod["metadata"][field][key] = text.clone();
        }
    }
    conditions::set(
        pod,
        conditions::Condition { condition_type: "PodScheduled", status: "True", reason: "", message: "" },
        now,
    );
}
