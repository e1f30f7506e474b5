//! The pod endpoints of a node, served from this master's cache: all pods, running pods, and an index of container
//! logs.

use std::fmt::Write;

use bytes::{BufMut, BytesMut};
use serde_json::Value;
use xebec_model::quantity::Quantity;
use xebec_model::value::{list, text};

use crate::registry::Stored;

/// JSON pointers to a pod's container lists, and to their statuses.
const CONTAINERS: [&str; 3] = ["/spec/containers", "/spec/initContainers", "/spec/ephemeralContainers"];
const STATUSES: [&str; 3] =
    ["/status/containerStatuses", "/status/initContainerStatuses", "/status/ephemeralContainerStatuses"];

/// Encodes a PodList.
pub(super) fn document(pods: &[Stored]) -> BytesMut {
    let mut document = BytesMut::from(&br#"{"kind":"PodList","apiVersion":"v1","metadata":{},"items":["#[..]);
    for (index, pod) in pods.iter().enumerate() {
        if index > 0 {
            document.put_u8(b',');
        }
        document.put(pod.to_json());
    }
    document.put(&b"]}"[..]);
    document
}

/// Whether any container of the pod is running.
pub(super) fn is_running(pod: &Stored) -> bool {
    let pod = pod.to_value();
    STATUSES.iter().flat_map(|pointer| list(&pod, pointer)).any(|status| status.pointer("/state/running").is_some())
}

/// Returns the names of a pod's regular, init and ephemeral containers.
pub(super) fn containers(pod: &Value) -> impl Iterator<Item = &str> {
    CONTAINERS.into_iter().flat_map(move |pointer| list(pod, pointer)).filter_map(|container| text(container, "/name"))
}

/// The status of a container, once it has one.
pub(super) fn status<'a>(pod: &'a Value, container: &str) -> Option<&'a Value> {
    find_by_name(pod, STATUSES, container)
}

/// Returns a container's request or limit, such as `limits/memory`, from its status or else from its spec.
pub(super) fn resource(pod: &Value, container: &str, resource_path: &str) -> Option<Quantity> {
    let sources = [status(pod, container), find_by_name(pod, CONTAINERS, container)];
    let resources = sources.into_iter().flatten().find_map(|entry| entry.get("resources"))?;
    Quantity::parse(text(resources, &format!("/{resource_path}"))?).ok()
}

fn find_by_name<'a>(pod: &'a Value, lists: [&str; 3], name: &str) -> Option<&'a Value> {
    lists.into_iter().flat_map(|pointer| list(pod, pointer)).find(|entry| text(entry, "/name") == Some(name))
}

/// Renders an HTML index of the logs of each container. `up` is the relative path to the root of the node's endpoints.
pub(super) fn index_of_logs(pods: &[Stored], up: &str) -> String {
    let mut page = "<!doctype html>\n<title>Container logs</title>\n<pre>\n".to_owned();
    for pod in pods {
        let (meta, value) = (pod.object.meta(), pod.to_value());
        let namespace = meta.namespace.as_deref().unwrap_or_default();
        for container in containers(&value) {
            // These are DNS names, which need no HTML escaping.
            let path = format!("{namespace}/{}/{container}", meta.name);
            writeln!(page, "<a href=\"{up}containerLogs/{path}\">{path}</a>").expect("writing to a String cannot fail");
        }
    }
    page + "</pre>\n"
}
