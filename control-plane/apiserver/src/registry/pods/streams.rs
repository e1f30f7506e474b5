//! Authorizes a log, exec, attach or port-forward request and finds its node and container.

use std::sync::Arc;

use serde_json::Value;
use xebec_model::{Reason, Status, value};

use crate::cache::Stored;
use crate::registry::access::Access;
use crate::registry::admission::dynamic::DynamicAdmission;
use crate::registry::decode;
use crate::registry::storage::Storage;
use crate::request::{RequestContext, Target};

/// The node, pod and container of a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ContainerLocation {
    /// The node that the pod is bound to.
    pub node: String,
    pub uid: String,
    pub container: String,
}

/// Where a pod runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodLocation {
    /// The node that the pod is bound to.
    pub node: String,
    pub uid: String,
}

/// The kind of access to a pod.
#[derive(Clone, Debug, PartialEq)]
pub enum PodAccess {
    /// Reading its logs.
    Read,
    /// A CONNECT request with options of this kind, such as `PodExecOptions`.
    Connect(&'static str, Value),
}

pub(crate) struct PodLocator {
    pub(crate) storage: Arc<Storage>,
    pub(crate) access: Arc<Access>,
    pub(crate) dynamic_admission: Arc<DynamicAdmission>,
}

impl PodLocator {
    pub(crate) async fn locate_pod(
        &self,
        cx: &RequestContext,
        access: PodAccess,
        target: &Target,
    ) -> Result<PodLocation, Status> {
        let stored = self.pod_for_stream(cx, access, target).await?;
        location(target, &stored, &stored.object.to_value())
    }

    pub(crate) async fn locate_container(
        &self,
        cx: &RequestContext,
        access: PodAccess,
        target: &Target,
        container: &str,
    ) -> Result<ContainerLocation, Status> {
        let stored = self.pod_for_stream(cx, access, target).await?;
        let pod = stored.object.to_value();
        let container = select_container(&target.name, &pod, container)?;
        let PodLocation { node, uid } = location(target, &stored, &pod)?;
        Ok(ContainerLocation { node, uid, container })
    }

    async fn pod_for_stream(&self, cx: &RequestContext, access: PodAccess, target: &Target) -> Result<Stored, Status> {
        decode::check_subresource(target)?;
        let verb = if access == PodAccess::Read { "get" } else { "create" };
        self.access.authorize(cx, verb, target)?;
        self.storage.read_barrier(cx.deadline).await?;
        if let PodAccess::Connect(kind, options) = access {
            self.dynamic_admission.admit_connect(cx, target, kind, options).await?;
        }
        self.storage.cached(target).ok_or_else(|| Status::not_found(target.kind, &target.name))
    }
}

fn location(target: &Target, stored: &Stored, pod: &Value) -> Result<PodLocation, Status> {
    match value::text(pod, "/spec/nodeName").unwrap_or_default() {
        "" => Err(Status::new(Reason::BadRequest, format!("pod {} does not have a host assigned", target.name))),
        node => Ok(PodLocation { node: node.to_owned(), uid: stored.object.meta().uid.clone() }),
    }
}

/// Returns the named container, or the only one if no name is given.
fn select_container(pod_name: &str, pod: &Value, requested: &str) -> Result<String, Status> {
    let names = |list: &str| {
        value::list(pod, list)
            .iter()
            .filter_map(|item| value::text(item, "/name"))
            .map(str::to_owned)
            .collect::<Vec<_>>()
    };
    let containers = names("/spec/containers");
    let others = ["/spec/initContainers", "/spec/ephemeralContainers"].map(names).concat();
    if !requested.is_empty() {
        let found = containers.iter().chain(&others).any(|name| name == requested);
        let invalid = || Status::bad_request(format!("container {requested} is not valid for pod {pod_name}"));
        return found.then(|| requested.to_owned()).ok_or_else(invalid);
    }
    match containers.as_slice() {
        [only] => Ok(only.clone()),
        several => {
            let several = several.join(" ");
            Err(Status::bad_request(format!(
                "a container name must be specified for pod {pod_name}, choose one of: [{several}]"
            )))
        }
    }
}
