//! Devices that pods claim, and what drivers have in hand for them.
//!
//! Drivers run in pods and speak Kubernetes' API for dynamic resource allocation (DRA). Which claims a pod may use is decided in
//! [`xebec_node_plan::device_claims`]; here drivers are asked. What they have in hand is kept on disk, so that each claim is taken back
//! once, after its last pod, whoever is started again.
//!
//! ```text
//! plugins ──▶ RegisteredPlugins<Driver> ◀── prepare (before a pod's sandbox), unprepare (after its end) ── pods
//!                                                │
//!                                          Saved<HeldClaims> ── give ──▶ steps::start: names of the Container Device Interface
//! ```

#[cfg(test)]
pub(crate) mod double;
mod driver;

use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures::future::join_all;
use k8s_openapi::api::core::v1::{Container, Pod};
use xebec_node_plan::device_claims::held_claims::{HeldClaims, Ready, Share};
use xebec_node_plan::device_claims::presence::Presence;
use xebec_node_plan::device_claims::{DeviceClaim, Unusable, lacking};
use xebec_node_plan::moment::Moment;
use xebec_node_plan::pod::action::Desired;
use xebec_proto::causes::chain;
use xebec_proto::dra::v1::Claim;

use crate::config::AgentConfig;
use crate::facts::boot_id;
use crate::keyed_locks::KeyedLocks;
use crate::node::now;
use crate::plugins::{CallError, Changes, RegisteredPlugins};
use crate::retried_tasks::RetriedTasks;
use crate::saved::{SaveError, Saved};

pub(crate) use driver::Driver;

/// What drivers have in hand, in the data directory.
const HELD: &str = "device-claims.json";

/// A pod does not get the devices that it claims, or they are not taken back.
#[derive(Debug, thiserror::Error)]
pub enum DeviceClaimError {
    /// It may not have them.
    #[error(transparent)]
    Unusable(#[from] Unusable),
    /// There is no driver of this name.
    #[error("DRA driver {0} is not registered")]
    Unregistered(String),
    /// A pod that was deleted by force may still use the same devices.
    #[error(
        "old ResourceClaim with same name {claim} and different UID {uid} still exists (was its pod deleted by force?)"
    )]
    Predecessor {
        /// The name of both.
        claim: String,
        /// Of the earlier one.
        uid: String,
    },
    /// A driver does not answer as it should.
    #[error(transparent)]
    Call(#[from] CallError),
    /// A driver says no.
    #[error("{call} failed for ResourceClaim {claim}: {why}")]
    Failed {
        /// What it was asked.
        call: &'static str,
        /// For which claim.
        claim: String,
        /// What it said.
        why: String,
    },
    /// A driver has said nothing of the claim.
    #[error("{call} skipped ResourceClaim {claim}")]
    Skipped {
        /// What it was asked.
        call: &'static str,
        /// For which claim.
        claim: String,
    },
    /// What is in hand cannot be written down.
    #[error("cannot {operation} {path}: {why}")]
    File {
        /// What was attempted.
        operation: &'static str,
        /// On which file.
        path: PathBuf,
        /// Why not.
        why: io::Error,
    },
}

impl From<SaveError> for DeviceClaimError {
    fn from(SaveError { operation, path, source }: SaveError) -> DeviceClaimError {
        DeviceClaimError::File { operation, path, why: source }
    }
}

/// The devices that the node's pods claim.
pub struct DeviceClaims {
    drivers: RegisteredPlugins<Driver>,
    /// When drivers were there.
    presence: Mutex<Presence>,
    held: Mutex<Saved<HeldClaims>>,
    /// Claims that drivers are asked for. Each is asked for once at a time.
    locks: KeyedLocks,
    retried_tasks: RetriedTasks,
    boot: String,
}

impl DeviceClaims {
    /// With what drivers had in hand when the last agent ended.
    pub(crate) fn open(config: &AgentConfig) -> Result<Arc<DeviceClaims>, SaveError> {
        let held = Saved::<HeldClaims>::load(&config.data_dir, HELD)?;
        Ok(Arc::new(DeviceClaims {
            drivers: RegisteredPlugins::default(),
            presence: Mutex::new(Presence::of(held.value().drivers.clone(), now())),
            held: Mutex::new(held),
            locks: KeyedLocks::default(),
            retried_tasks: RetriedTasks::default(),
            boot: boot_id(),
        }))
    }

    /// Has drivers get the devices ready that the pod claims, unless they are.
    pub async fn prepare(&self, desired: &Desired) -> Result<(), DeviceClaimError> {
        let lacking = lacking(desired, self.held().value(), &self.boot)?;
        // Nothing is asked for if not all can be had: a pod that is deleted then waits for no driver.
        for driver in lacking.values().flat_map(|claim| claim.drivers.iter().flatten()) {
            self.find(driver)?;
        }
        for (name, claim) in &lacking {
            self.prepare_one(&desired.pod, name, claim).await?;
        }
        Ok(())
    }

    async fn prepare_one(&self, pod: &Pod, name: &str, claim: &DeviceClaim) -> Result<(), DeviceClaimError> {
        let _lock = self.locks.lock(&claim.uid).await;
        let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
        if let Some(earlier) = self.held().value().predecessor((namespace, name), &claim.uid) {
            return Err(DeviceClaimError::Predecessor { claim: name.to_owned(), uid: earlier.to_owned() });
        }
        self.held().change(|held| held.hold((namespace, name), claim, uid(pod)))?;
        let asked = Claim { namespace: namespace.to_owned(), uid: claim.uid.clone(), name: name.to_owned() };
        for driver in claim.drivers.iter().flatten() {
            // Another pod that uses the claim may have come first.
            if !self.held().value().is_ready(&claim.uid, driver, &self.boot) {
                let devices = self.find(driver)?.prepare(&asked).await?;
                let ready = Ready { boot: self.boot.clone(), devices };
                self.held().change(|held| held.set_ready(&claim.uid, driver, ready))?;
            }
        }
        Ok(())
    }

    /// What a container needs that is about to start, so that it can use what it claims: names of the Container Device Interface.
    pub async fn give(&self, desired: &Desired, container: &Container) -> Result<BTreeSet<String>, DeviceClaimError> {
        self.prepare(desired).await?;
        let devices = self.of_container(&desired.pod, container).into_iter().flat_map(|share| share.devices);
        Ok(devices.flat_map(|(_, device)| device.cdi).collect())
    }

    /// What a container has of the pod's claims.
    pub fn of_container(&self, pod: &Pod, container: &Container) -> Vec<Share> {
        self.held().value().of_container(pod, container)
    }

    /// Has drivers take back what nobody uses after this pod, which has ended.
    pub async fn unprepare(&self, pod: &str) -> Result<(), DeviceClaimError> {
        let claims = self.held().value().of_pod(pod);
        // All at once: a driver that hangs keeps no other's devices.
        let taken_back = join_all(claims.iter().map(|claim| self.unprepare_one(pod, claim))).await;
        taken_back.into_iter().collect()
    }

    async fn unprepare_one(&self, pod: &str, uid: &str) -> Result<(), DeviceClaimError> {
        let _lock = self.locks.lock(uid).await;
        let Some(claim) = self.held().value().get(uid).cloned() else { return Ok(()) };
        let is_last = claim.pods.iter().all(|other| other == pod);
        let asked = Claim { namespace: claim.namespace, uid: uid.to_owned(), name: claim.name };
        for driver in claim.drivers.keys().filter(|_| is_last) {
            self.find(driver)?.unprepare(&asked).await?;
            self.held().change(|held| held.take_back(uid, driver))?;
        }
        Ok(self.held().change(|held| held.leave(uid, pod))?)
    }

    /// These are all pods of the node. What drivers have in hand for others, they are to take back.
    pub fn keep_only(self: &Arc<Self>, pods: &BTreeSet<String>) {
        let strays = self.held().value().pods();
        strays.into_iter().filter(|uid| !pods.contains(uid)).for_each(|uid| self.forget(uid));
    }

    /// The pod is gone. Should drivers still have something in hand for it, they are to take it back.
    pub fn forget(self: &Arc<Self>, uid: String) {
        let claims = self.clone();
        self.retried_tasks.begin(uid.clone(), move || {
            let (claims, uid) = (claims.clone(), uid.clone());
            async move { claims.unprepare(&uid).await }
        });
    }

    /// Ends what is under way; the next agent goes on with it.
    pub async fn shutdown(&self) {
        self.retried_tasks.shutdown().await;
    }

    /// The drivers, for who takes plugins.
    pub(crate) fn drivers(&self) -> &RegisteredPlugins<Driver> {
        &self.drivers
    }

    /// The drivers that the node has had and has no more.
    pub(crate) fn gone_drivers(&self, now: Moment) -> Vec<String> {
        let there: BTreeSet<String> = self.drivers.all().into_iter().map(|driver| driver.name).collect();
        let is_known = there.is_subset(&self.held().value().drivers);
        if !is_known && let Err(error) = self.held().change(|held| held.drivers.extend(there.iter().cloned())) {
            tracing::warn!(error = chain(&error), "the next agent will not know which drivers of devices there were");
        }
        let mut presence = self.presence.lock().unwrap_or_else(PoisonError::into_inner);
        presence.see(there, now);
        presence.gone(now)
    }

    /// Wakes when a driver has come or gone.
    pub fn changes(&self) -> Changes {
        self.drivers.changes()
    }

    fn find(&self, driver: &str) -> Result<Driver, DeviceClaimError> {
        let found = self.drivers.find(|known| known.name == driver);
        found.ok_or_else(|| DeviceClaimError::Unregistered(driver.to_owned()))
    }

    fn held(&self) -> MutexGuard<'_, Saved<HeldClaims>> {
        self.held.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn uid(pod: &Pod) -> &str {
    pod.metadata.uid.as_deref().unwrap_or_default()
}
