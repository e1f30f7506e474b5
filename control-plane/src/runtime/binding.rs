//! Carries out what the scheduler decides: binds pods, writes what is chosen for their claims, makes less important ones go, and tells
//! those that found no node why.

mod devices;

use std::sync::Arc;
use std::time::Duration;

use serde_json::json;
use tokio::time::Instant;
use xebec_api::conditions::{self, Condition};
use xebec_api::kinds::{PERSISTENT_VOLUME, PERSISTENT_VOLUME_CLAIM, POD};
use xebec_api::patch::PatchKind;
use xebec_api::pod::DEFAULT_SCHEDULER;
use xebec_api::storage::{BOUND_BY_CONTROLLER, SELECTED_NODE};
use xebec_api::value::text;
use xebec_api::{Object, Reason, Status, Subresource};
use xebec_controllers::{EventType, ObjectEvent, ObjectRef, Resource};
use xebec_scheduler::{Choice, Victim};

use super::events::Recorder;
use crate::authn::User;
use crate::registry::{
    DeleteOptions, Patch, Preconditions, Registry, RequestContext, Stored, Target, WriteOptions, rfc3339,
};
use crate::request::StalledWrites;
use crate::throttle::Throttle;

/// The name that pods ask for us by, and that our events come from.
pub(super) const COMPONENT: &str = DEFAULT_SCHEDULER;
/// Who owns what is written here, as Kubernetes names it.
const FIELD_MANAGER: &str = "kube-scheduler";
/// For one write, apart from its webhooks.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// How often a note is written again that others came before.
const RETRIES: usize = 3;

/// A pod, as the scheduler knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PodId {
    pub(super) object: ObjectRef,
    pub(super) uid: Arc<str>,
}

/// Who writes for the scheduler, and where.
#[derive(Clone)]
pub(super) struct Binder {
    registry: Registry,
    user: Arc<User>,
    recorder: Recorder,
    throttle: Throttle,
    stalled: StalledWrites,
}

impl Binder {
    pub(super) fn new(registry: Registry, recorder: Recorder) -> Self {
        Self {
            registry,
            user: Arc::new(User::scheduler()),
            recorder,
            throttle: Throttle::default(),
            stalled: StalledWrites::default(),
        }
    }

    /// How many of its writes wait for a webhook.
    pub(super) fn stalled(&self) -> usize {
        self.stalled.count()
    }

    /// The pods without a node, as the cache has them. It may be ahead of who asks, who hears of the changes later.
    pub(super) fn all_unbound(&self) -> Vec<Object> {
        let pods = self.registry.cache().list(&POD, None).into_iter().map(|stored| stored.object);
        pods.filter(|pod| pod.pod().is_some_and(|facts| facts.node.is_none())).collect()
    }

    /// Binds a pod. Whether it was: what was refused is decided anew.
    pub(super) async fn bind(&self, pod: &PodId, node: &str) -> bool {
        self.throttle.wait().await;
        let Some(target) = target(pod) else { return false };
        let body = json!({
            "apiVersion": "v1", "kind": "Binding",
            "metadata": {"name": &*pod.object.name, "namespace": &*pod.object.namespace, "uid": &*pod.uid},
            "target": {"apiVersion": "v1", "kind": "Node", "name": node},
        });
        let target = target.subresource(Subresource::Binding);
        match self.registry.create(&self.context(), &target, body, &WriteOptions::by(FIELD_MANAGER)).await {
            Ok(_) => {
                let message = format!("Successfully assigned {}/{} to {node}", pod.object.namespace, pod.object.name);
                self.tell(pod, EventType::Normal, "Scheduled", message);
                true
            }
            Err(status) => {
                tracing::debug!(pod = %pod.object, node, %status, "not bound");
                if is_refusal(&status) {
                    let message = format!("binding rejected: {}", status.message);
                    self.tell(pod, EventType::Warning, "FailedScheduling", message);
                }
                false
            }
        }
    }

    /// Writes what was chosen for the claims of a pod that is to go to this node. Whether all of it was: the rest is chosen anew.
    pub(super) async fn choose(&self, choices: &[Choice], node: &str) -> bool {
        self.throttle.wait().await;
        for choice in choices {
            if let Err(status) = self.write(choice, node).await {
                tracing::debug!(claim = ?choice.claim, node, %status, "no volume is chosen for a claim");
                return false;
            }
        }
        true
    }

    async fn write(&self, choice: &Choice, node: &str) -> Result<(), Status> {
        let (namespace, name) = &choice.claim;
        let (target, mut body) = match &choice.volume {
            Some(volume) => {
                let claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "namespace": &**namespace,
                    "name": &**name, "uid": &*choice.uid});
                let metadata = json!({"annotations": {BOUND_BY_CONTROLLER: "yes"}});
                let target = Target::new(&PERSISTENT_VOLUME, None, volume);
                (target, json!({"metadata": metadata, "spec": {"claimRef": claim}}))
            }
            None => {
                let metadata = json!({"uid": &*choice.uid, "annotations": {SELECTED_NODE: node}});
                (Target::new(&PERSISTENT_VOLUME_CLAIM, Some(namespace), name), json!({"metadata": metadata}))
            }
        };
        let stored = self.registry.cache().get(target.kind, target.namespace.as_deref(), &target.name);
        let stored = stored.ok_or_else(|| Status::not_found(target.kind, &target.name))?;
        let is_taken = match choice.volume {
            Some(_) => stored.object.to_value().pointer("/spec/claimRef").is_some(),
            None => stored.object.meta().annotations.contains_key(SELECTED_NODE),
        };
        if is_taken {
            return Err(Status::conflict(target.kind, &target.name, "it has been chosen already"));
        }
        body["metadata"]["resourceVersion"] = json!(stored.revision.to_string());
        self.registry.merge(&self.context(), &target, body, FIELD_MANAGER).await
    }

    /// Notes in the pod's status why no node fits, and on which one room is made for it, and tells people.
    pub(super) async fn explain(&self, pod: &PodId, why: String, nominated: Option<&str>) {
        self.throttle.wait().await;
        if let Err(status) = self.note(pod, &why, nominated).await {
            tracing::debug!(pod = %pod.object, %status, "the reason why it is not scheduled is not noted");
        }
        self.tell(pod, EventType::Warning, "FailedScheduling", why);
    }

    /// Others write the pod's status too: what comes between is read, and the note is written again.
    async fn note(&self, pod: &PodId, why: &str, nominated: Option<&str>) -> Result<(), Status> {
        let mut noted = self.note_once(pod, why, nominated).await;
        for _ in 0..RETRIES {
            if !noted.as_ref().is_err_and(|status| status.reason == Reason::Conflict) {
                break;
            }
            noted = self.note_once(pod, why, nominated).await;
        }
        noted
    }

    async fn note_once(&self, pod: &PodId, why: &str, nominated: Option<&str>) -> Result<(), Status> {
        let Some(target) = target(pod) else { return Ok(()) };
        let Some(current) = self.unbound(pod, &target) else { return Ok(()) };
        let mut value = current.object.to_value();
        let condition =
            Condition { condition_type: "PodScheduled", status: "False", reason: "Unschedulable", message: why };
        let is_known = text(&value, "/status/nominatedNodeName") == nominated;
        if !conditions::set(&mut value, condition, &rfc3339(self.registry.now())) && is_known {
            return Ok(());
        }
        let body = json!({
            "metadata": {"uid": &*pod.uid, "resourceVersion": current.revision.to_string()},
            "status": {"conditions": value["status"]["conditions"], "nominatedNodeName": nominated},
        });
        let target = target.subresource(Subresource::Status);
        match self.registry.merge(&self.context(), &target, body, FIELD_MANAGER).await {
            Err(status) if status.reason == Reason::NotFound => Ok(()),
            other => other,
        }
    }

    /// Has a pod go for a more important one, with the time that it may take to end. Whether it goes or is gone.
    pub(super) async fn preempt(&self, victim: &Victim, for_pod: &str, node: &str) -> bool {
        self.throttle.wait().await;
        let target = Target::new(&POD, Some(&victim.namespace), &victim.name);
        match self.disrupt(victim, &target).await {
            Ok(()) => {}
            Err(status) if is_gone(&status) => return true,
            Err(status) => {
                tracing::debug!(pod = %victim.name, namespace = %victim.namespace, %status, "not preempted");
                return false;
            }
        }
        let object = ObjectRef::new(Resource::PODS, &victim.namespace, &victim.name);
        let message = format!("Preempted by pod {for_pod} on node {node}");
        self.tell(&PodId { object, uid: victim.uid.clone() }, EventType::Normal, "Preempted", message);
        true
    }

    /// Says in the pod's status why it goes, before it does.
    async fn disrupt(&self, victim: &Victim, target: &Target) -> Result<(), Status> {
        let stored = self.registry.cache().get(target.kind, target.namespace.as_deref(), &target.name);
        let mut pod = stored.ok_or_else(|| Status::not_found(target.kind, &target.name))?.object.to_value();
        let message = format!("{COMPONENT}: preempting to accommodate a higher priority pod");
        let condition = Condition {
            condition_type: "DisruptionTarget",
            status: "True",
            reason: "PreemptionByScheduler",
            message: &message,
        };
        conditions::set(&mut pod, condition, &rfc3339(self.registry.now()));
        let condition = conditions::find(&pod, condition.condition_type);
        let body = json!({"metadata": {"uid": &*victim.uid}, "status": {"conditions": [condition]}});
        let patch = Patch { kind: PatchKind::Strategic, body };
        let status = target.clone().subresource(Subresource::Status);
        self.registry.patch(&self.context(), &status, &patch, &WriteOptions::by(FIELD_MANAGER)).await?;
        let preconditions = Preconditions { uid: Some(victim.uid.to_string()), resource_version: None };
        let options = DeleteOptions { preconditions, ..DeleteOptions::default() };
        self.registry.delete(&self.context(), target, &options).await.map(drop)
    }

    /// The pod as it is, if it still waits for a node: it may have got one since it was decided what to tell it.
    fn unbound(&self, pod: &PodId, target: &Target) -> Option<Stored> {
        let stored = self.registry.cache().get(target.kind, target.namespace.as_deref(), &target.name)?;
        let waits = stored.object.pod().is_some_and(|facts| facts.node.is_none());
        (waits && stored.object.meta().uid == *pod.uid).then_some(stored)
    }

    fn context(&self) -> RequestContext {
        RequestContext::new(self.user.clone(), Instant::now() + WRITE_TIMEOUT).counting(&self.stalled)
    }

    fn tell(&self, pod: &PodId, kind: EventType, reason: &'static str, message: String) {
        let (regarding, uid) = (pod.object.clone(), pod.uid.to_string());
        self.recorder.record(ObjectEvent { regarding, uid, kind, reason, message, component: COMPONENT });
    }
}

/// Who is gone already, or is another by now, need not go, and was not preempted.
fn is_gone(status: &Status) -> bool {
    matches!(status.reason, Reason::NotFound | Reason::Conflict)
}

/// Whether it was refused or timed out. Otherwise the pod has changed or there is no leader, which needs no event.
fn is_refusal(status: &Status) -> bool {
    !is_gone(status) && status.reason != Reason::ServiceUnavailable
}

fn target(pod: &PodId) -> Option<Target> {
    let kind = pod.object.resource.kind()?;
    Some(Target::new(kind, Some(&pod.object.namespace), &pod.object.name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::registry::testing::{Fixture, target};
    use crate::runtime::events::recorder;

    #[tokio::test]
    async fn a_pod_that_has_got_a_node_is_not_told_that_none_fits() {
        let fixture = Fixture::new().await;
        let (recorder, _telling) = recorder(fixture.registry.clone(), crate::runtime::AUTHOR);
        let binder = Binder::new(fixture.registry.clone(), recorder);
        let pod = target("pods", Some("default"), "p");
        let spec = json!({"containers": [{"name": "main", "image": "shop"}]});
        let created = fixture.create(&pod, json!({ "spec": spec })).await.unwrap();
        let uid: Arc<str> = created.object.meta().uid.as_str().into();
        let id = PodId { object: ObjectRef::new(Resource::PODS, "default", "p"), uid };
        let scheduled = || {
            let pod = fixture.cache.get(&POD, Some("default"), "p").unwrap().to_value();
            conditions::find(&pod, "PodScheduled").map(|condition| condition["status"].clone())
        };
        binder.explain(&id, "no room".to_owned(), None).await;
        assert_eq!(scheduled(), Some(json!("False")));
        assert!(binder.bind(&id, "n1").await);
        binder.explain(&id, "no room".to_owned(), None).await;
        assert_eq!(scheduled(), Some(json!("True")));
    }
}
