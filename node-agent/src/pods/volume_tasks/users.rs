//! The pods that have a volume, and their backup hooks.

use std::io;
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::{ExecAction, LifecycleHandler};
use xebec_node_plan::desired::Desired;
use xebec_node_plan::pod::observed::Preparation;
use xebec_node_plan::pod_spec::lookup::container_of;
use xebec_node_plan::storage::access::is_written;
use xebec_proto::causes::chain;

use crate::node::Node;
use crate::pods::{PodView, Pods};
use crate::probes::{ProbeTarget, run_hook};

/// Pod annotations.
pub(super) const BEFORE: &str = "xebec.dev/backup-before";
pub(super) const AFTER: &str = "xebec.dev/backup-after";
const CONTAINER: &str = "xebec.dev/backup-container";
const HOOK_TIMEOUT: Duration = Duration::from_secs(60 * 60);

#[derive(Clone)]
pub(super) struct User {
    desired: Arc<Desired>,
    view: PodView,
    pub(super) writes: bool,
}

/// Returns the pods whose volumes are set up and include `data`, ordered by UID.
pub(super) fn of(node: &Node, pods: &Pods, data: &Path) -> Vec<User> {
    let mut users = Vec::new();
    for view in pods.views() {
        let has_volumes = view.observed.borrow().volumes == Preparation::Ready;
        if !has_volumes && !view.observed.borrow().any_running() {
            continue;
        }
        let desired = view.desired.borrow().clone();
        let links = node.layout.pod(desired.pod.metadata.uid.as_deref().unwrap_or_default()).join("volumes");
        let volumes = desired.spec().volumes.iter().flatten();
        let linked = volumes.filter(|volume| links.join(&volume.name).read_link().is_ok_and(|target| target == data));
        if let Some(writes) = linked.map(|volume| is_written(&desired, volume)).max() {
            users.push(User { desired, view, writes });
        }
    }
    users
}

impl User {
    pub(super) fn uid(&self) -> &str {
        self.desired.pod.metadata.uid.as_deref().unwrap_or_default()
    }

    pub(super) fn name(&self) -> &str {
        self.desired.pod.metadata.name.as_deref().unwrap_or_default()
    }

    pub(super) fn annotation(&self, name: &str) -> Option<&String> {
        self.desired.pod.metadata.annotations.as_ref()?.get(name).filter(|value| !value.trim().is_empty())
    }

    /// Runs the command in an annotation, if it is set: a JSON array, or else a line for `sh`.
    pub(super) async fn run_hook(&self, node: &Node, annotation: &str) -> io::Result<()> {
        let Some(line) = self.annotation(annotation) else { return Ok(()) };
        let failed = |cause: String| io::Error::other(format!("{annotation} of pod {} failed: {cause}", self.name()));
        let spec = self.desired.spec();
        let name = self.annotation(CONTAINER).or(spec.containers.first().map(|first| &first.name));
        let name = name.map_or("", String::as_str);
        let id = self.view.observed.borrow().container(name).running().map(|running| running.id.clone());
        let running = id.zip(container_of(spec, name));
        let (id, container) = running.ok_or_else(|| failed(format!("no container {name:?} is running")))?;
        let address = Ipv4Addr::LOCALHOST.into();
        let target = ProbeTarget { runtime: node.runtime.clone(), id, container: container.into_owned(), address };
        let command = serde_json::from_str(line).unwrap_or_else(|_| ["sh", "-c", line].map(str::to_owned).to_vec());
        let handler = LifecycleHandler { exec: Some(ExecAction { command: Some(command) }), ..Default::default() };
        run_hook(&target, &handler, HOOK_TIMEOUT).await.map_err(|error| failed(chain(&error)))
    }
}
