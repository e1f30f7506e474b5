//! The `pods/eviction` subresource: a delete that first checks the pod's disruption budget.
//!
//! An unhealthy pod consumes nothing from its budget, and is deleted only if it is unchanged since that check. If it
//! has changed, it is checked again, since the budget may now need it.

use std::sync::Arc;

use serde_json::Value;
use xebec_model::meta::conditions::{self, Condition};
use xebec_model::{Object, Reason, Status, value};

use super::disruption::{DisruptionBudgets, EvictionPermit};
use crate::cache::Stored;
use crate::environment::{Environment, rfc3339};
use crate::registry::access::Access;
use crate::registry::admission::dynamic::DynamicAdmission;
use crate::registry::decode;
use crate::registry::delete::{DeleteAdmission, Deleter};
use crate::registry::guaranteed_update::{Decide, UpdateAction, Updater};
use crate::registry::storage::Storage;
use crate::registry::storage::contention::Attempts;
use crate::request::{DeleteOptions, Preconditions, RequestContext, Target, WriteOptions};

pub(crate) struct Evictor {
    pub(crate) storage: Arc<Storage>,
    pub(crate) access: Arc<Access>,
    pub(crate) dynamic_admission: Arc<DynamicAdmission>,
    pub(crate) updater: Arc<Updater>,
    pub(crate) deleter: Arc<Deleter>,
    pub(crate) budgets: Arc<DisruptionBudgets>,
    pub(crate) environment: Arc<dyn Environment>,
}

impl Evictor {
    /// Evicts the pod according to `body`, a `policy/v1` Eviction.
    pub(crate) async fn evict(
        &self,
        cx: &RequestContext,
        target: &Target,
        body: Value,
        options: &WriteOptions,
    ) -> Result<Stored, Status> {
        self.access.authorize(cx, "create", target)?;
        check_name(target, &body)?;
        let body = self
            .dynamic_admission
            .admit_subresource_call(cx, target, ("policy", "v1", "Eviction"), body, options)
            .await?;
        let mut delete =
            body.get("deleteOptions").map_or_else(|| Ok(DeleteOptions::default()), DeleteOptions::from_json)?;
        delete.dry_run |= options.dry_run;
        let pod = Target { subresource: None, ..target.clone() };
        let uid = value::text(&body, "/metadata/uid").unwrap_or_default();
        let mut attempts = Attempts::until(cx.deadline);
        while attempts.next().await {
            let stored = self.find_pod(cx, &pod, uid, &delete.preconditions).await?;
            // The budget check does not cover another pod that takes this name meanwhile.
            delete.preconditions.uid = Some(stored.object.meta().uid.clone());
            if let Some(evicted) = self.try_evict(cx, &pod, &stored, &delete).await? {
                return Ok(evicted);
            }
        }
        Err(Status::too_many_requests("the pod is being modified concurrently; try again", 1))
    }

    /// Returns the pod if it meets the preconditions. Retries after a read barrier, since the cache may be stale.
    async fn find_pod(
        &self,
        cx: &RequestContext,
        pod: &Target,
        uid: &str,
        preconditions: &Preconditions,
    ) -> Result<Stored, Status> {
        let find = || {
            let stored = self.storage.cached(pod).ok_or_else(|| Status::not_found(pod.kind, &pod.name))?;
            decode::check_uid(pod, &stored, uid)?;
            decode::check_uid(pod, &stored, preconditions.uid.as_deref().unwrap_or_default())?;
            match preconditions.resource_version {
                Some(version) if version != stored.revision => Err(Status::modified(pod.kind, &pod.name)),
                _ => Ok(stored),
            }
        };
        if let Ok(stored) = find() {
            return Ok(stored);
        }
        self.storage.read_barrier(cx.deadline).await?;
        find()
    }

    /// Deletes the pod if its budget allows it. Returns `None` if the permit required an unchanged pod and the pod has
    /// changed.
    async fn try_evict(
        &self,
        cx: &RequestContext,
        pod: &Target,
        stored: &Stored,
        options: &DeleteOptions,
    ) -> Result<Option<Stored>, Status> {
        let mut options = options.clone();
        let permit = self.budgets.consume_disruption(cx, pod, stored, options.dry_run).await?;
        if permit == EvictionPermit::IfUnchanged {
            options.preconditions.resource_version = Some(stored.revision);
        }
        let decide: &Decide<'_> = &|current| Box::pin(self.decide_eviction(cx, pod, &options, current));
        match self.updater.guaranteed_update(cx, pod, options.dry_run, decide).await {
            Err(status) if permit == EvictionPermit::IfUnchanged && status.reason == Reason::Conflict => Ok(None),
            done => done.map(|updated| Some(updated.stored)),
        }
    }

    /// Decides the delete, adding the `DisruptionTarget` condition so that observers know that the pod did not fail by
    /// itself.
    async fn decide_eviction(
        &self,
        cx: &RequestContext,
        pod: &Target,
        options: &DeleteOptions,
        current: Stored,
    ) -> Result<UpdateAction, Status> {
        match self.deleter.decide_delete(cx, pod, options, DeleteAdmission::Done, current).await? {
            UpdateAction::Put(pod) => {
                let mut pod = pod.to_value();
                conditions::set(&mut pod, DISRUPTED, &rfc3339(self.environment.now()));
                Object::from_value(pod).map(UpdateAction::Put)
            }
            step => Ok(step),
        }
    }
}

const DISRUPTED: Condition<'_> = Condition {
    condition_type: "DisruptionTarget",
    status: "True",
    reason: "EvictionByEvictionAPI",
    message: "Eviction API: evicting",
};

/// The name in the body must match the name in the path.
fn check_name(target: &Target, body: &Value) -> Result<(), Status> {
    match value::text(body, "/metadata/name").filter(|name| *name != target.name) {
        None => Ok(()),
        Some(name) => Err(Status::bad_request(format!(
            "the name of the object ({name}) does not match the name on the URL ({})",
            target.name
        ))),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use xebec_model::Subresource;

    use super::*;
    use crate::cache::{Cache, Limits};
    use crate::registry::{Patch, PatchKind};
    use crate::testing::{Fixture, LaggingCache, cx, target};

    async fn report(f: &Fixture, target: &Target, status: &Value) {
        let patch = Patch { kind: PatchKind::Merge, body: json!({ "status": status }) };
        let target = target.clone().subresource(Subresource::Status);
        f.registry.patch(&cx(), &target, &patch, &WriteOptions::default()).await.unwrap();
    }

    /// Evicts a pod whose budget allows no ready pod to be evicted, through a master whose stale cache has the status
    /// `before`. Returns the error code, if any.
    pub(crate) async fn evict(before: Value, now: Value) -> Option<u16> {
        let cache = Cache::new(Limits::default());
        let lagging = LaggingCache::new(cache.clone());
        let f = Fixture::observed(cache, lagging.clone()).await;
        let pod = target("pods", Some("default"), "p");
        let spec = json!({"containers": [{"name": "main", "image": "shop"}]});
        f.create(&pod, json!({"metadata": {"labels": {"app": "web"}}, "spec": spec})).await.unwrap();
        report(&f, &pod, &before).await;
        let budget = target("poddisruptionbudgets", Some("default"), "web");
        let selector = json!({"matchLabels": {"app": "web"}});
        f.create(&budget, json!({"spec": {"minAvailable": 1, "selector": selector}})).await.unwrap();
        let healthy = json!({
            "observedGeneration": 1, "disruptionsAllowed": 0, "expectedPods": 1, "desiredHealthy": 1, "currentHealthy": 1,
        });
        report(&f, &budget, &healthy).await;
        lagging.hold();
        report(&f, &pod, &now).await;
        let eviction = pod.clone().subresource(Subresource::Eviction);
        let evicted = f.create(&eviction, json!({"metadata": {"name": "p"}}));
        let (evicted, ()) = tokio::join!(evicted, async { lagging.catch_up() });
        let remains = f.cache.get(pod.kind, Some("default"), "p").is_some();
        assert_eq!(remains, evicted.is_err());
        evicted.err().map(|status| status.code)
    }

    #[tokio::test]
    async fn pod_that_became_ready_meanwhile_is_subject_to_the_budget() {
        let ready = json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]});
        assert_eq!(evict(json!({"phase": "Pending"}), ready.clone()).await, Some(429));
        assert_eq!(evict(json!({"phase": "Running"}), ready).await, Some(429));
    }

    #[tokio::test]
    async fn pod_that_changed_but_is_still_pending_is_evicted() {
        assert_eq!(evict(json!({"phase": "Pending"}), json!({"phase": "Pending", "message": "soon"})).await, None);
    }
}
