//! Prepares and unprepares pods' ResourceClaims through Dynamic Resource Allocation (DRA) drivers.
//!
//! Drivers run in pods. [`xebec_node_plan::resources::device_claims`] decides which claims a pod may use; this module calls the
//! drivers. Claim state is saved on disk, so that each claim is unprepared exactly once, after its last pod, even if
//! the agent or a driver restarts.
//!
//! ```text
//! plugins ──▶ registered drivers ◀── prepare (before the sandbox), unprepare (after termination) ── pods
//!                                                │
//!                                         saved claim state ──▶ steps::start: CDI device names
//! ```

mod driver;
#[cfg(test)]
pub(crate) mod fake;

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

pub(crate) use driver::Driver;
use futures::future::join_all;
use k8s_openapi::api::core::v1::{Container, Pod};
use xebec_node_host::clock::now;
use xebec_node_host::keyed_locks::KeyedLocks;
use xebec_node_host::saved::{SaveError, Saved};
use xebec_node_plan::desired::Desired;
use xebec_node_plan::desired::device_claim::DeviceClaim;
use xebec_node_plan::resources::device_claims::held_claims::{ClaimDevices, HeldClaims, PreparedClaim};
use xebec_node_plan::resources::device_claims::presence::DriverPresence;
use xebec_node_plan::resources::device_claims::{Unusable, unprepared};
use xebec_node_plan::unix_millis::UnixMillis;
use xebec_proto::causes::chain;
use xebec_proto::dra::v1::Claim;

use crate::config::AgentConfig;
use crate::linux::system::boot_id;
use crate::plugins::retried_tasks::RetriedTasks;
use crate::plugins::{CallError, PluginChanges, RegisteredPlugins};

/// The file in the data directory that stores the claim state.
const STATE_FILE: &str = "device-claims.json";

/// Preparing or unpreparing a ResourceClaim failed.
#[derive(Debug, thiserror::Error)]
pub enum DeviceClaimError {
    /// The pod may not use the claim.
    #[error(transparent)]
    Unusable(#[from] Unusable),
    /// No driver with this name is registered.
    #[error("DRA driver {0} is not registered")]
    Unregistered(String),
    /// An older claim with the same name is still prepared. A force-deleted pod may still be using its devices.
    #[error(
        "old ResourceClaim with same name {claim} and different UID {uid} still exists (was its pod deleted by force?)"
    )]
    Predecessor {
        /// The name of both claims.
        claim: String,
        /// UID of the older claim.
        uid: String,
    },
    /// A call to the driver failed.
    #[error(transparent)]
    Call(#[from] CallError),
    /// The driver returned an error for the claim.
    #[error("{call} failed for ResourceClaim {claim}: {why}")]
    Failed { call: &'static str, claim: String, why: String },
    /// The driver's response does not mention the claim.
    #[error("{call} skipped ResourceClaim {claim}")]
    Skipped { call: &'static str, claim: String },
    /// The claim state cannot be saved.
    #[error("cannot {operation} {path}: {why}")]
    File { operation: &'static str, path: PathBuf, why: io::Error },
}

impl From<SaveError> for DeviceClaimError {
    fn from(SaveError { operation, path, source }: SaveError) -> DeviceClaimError {
        DeviceClaimError::File { operation, path, why: source }
    }
}

/// The node's DRA claim manager.
pub struct DeviceClaims {
    drivers: RegisteredPlugins<Driver>,
    /// Tracks when each driver was registered.
    presence: Mutex<DriverPresence>,
    state: Mutex<Saved<HeldClaims>>,
    /// Per-claim locks, so that there is one driver call at a time for each claim.
    locks: KeyedLocks,
    retried_tasks: RetriedTasks,
    boot_id: String,
}

impl DeviceClaims {
    /// Loads the claim state saved by the previous agent.
    pub(crate) fn open(config: &AgentConfig) -> Result<Arc<DeviceClaims>, SaveError> {
        let state = Saved::<HeldClaims>::load(&config.data_dir, STATE_FILE)?;
        Ok(Arc::new(DeviceClaims {
            drivers: RegisteredPlugins::default(),
            presence: Mutex::new(DriverPresence::of(state.value().drivers.clone(), now())),
            state: Mutex::new(state),
            locks: KeyedLocks::default(),
            retried_tasks: RetriedTasks::default(),
            boot_id: boot_id(),
        }))
    }

    /// Prepares the pod's claims that are not prepared yet.
    pub async fn prepare(&self, desired: &Desired) -> Result<(), DeviceClaimError> {
        let unprepared = unprepared(desired, self.state().value(), &self.boot_id)?;
        // Call no driver unless all are registered, so that deleting the pod does not have to wait for a missing
        // driver.
        for driver in unprepared.values().flat_map(|claim| claim.drivers.iter().flatten()) {
            self.find(driver)?;
        }
        for (name, claim) in &unprepared {
            self.prepare_one(&desired.pod, name, claim).await?;
        }
        Ok(())
    }

    async fn prepare_one(&self, pod: &Pod, name: &str, claim: &DeviceClaim) -> Result<(), DeviceClaimError> {
        let _lock = self.locks.lock(&claim.uid).await;
        let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
        if let Some(earlier) = self.state().value().predecessor((namespace, name), &claim.uid) {
            return Err(DeviceClaimError::Predecessor { claim: name.to_owned(), uid: earlier.to_owned() });
        }
        self.state().change(|state| state.hold((namespace, name), claim, uid(pod)))?;
        let claim_ref = Claim { namespace: namespace.to_owned(), uid: claim.uid.clone(), name: name.to_owned() };
        for driver in claim.drivers.iter().flatten() {
            // Another pod that shares the claim may have prepared it already.
            if !self.state().value().is_ready(&claim.uid, driver, &self.boot_id) {
                let devices = self.find(driver)?.prepare(&claim_ref).await?;
                let ready = PreparedClaim { boot: self.boot_id.clone(), devices };
                self.state().change(|state| state.set_ready(&claim.uid, driver, ready))?;
            }
        }
        Ok(())
    }

    /// Prepares the pod's claims and returns the CDI device names for a container that is about to start.
    pub async fn cdi_devices(
        &self,
        desired: &Desired,
        container: &Container,
    ) -> Result<BTreeSet<String>, DeviceClaimError> {
        self.prepare(desired).await?;
        let devices = self.of_container(&desired.pod, container).into_iter().flat_map(|share| share.devices);
        Ok(devices.flat_map(|(_, device)| device.cdi).collect())
    }

    /// Returns a container's share of the pod's claims.
    pub fn of_container(&self, pod: &Pod, container: &Container) -> Vec<ClaimDevices> {
        self.state().value().of_container(pod, container)
    }

    /// Unprepares the claims for which this terminated pod was the last user.
    pub async fn unprepare(&self, pod: &str) -> Result<(), DeviceClaimError> {
        let claims = self.state().value().of_pod(pod);
        // Concurrently, so that one hanging driver does not block the devices of others.
        let results = join_all(claims.iter().map(|claim| self.unprepare_one(pod, claim))).await;
        results.into_iter().collect()
    }

    async fn unprepare_one(&self, pod: &str, uid: &str) -> Result<(), DeviceClaimError> {
        let _lock = self.locks.lock(uid).await;
        let Some(claim) = self.state().value().get(uid).cloned() else { return Ok(()) };
        let is_last = claim.pods.iter().all(|other| other == pod);
        let claim_ref = Claim { namespace: claim.namespace, uid: uid.to_owned(), name: claim.name };
        for driver in claim.drivers.keys().filter(|_| is_last) {
            self.find(driver)?.unprepare(&claim_ref).await?;
            self.state().change(|state| state.mark_unprepared(uid, driver))?;
        }
        Ok(self.state().change(|state| state.release(uid, pod))?)
    }

    /// Given all pods of the node, releases the claims that are held for other pods.
    pub fn retain_pods(self: &Arc<Self>, pods: &BTreeSet<String>) {
        let recorded_pods = self.state().value().pods();
        recorded_pods.into_iter().filter(|uid| !pods.contains(uid)).for_each(|uid| self.release_pod(uid));
    }

    /// Releases any remaining claims of a deleted pod in the background.
    pub fn release_pod(self: &Arc<Self>, uid: String) {
        let claims = self.clone();
        self.retried_tasks.spawn(uid.clone(), move || {
            let (claims, uid) = (claims.clone(), uid.clone());
            async move { claims.unprepare(&uid).await }
        });
    }

    /// Cancels the operations in progress; the next agent resumes them.
    pub async fn shutdown(&self) {
        self.retried_tasks.shutdown().await;
    }

    /// Returns the driver registry, for plugin registration.
    pub(crate) fn drivers(&self) -> &RegisteredPlugins<Driver> {
        &self.drivers
    }

    /// Returns the drivers that were registered on this node but are now gone.
    pub(crate) fn unregistered_drivers(&self, now: UnixMillis) -> Vec<String> {
        let registered: BTreeSet<String> = self.drivers.all().into_iter().map(|driver| driver.name).collect();
        let is_known = registered.is_subset(&self.state().value().drivers);
        if !is_known && let Err(error) = self.state().change(|state| state.drivers.extend(registered.iter().cloned())) {
            tracing::warn!(error = chain(&error), "failed to save the list of DRA drivers");
        }
        let mut presence = self.presence.lock().unwrap_or_else(PoisonError::into_inner);
        presence.observe(registered, now);
        presence.expired(now)
    }

    /// Notifies when a driver registers or unregisters.
    pub fn changes(&self) -> PluginChanges {
        self.drivers.changes()
    }

    fn find(&self, driver: &str) -> Result<Driver, DeviceClaimError> {
        let found = self.drivers.find(|candidate| candidate.name == driver);
        found.ok_or_else(|| DeviceClaimError::Unregistered(driver.to_owned()))
    }

    fn state(&self) -> MutexGuard<'_, Saved<HeldClaims>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn uid(pod: &Pod) -> &str {
    pod.metadata.uid.as_deref().unwrap_or_default()
}
