//! The end of a move or restore: keeps new pods off the volumes, stops the old ones, and records the volumes' new place.

use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::Instant;
use tonic::Status;
use xebec_apiserver::registry::Target;
use xebec_apiserver::request::{DeleteOptions, Preconditions, RequestContext, WriteOptions};
use xebec_kinds::kinds::POD;
use xebec_model::provisioning::local_path_location;
use xebec_model::storage::{TRANSFER, USED};
use xebec_model::{Object, Subresource};

use super::context::{Lock, Volumes};
use super::local_volume::{LocalVolume, PREVIOUS_NODE, pods_of};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Beyond the pods' grace period.
const STOP_TIMEOUT: Duration = Duration::from_secs(120);
const MAX_GRACE_SECONDS: i64 = 24 * 60 * 60;

pub(super) struct Handover<'a> {
    volumes: &'a Volumes,
    /// In one namespace.
    group: &'a [LocalVolume],
    to: &'a Object,
    force: bool,
    /// Its key is the mark on the volumes.
    lock: Lock<'a>,
}

impl<'a> Handover<'a> {
    /// Changes nothing, but fails if the pods could not be stopped now.
    pub(super) async fn check(
        volumes: &'a Volumes,
        group: &'a [LocalVolume],
        to: &'a Object,
        force: bool,
    ) -> Result<Handover<'a>, Status> {
        let lock = volumes.locks.try_take(uuid::Uuid::new_v4().to_string()).expect("a new ID is not in use");
        let handover = Handover { volumes, group, to, force, lock };
        handover.stop(&handover.pods(), true).await?;
        Ok(handover)
    }

    pub(super) async fn stop_pods(&self) -> Result<(), Status> {
        self.stop(&self.pods(), true).await?;
        for volume in self.group {
            let mark = json!({"metadata": {"annotations": {TRANSFER: self.lock.key}}});
            self.volumes.patch(&volume.target(), self.current(volume)?.stored.revision, mark).await?;
        }
        let mut pods = self.pods();
        self.stop(&pods, false).await?;
        let grace =
            pods.iter().filter_map(|pod| pod.to_value()["spec"]["terminationGracePeriodSeconds"].as_i64()).max();
        let grace = Duration::from_secs(grace.unwrap_or(0).clamp(0, MAX_GRACE_SECONDS).unsigned_abs());
        let deadline = Instant::now() + grace + STOP_TIMEOUT;
        // Pods that are bound from now on do not get the volume.
        while let Some(pod) = pods.first() {
            if Instant::now() > deadline {
                return Err(Status::failed_precondition(format!("pod {} has not stopped", pod.meta().name)));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
            let remaining = self.pods();
            pods.retain(|pod| remaining.iter().any(|other| other.meta().uid == pod.meta().uid));
        }
        Ok(())
    }

    /// Fails if the mark was removed, because a pod may then have written to the old place.
    pub(super) async fn commit(&self, volume: &LocalVolume) -> Result<(), Status> {
        let current = self.current(volume)?;
        let location = local_path_location(volume.name(), self.to)
            .filter(|_| current.annotation(TRANSFER) == Some(&self.lock.key));
        let mut patch = location.ok_or_else(|| changed(volume))?;
        let annotations = &mut patch["metadata"]["annotations"];
        annotations[TRANSFER] = Value::Null;
        annotations[USED] = "true".into();
        if volume.node != self.to.meta().name {
            annotations[PREVIOUS_NODE] = volume.node.as_str().into();
        }
        self.volumes.patch(&volume.target(), current.stored.revision, patch).await
    }

    /// Replaces a pod that the scheduler was already binding to the old node when the mark was set.
    pub(super) async fn finish(self) {
        let mut stranded = self.pods();
        stranded.retain(|pod| pod.pod().is_some_and(|pod| pod.node.as_deref() != Some(&self.to.meta().name)));
        if let Err(error) = self.stop(&stranded, false).await {
            tracing::warn!(error = error.message(), "failed to remove a pod from its volume's previous node");
        }
    }

    fn current(&self, volume: &LocalVolume) -> Result<LocalVolume, Status> {
        let found = LocalVolume::of_claim(self.volumes.cache(), &volume.claim.namespace, &volume.claim.name)?;
        let is_same = found.name() == volume.name() && found.node == volume.node;
        if is_same { Ok(found) } else { Err(changed(volume)) }
    }

    /// A pod that only waits for the data at its new place can stay.
    fn pods(&self) -> Vec<Object> {
        let claims: Vec<&str> = self.group.iter().map(|volume| volume.claim.name.as_str()).collect();
        let namespace = self.group.first().map_or("", |volume| &volume.claim.namespace);
        let mut pods = pods_of(self.volumes.cache(), namespace, &claims);
        pods.retain(|pod| {
            pod.pod().is_some_and(|pod| {
                pod.node.as_deref().is_some_and(|node| node != self.to.meta().name || !pod.addresses.is_empty())
            })
        });
        pods
    }

    async fn stop(&self, pods: &[Object], dry_run: bool) -> Result<(), Status> {
        for pod in pods {
            let meta = pod.meta();
            if meta.deletion_timestamp.is_some() {
                continue;
            }
            let refusal = |reason: &str| {
                Status::failed_precondition(format!(
                    "cannot stop pod {} (`xebec volume` with --force can): {reason}",
                    meta.name
                ))
            };
            let target = Target::new(&POD, meta.namespace.as_deref(), &meta.name);
            let cx = RequestContext::internal();
            let stopped = if self.force {
                let preconditions = Preconditions { uid: Some(meta.uid.clone()), resource_version: None };
                let options = DeleteOptions { preconditions, dry_run, ..DeleteOptions::default() };
                self.volumes.registry.delete(&cx, &target, &options).await.map(drop)
            } else if meta.controller().is_none() {
                return Err(refusal("no controller would create it again"));
            } else {
                let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": meta.name},
                    "deleteOptions": {"preconditions": {"uid": meta.uid}}});
                let options = WriteOptions { dry_run, ..WriteOptions::default() };
                self.volumes
                    .registry
                    .create(&cx, &target.subresource(Subresource::Eviction), eviction, &options)
                    .await
                    .map(drop)
            };
            match stopped {
                Err(status) if status.code == 429 => return Err(refusal(&status.message)),
                Err(status) if status.code != 404 => return Err(crate::grpc::to_grpc_status(status)),
                _ => {}
            }
        }
        Ok(())
    }
}

fn changed(volume: &LocalVolume) -> Status {
    Status::aborted(format!("the volume of claim {} was changed meanwhile; repeat the command", volume.claim.name))
}
