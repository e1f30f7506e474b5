//! Having drivers put volumes where pods' are, make their file systems larger, and take them back.
//!
//! ```text
//! in use, by the Node's status ─▶ staged, for all pods of the node ─▶ published, for one ══ the pod runs
//!                                      unstaged, after the last pod ◀─ unpublished ◀═══════════════════╝
//! ```

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::sync::OwnedMutexGuard;
use xebec_node_plan::csi::held_volumes::{HeldVolume, RequestedPath, VolumeId};
use xebec_node_plan::csi::request::{DriverVolume, Growth, Obstacle, requests};
use xebec_node_plan::pod::action::Desired;
use xebec_node_plan::volumes::ClaimError;

use super::directories::{failed, make, real, remove, table};
use super::driver::Driver;
use super::own::shared;
use super::{Csi, CsiError};
use crate::volumes::{self, VolumeError};

/// For the masters to note that a volume is in use. Writing takes them milliseconds, finding a new leader seconds.
const NOTED: Duration = Duration::from_secs(30);

/// A driver that has no room is not asked more often than this how much it has.
const RECOUNT: Duration = Duration::from_secs(10);

/// Which volumes of a pod are mounted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum VolumeSelection {
    /// All, but for those that are there.
    Missing,
    /// Those whose drivers want to be asked again and again.
    Renewed,
    /// Those that have grown, while their file systems have not.
    Grown,
}

impl VolumeSelection {
    fn includes(self, volume: &DriverVolume) -> bool {
        match self {
            VolumeSelection::Missing => true,
            VolumeSelection::Renewed => volume.is_renewed,
            VolumeSelection::Grown => volume.growth.is_some(),
        }
    }
}

impl Csi {
    /// Has drivers put the pod's volumes where they belong, as large as they are. Whether they are there; if not, the masters had to be waited
    /// for. What was known of the volumes may be old then, so drivers are to be asked by what is known now.
    pub async fn mount(&self, desired: &Arc<Desired>, wanted: VolumeSelection) -> Result<bool, VolumeError> {
        let asked = requests(desired, &self.expected());
        if let Err(Obstacle { why: ClaimError::NoRoom { driver: name, .. }, .. }) = &asked
            && let Some(driver) = self.drivers.due(name, RECOUNT)
        {
            // No more pods are to come for which there is no room.
            self.drivers.clone().recount(name.clone(), driver).await;
        }
        let mut asked =
            asked.map_err(|obstacle| VolumeError::Claim { volume: obstacle.volume, source: obstacle.why })?;
        asked.retain(|volume| wanted.includes(volume));
        self.hold(desired, &asked)?;
        if let Some((volume, name)) = self.find_unnoted(&asked) {
            let noted = tokio::time::timeout(NOTED, self.uplink.noted(&name)).await;
            return noted.map(|()| false).map_err(|_| failed_mount(volume, CsiError::Unnoted));
        }
        for volume in &asked {
            match &volume.growth {
                Some(growth) if wanted == VolumeSelection::Grown => {
                    let grown = self.grow(desired, volume, growth).await;
                    grown.map_err(|source| VolumeError::Growth { volume: volume.name.clone(), source })?;
                }
                _ => self.mount_one(desired, volume).await.map_err(|source| failed_mount(volume, source))?,
            }
        }
        Ok(true)
    }

    /// Whether a driver was asked for a volume of the pod.
    pub(crate) fn holds_for(&self, uid: &str) -> bool {
        !self.held().value().of_pod(uid).is_empty()
    }

    /// The pods for which a driver has mounted a volume that is no longer mounted, for the pod or for the whole node.
    pub(crate) fn pods_with_lost_mounts(&self) -> BTreeSet<String> {
        let Ok(table) = table(&self.mounts) else { return BTreeSet::new() };
        let held = self.held().value().clone();
        let is_lost = |asked: &RequestedPath| !asked.is_there(&self.boot, table.has(&real(&asked.path)));
        let lacks = |uid: &str, volume: HeldVolume| {
            volume.pods.get(uid).into_iter().flatten().chain(&volume.staged).any(is_lost)
        };
        held.pods().into_iter().filter(|uid| held.of_pod(uid).iter().any(|id| lacks(uid, held.get(id)))).collect()
    }

    /// Writes down that the pod wants these volumes.
    fn hold(&self, desired: &Desired, volumes: &[DriverVolume]) -> Result<(), VolumeError> {
        for volume in volumes {
            let held = self.change(&VolumeId::of(volume), |held| {
                // Another pod may name the same disk itself, and need not have it attached.
                held.is_attached |= volume.attachment.is_some();
                held.pods.entry(uid(desired).to_owned()).or_default();
            });
            held.map_err(|source| failed_mount(volume, source))?;
        }
        Ok(())
    }

    /// An attached volume of which the masters have not noted that it is in use. They could have it detached.
    fn find_unnoted<'a>(&self, volumes: &'a [DriverVolume]) -> Option<(&'a DriverVolume, String)> {
        let attached = volumes.iter().filter(|volume| volume.attachment.is_some());
        let mut named = attached.map(|volume| (volume, VolumeId::of(volume).unique_name()));
        named.find(|(_, name)| !self.uplink.is_noted(name))
    }

    async fn mount_one(&self, desired: &Arc<Desired>, volume: &DriverVolume) -> Result<(), CsiError> {
        let (driver, id) = (self.driver(&volume.driver)?, VolumeId::of(volume));
        let _lock = self.locks.lock(&id.unique_name()).await;
        // A pod that was deleted by force may still write.
        if volume.is_for_one_pod() && self.known(&id).is_with_another(uid(desired)) {
            return Err(CsiError::Occupied);
        }
        let staged = match driver.stages() && !volume.is_ephemeral {
            true => Some(self.stage(&driver, volume, &id).await?),
            false => None,
        };
        let target = self.publish(&driver, volume, uid(desired), staged.as_deref()).await?;
        if volume.is_given && driver.leaves_group(volume).await? {
            give(desired.clone(), target).await?;
        }
        Ok(())
    }

    /// Gives the place of the volume that all pods of the node share.
    async fn stage(&self, driver: &Driver, volume: &DriverVolume, id: &VolumeId) -> Result<PathBuf, CsiError> {
        let known = self.known(id).staged;
        let usual = || self.directories.staging(&volume.driver, &volume.handle, &volume.name, volume.is_block);
        let path = known.as_ref().map_or_else(usual, |asked| asked.path.clone());
        if !self.is_there(known.as_ref())? {
            make(&path)?;
            let asked = RequestedPath { path: path.clone(), boot: self.boot.clone(), done: None };
            self.change(id, |held| held.staged = Some(asked.clone()))?;
            let _turn = self.take_shared(id).await;
            driver.stage(volume, &path).await?;
            let done = Some(self.is_mount(&path)?);
            self.change(id, |held| held.staged = Some(RequestedPath { done, ..asked }))?;
        }
        Ok(path)
    }

    /// Gives the place of the volume that the pod has for itself.
    async fn publish(
        &self,
        driver: &Driver,
        volume: &DriverVolume,
        uid: &str,
        staged: Option<&Path>,
    ) -> Result<PathBuf, CsiError> {
        let (id, target) = (VolumeId::of(volume), self.directories.target(uid, &volume.name, volume.is_block));
        let known = self.known(&id).pods.remove(uid).flatten();
        if volume.is_renewed || !self.is_there(known.as_ref())? {
            make(target.parent().unwrap_or(&target))?;
            let asked = RequestedPath { path: target.clone(), boot: self.boot.clone(), done: None };
            let note =
                |asked: RequestedPath| self.change(&id, |held| drop(held.pods.insert(uid.to_owned(), Some(asked))));
            note(asked.clone())?;
            driver.publish(volume, staged, &target).await?;
            let is_mount = self.is_mount(&target)?;
            // Files that are made for the pod alone may lie there as they are.
            if !(is_mount || volume.is_ephemeral || volume.is_block) {
                return Err(CsiError::Unmounted { driver: volume.driver.clone(), path: target });
            }
            note(RequestedPath { done: Some(is_mount), ..asked })?;
        }
        Ok(target)
    }

    /// Has the file system follow its volume, and tells the masters.
    async fn grow(&self, desired: &Desired, volume: &DriverVolume, growth: &Growth) -> Result<(), CsiError> {
        let (driver, id) = (self.driver(&volume.driver)?, VolumeId::of(volume));
        let _lock = self.locks.lock(&id.unique_name()).await;
        if driver.grows() {
            let staged = self.known(&id).staged;
            let target = self.directories.target(uid(desired), &volume.name, volume.is_block);
            driver.grow(volume, growth, staged.as_ref().map(|asked| asked.path.as_path()), &target).await?;
        }
        self.uplink.volume_grown(&volume.name, growth.bytes);
        Ok(())
    }

    /// Has drivers take back all that the pod has of them.
    pub async fn unmount(self: &Arc<Self>, uid: &str) -> Result<(), CsiError> {
        let volumes = self.held().value().of_pod(uid);
        // All at once: a driver that hangs keeps no other's volume.
        let given_back = join_all(volumes.iter().map(|id| self.unmount_one(uid, id))).await;
        volumes.into_iter().for_each(|id| self.unstage_when_idle(id));
        given_back.into_iter().collect()
    }

    async fn unmount_one(&self, uid: &str, id: &VolumeId) -> Result<(), CsiError> {
        let _lock = self.locks.lock(&id.unique_name()).await;
        if let Some(asked) = self.known(id).pods.remove(uid).flatten() {
            if let Some(driver) = self.find_for(id, &asked)? {
                driver.unpublish(&id.handle, &asked.path).await?;
            }
            self.check_given_back(id, &asked.path)?;
        }
        self.change(id, |held| drop(held.pods.remove(uid)))
    }

    /// A turn with what the volume shares with others, if there is such a thing.
    async fn take_shared(&self, id: &VolumeId) -> Option<OwnedMutexGuard<()>> {
        match shared(&id.driver, &id.handle) {
            Some(thing) => Some(self.locks.lock(&thing).await),
            None => None,
        }
    }

    /// A pod does not wait for this: it may be the next one's turn to have the volume.
    fn unstage_when_idle(self: &Arc<Self>, id: VolumeId) {
        let csi = self.clone();
        self.retried_tasks.begin(id.unique_name(), move || {
            let (csi, id) = (csi.clone(), id.clone());
            async move { csi.unstage(&id).await }
        });
    }

    async fn unstage(&self, id: &VolumeId) -> Result<(), CsiError> {
        let _lock = self.locks.lock(&id.unique_name()).await;
        let HeldVolume { staged: Some(asked), pods, .. } = self.known(id) else { return Ok(()) };
        if !pods.is_empty() {
            return Ok(());
        }
        // Until it is written down: who is next looks whether it is the last.
        let _turn = self.take_shared(id).await;
        if let Some(driver) = self.find_for(id, &asked)? {
            let staged = self.held().value().staged_by(&id.driver);
            driver.unstage(&id.handle, &asked.path, &staged).await?;
        }
        self.check_given_back(id, &asked.path)?;
        self.change(id, |held| held.staged = None)
    }

    /// These are all pods of the node. What drivers hold for others, and for none, they are to take back.
    pub fn keep_only(self: &Arc<Self>, pods: &BTreeSet<String>) {
        let (strays, idle) = {
            let held = self.held();
            (held.value().pods(), held.value().idle())
        };
        idle.into_iter().for_each(|id| self.unstage_when_idle(id));
        strays.into_iter().filter(|uid| !pods.contains(uid)).for_each(|uid| self.forget(uid));
    }

    /// The pod is gone. Should drivers still have something in hand for it, they are to take it back.
    pub fn forget(self: &Arc<Self>, uid: String) {
        let csi = self.clone();
        self.retried_tasks.begin(uid.clone(), move || {
            let (csi, uid) = (csi.clone(), uid.clone());
            async move { csi.unmount(&uid).await }
        });
    }

    /// The driver that is to undo what it was asked. None is needed if the machine was started again: nothing is left to undo.
    fn find_for(&self, id: &VolumeId, asked: &RequestedPath) -> Result<Option<Driver>, CsiError> {
        match self.driver(&id.driver) {
            Err(CsiError::Unregistered(_)) if asked.boot != self.boot => Ok(None),
            found => found.map(Some),
        }
    }

    fn check_given_back(&self, id: &VolumeId, path: &Path) -> Result<(), CsiError> {
        if self.is_mount(path)? {
            return Err(CsiError::StillMounted { driver: id.driver.clone(), path: path.to_owned() });
        }
        remove(&self.directories, path);
        Ok(())
    }

    pub(super) fn known(&self, id: &VolumeId) -> HeldVolume {
        self.held().value().get(id)
    }

    /// Whether what a driver was asked for need not be asked for again.
    fn is_there(&self, asked: Option<&RequestedPath>) -> Result<bool, CsiError> {
        let Some(asked) = asked else { return Ok(false) };
        Ok(asked.is_there(&self.boot, self.is_mount(&asked.path)?))
    }

    /// Writes down what is known of a volume, and tells the masters.
    fn change(&self, id: &VolumeId, change: impl FnOnce(&mut HeldVolume)) -> Result<(), CsiError> {
        self.held().change(|held| held.change(id, change))?;
        self.tell();
        Ok(())
    }
}

fn uid(desired: &Desired) -> &str {
    desired.pod.metadata.uid.as_deref().unwrap_or_default()
}

fn failed_mount(volume: &DriverVolume, source: CsiError) -> VolumeError {
    VolumeError::Driver { volume: volume.name.clone(), source }
}

/// Gives the files to the pod's group. There may be many.
async fn give(desired: Arc<Desired>, volume: PathBuf) -> Result<(), CsiError> {
    let path = volume.clone();
    let given = tokio::task::spawn_blocking(move || volumes::give(&path, desired.spec())).await;
    match given.expect("giving does not panic, and is not cancelled") {
        // Nobody can change them, such as those of a disk that is write-protected.
        Err(error) if error.kind() == ErrorKind::ReadOnlyFilesystem => Ok(()),
        given => given.map_err(failed("change the group of", &volume)),
    }
}
