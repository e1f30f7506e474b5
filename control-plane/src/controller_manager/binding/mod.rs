//! Executes the scheduler's decisions: binds pods, writes volume choices for their claims, preempts lower-priority
//! pods, and reports why a pod is unschedulable.

mod devices;

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use serde_json::json;
use tokio::time::Instant;
use xebec_apiserver::authn::User;
use xebec_apiserver::registry::{
    DeleteOptions, Patch, Preconditions, Registry, RequestContext, Stored, Target, WriteOptions, rfc3339,
};
use xebec_apiserver::request::StalledWrites;
use xebec_controllers::{EventType, ObjectEvent, ObjectRef, Resource};
use xebec_kinds::kinds::{PERSISTENT_VOLUME, PERSISTENT_VOLUME_CLAIM, POD, row_of};
use xebec_kinds::patch::PatchKind;
use xebec_model::meta::conditions::{self, Condition};
use xebec_model::pod::DEFAULT_SCHEDULER;
use xebec_model::storage::{BOUND_BY_CONTROLLER, SELECTED_NODE};
use xebec_model::value::text;
use xebec_model::{Object, Reason, Status, Subresource};
use xebec_proto::log_retry;
use xebec_proto::retries::FailureStreak;
use xebec_scheduler::{Victim, VolumeChoice};

use super::events::Recorder;
use crate::throttle::Throttle;

/// The scheduler's name in `schedulerName` and in events.
pub(super) const COMPONENT: &str = DEFAULT_SCHEDULER;
/// The field manager of these writes, the same as in Kubernetes.
const FIELD_MANAGER: &str = "kube-scheduler";
/// The timeout of one write, excluding its webhooks.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
/// How often a status write is retried after a conflict.
const CONFLICT_RETRIES: usize = 3;

/// Identifies a pod for the scheduler.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct PodId {
    pub(super) object: ObjectRef,
    pub(super) uid: Arc<str>,
}

/// Performs the scheduler's writes.
#[derive(Clone)]
pub(super) struct Binder {
    registry: Registry,
    user: Arc<User>,
    recorder: Recorder,
    throttle: Throttle,
    stalled: StalledWrites,
    /// Shared by all pods, so that a policy that rejects thousands does not flood the log.
    rejections: Arc<Mutex<FailureStreak>>,
}

impl Binder {
    pub(super) fn new(registry: Registry, recorder: Recorder) -> Self {
        Self {
            registry,
            user: Arc::new(User::scheduler()),
            recorder,
            throttle: Throttle::default(),
            stalled: StalledWrites::default(),
            rejections: Arc::default(),
        }
    }

    /// The number of writes that are waiting for a webhook.
    pub(super) fn stalled(&self) -> usize {
        self.stalled.count()
    }

    /// The unscheduled pods in the cache. The cache may be ahead of the caller, which receives those changes later.
    pub(super) fn all_unbound(&self) -> Vec<Object> {
        let pods = self.registry.cache().list(&POD, None).into_iter().map(|stored| stored.object);
        pods.filter(|pod| pod.pod().is_some_and(|info| info.node.is_none())).collect()
    }

    /// Binds a pod and returns whether that succeeded. After a failure the pod is scheduled again.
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
                self.record_event(pod, EventType::Normal, "Scheduled", message);
                true
            }
            Err(status) => {
                self.report_failure(pod, "binding", &status);
                false
            }
        }
    }

    /// Writes the volume choices for the claims of a pod that will be bound to `node`. Returns whether all were
    /// written. The rest are chosen again.
    pub(super) async fn write_volume_choices(&self, pod: &PodId, choices: &[VolumeChoice], node: &str) -> bool {
        self.throttle.wait().await;
        for choice in choices {
            if let Err(status) = self.write_volume_choice(choice, node).await {
                self.report_failure(pod, &format!("volume choice for claim {}", choice.claim.1), &status);
                return false;
            }
        }
        true
    }

    async fn write_volume_choice(&self, choice: &VolumeChoice, node: &str) -> Result<(), Status> {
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

    /// Writes to the pod's status why it is unschedulable and which node is nominated for it, and records an event.
    pub(super) async fn report_unschedulable(&self, pod: &PodId, message: String, nominated: Option<&str>) {
        self.throttle.wait().await;
        if let Err(status) = self.set_unschedulable(pod, &message, nominated).await {
            self.report_failure(pod, "status update", &status);
        }
        self.record_event(pod, EventType::Warning, "FailedScheduling", message);
    }

    /// Writes the condition and retries on conflict, because other components also write the pod's status.
    async fn set_unschedulable(&self, pod: &PodId, message: &str, nominated: Option<&str>) -> Result<(), Status> {
        let mut result = self.try_set_unschedulable(pod, message, nominated).await;
        for _ in 0..CONFLICT_RETRIES {
            if !result.as_ref().is_err_and(|status| status.reason == Reason::Conflict) {
                break;
            }
            result = self.try_set_unschedulable(pod, message, nominated).await;
        }
        result
    }

    async fn try_set_unschedulable(&self, pod: &PodId, message: &str, nominated: Option<&str>) -> Result<(), Status> {
        let Some(target) = target(pod) else { return Ok(()) };
        let Some(current) = self.unbound(pod, &target) else { return Ok(()) };
        let mut value = current.object.to_value();
        let condition = Condition { condition_type: "PodScheduled", status: "False", reason: "Unschedulable", message };
        let is_nomination_unchanged = text(&value, "/status/nominatedNodeName") == nominated;
        if !conditions::set(&mut value, condition, &rfc3339(self.registry.now())) && is_nomination_unchanged {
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

    /// Deletes a victim gracefully to make room for a higher-priority pod. Returns whether it is terminating or already
    /// gone.
    pub(super) async fn preempt(&self, victim: &Victim, for_pod: &PodId, node: &str) -> bool {
        self.throttle.wait().await;
        let target = Target::new(&POD, Some(&victim.namespace), &victim.name);
        match self.disrupt(victim, &target).await {
            Ok(()) => {}
            Err(status) if is_gone(&status) => return true,
            Err(status) => {
                self.report_failure(for_pod, &format!("preemption on node {node}"), &status);
                return false;
            }
        }
        let object = ObjectRef::new(Resource::PODS, &victim.namespace, &victim.name);
        let message = format!("Preempted by pod {} on node {node}", for_pod.uid);
        self.record_event(&PodId { object, uid: victim.uid.clone() }, EventType::Normal, "Preempted", message);
        true
    }

    /// Sets the `DisruptionTarget` condition, then deletes the pod.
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

    /// Returns the current pod if it is still unscheduled. It may have been bound since it was found unschedulable.
    fn unbound(&self, pod: &PodId, target: &Target) -> Option<Stored> {
        let stored = self.registry.cache().get(target.kind, target.namespace.as_deref(), &target.name)?;
        let is_pending = stored.object.pod().is_some_and(|info| info.node.is_none());
        (is_pending && stored.object.meta().uid == *pod.uid).then_some(stored)
    }

    fn context(&self) -> RequestContext {
        RequestContext::new(self.user.clone(), Instant::now() + WRITE_TIMEOUT).with_stall_counter(&self.stalled)
    }

    /// Reports a failed write on the pod that waits for it.
    fn report_failure(&self, pod: &PodId, write: &str, status: &Status) {
        if !is_rejection(status) {
            return tracing::debug!(pod = %pod.object, write, %status, "a write of the scheduler failed");
        }
        self.record_event(pod, EventType::Warning, "FailedScheduling", format!("{write} rejected: {}", status.message));
        let mut rejections = self.rejections.lock().unwrap_or_else(PoisonError::into_inner);
        log_retry!(rejections, pod = %pod.object, write, %status,
            "cannot schedule a pod; check the admission policies and webhooks that apply to this write");
    }

    fn record_event(&self, pod: &PodId, kind: EventType, reason: &'static str, message: String) {
        let (regarding, uid) = (pod.object.clone(), pod.uid.to_string());
        self.recorder.record(ObjectEvent { regarding, uid, kind, reason, message, component: COMPONENT });
    }
}

/// Whether the pod was already deleted or replaced. Such a pod does not count as preempted.
fn is_gone(status: &Status) -> bool {
    matches!(status.reason, Reason::NotFound | Reason::Conflict)
}

/// Whether the write was rejected or timed out. Otherwise the pod has changed or there is no leader, which needs no
/// event.
fn is_rejection(status: &Status) -> bool {
    !is_gone(status) && status.reason != Reason::ServiceUnavailable
}

fn target(pod: &PodId) -> Option<Target> {
    let kind = row_of(pod.object.resource.kind()?)?;
    Some(Target::new(kind, Some(&pod.object.namespace), &pod.object.name))
}

#[cfg(test)]
mod tests {
    use xebec_apiserver::testing::{Fixture, target};

    use super::*;
    use crate::controller_manager::events::recorder;

    #[tokio::test]
    async fn bound_pod_is_not_marked_unschedulable() {
        let fixture = Fixture::new().await;
        let (recorder, _event_writer) = recorder(fixture.registry.clone(), crate::controller_manager::AUTHOR);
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
        binder.report_unschedulable(&id, "no room".to_owned(), None).await;
        assert_eq!(scheduled(), Some(json!("False")));
        assert!(binder.bind(&id, "n1").await);
        binder.report_unschedulable(&id, "no room".to_owned(), None).await;
        assert_eq!(scheduled(), Some(json!("True")));
    }
}
