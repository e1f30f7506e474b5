//! Maintains a mirror pod for each static pod of the node.
//!
//! The master creates it with its own identity, because a node may not create pods, and binds it to the reporting node.
//! Admission ensures that it refers to no object that the node could then read.

use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::Instant;
use xebec_apiserver::authn::User;
use xebec_apiserver::registry::{FieldValidation, RequestContext, Target, WriteOptions};
use xebec_model::Status;
use xebec_model::pod::mirror::{HASH, MIRROR};
use xebec_model::value::text;
use xebec_proto::static_pod;
use xebec_proto::v1::StaticPods;

use super::{ATTEMPT_TIMEOUT, FIELD_MANAGER, Reporter, kind};

/// How often mirror pods are checked. One may have been deleted, or its namespace may have been created.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// No Xebec node has this many static pods. Any beyond the limit get no mirror pod.
const MAX_STATIC_PODS: usize = 1024;

pub(super) async fn run(reporter: Reporter, mut updates: watch::Receiver<StaticPods>) {
    let mut mirrors: Vec<MirrorPod> = Vec::new();
    loop {
        tokio::select! {
            changed = updates.changed() => {
                if changed.is_err() {
                    return;
                }
                let pods = updates.borrow_and_update().pods_json.clone();
                mirrors = pods.iter().take(MAX_STATIC_PODS).filter_map(|json| MirrorPod::read(&reporter.node, json)).collect();
            }
            () = tokio::time::sleep(CHECK_INTERVAL), if !mirrors.is_empty() => {}
        }
        for mirror in &mut mirrors {
            Box::pin(mirror.sync(&reporter)).await;
        }
    }
}

/// A mirror pod to create.
struct MirrorPod {
    namespace: String,
    name: String,
    uid: String,
    object: Value,
    /// Whether the pod was missing at the last check.
    is_missing: bool,
    /// The error of the last attempt to create it.
    last_error: Option<Status>,
}

impl MirrorPod {
    /// Builds the mirror pod, dropping fields that the node may not set. Returns `None` if the report is unusable.
    fn read(node: &str, json: &[u8]) -> Option<MirrorPod> {
        let pod: Value = serde_json::from_slice(json).ok()?;
        let (namespace, name) =
            (text(&pod, "/metadata/namespace")?.to_owned(), text(&pod, "/metadata/name")?.to_owned());
        let mut annotations = pod["metadata"]["annotations"].clone();
        let uid = static_pod::uid(node, annotations[HASH].as_str()?);
        annotations[MIRROR] = json!(uid);
        let mut spec = pod["spec"].as_object()?.clone();
        spec.insert("nodeName".to_owned(), json!(node));
        // In the cluster, the priority comes from the PriorityClass.
        spec.remove("priority");
        let metadata = json!({
            "namespace": namespace, "name": name, "labels": pod["metadata"]["labels"], "annotations": annotations,
        });
        let object = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec});
        Some(MirrorPod { namespace, name, uid, object, is_missing: true, last_error: None })
    }

    async fn sync(&mut self, reporter: &Reporter) {
        let error = self.create_if_missing(reporter).await.err();
        if let Some(status) = error.as_ref().filter(|_| error != self.last_error) {
            let (node, pod) = (&reporter.node, &self.name);
            tracing::warn!(node, pod, %status, "failed to create mirror pod");
        }
        self.last_error = error;
    }

    /// Creates the mirror pod unless a pod with its name exists.
    async fn create_if_missing(&mut self, reporter: &Reporter) -> Result<(), Status> {
        let is_missing = reporter.cached(kind("Pod"), Some(&self.namespace), &self.name).is_none();
        // A recreated pod gets the same UID, so wait one check to let the client that deleted it observe the deletion.
        let is_due = std::mem::replace(&mut self.is_missing, is_missing) && is_missing;
        let node = reporter.cached(kind("Node"), None, &reporter.node);
        let Some(node) = node.filter(|_| is_due) else { return Ok(()) };
        let (node, uid) = (&reporter.node, &node.object.meta().uid);
        let mut object = self.object.clone();
        object["metadata"]["ownerReferences"] =
            json!([{"apiVersion": "v1", "kind": "Node", "name": node, "uid": uid, "controller": true}]);
        let target = Target::new(kind("Pod"), Some(&self.namespace), &self.name);
        let options = WriteOptions {
            uid: Some(self.uid.clone()),
            field_validation: FieldValidation::Ignore,
            ..WriteOptions::by(FIELD_MANAGER)
        };
        let cx = RequestContext::new(Arc::new(User::controller_manager()), Instant::now() + ATTEMPT_TIMEOUT);
        reporter.shared.registry.create(&cx, &target, object, &options).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mirror_pod_drops_fields_that_the_node_may_not_set() {
        let metadata = json!({"name": "web-n1", "namespace": "shop", "uid": "stolen", "finalizers": ["a/b"],
            "ownerReferences": [{"kind": "ReplicaSet"}], "annotations": {HASH: "h1", MIRROR: "stolen"}});
        let spec = json!({"nodeName": "n2", "priority": 9, "hostNetwork": true});
        let pod = json!({"metadata": metadata, "spec": spec}).to_string();
        let mirror = MirrorPod::read("n1", pod.as_bytes()).unwrap();
        assert_eq!(mirror.uid, static_pod::uid("n1", "h1"));
        assert_eq!(mirror.object["spec"], json!({"nodeName": "n1", "hostNetwork": true}));
        let metadata = mirror.object["metadata"].as_object().unwrap();
        assert_eq!(metadata.keys().collect::<Vec<_>>(), ["annotations", "labels", "name", "namespace"]);
        assert_eq!(metadata["annotations"][MIRROR], json!(mirror.uid));
        for invalid in ["", "{}", r#"{"metadata": {"name": "a", "namespace": "b"}, "spec": {}}"#] {
            assert!(MirrorPod::read("n1", invalid.as_bytes()).is_none(), "{invalid}");
        }
    }
}
