//! Reports the state of volumes and of their disk, and frees space before pods are evicted.

use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::PoisonError;
use std::time::{Duration, Instant};

use xebec_proto::v1::volume_task::Inspect;
use xebec_proto::v1::{VolumeDirectoryState, VolumeTaskReport};

use super::VolumeTasks;
use crate::volumes::transfer::blocking;
use crate::volumes::{has_entries, quota};

/// The leader repeats its offer every 10 s.
const OFFER_LIFETIME: Duration = Duration::from_secs(25);
const CLEAN_UP_WAIT: Duration = Duration::from_secs(20);
const MAX_RELIEF_WAIT: Duration = Duration::from_secs(120);

/// The leader's offer to delete kept volumes.
#[derive(Default)]
pub(super) struct Relief {
    offered: Option<Instant>,
    awaited: Option<Instant>,
}

impl VolumeTasks {
    pub(super) async fn inspect(&self, request: Inspect) -> io::Result<VolumeTaskReport> {
        let mut report = VolumeTaskReport::default();
        let mut present = Vec::new();
        for volume in request.volumes {
            let storage = self.storage.clone();
            let wanted = volume.clone();
            let found = blocking(move || {
                let directory = storage.find(&wanted)?;
                Ok((directory.as_deref().map_or(Ok(false), has_entries)?, directory))
            });
            // A volume in doubt must be neither overwritten nor taken for lost.
            let (is_missing, has_data, directory) =
                found.await.map_or((false, true, None), |(has_data, found)| (found.is_none(), has_data, found));
            let mut state = VolumeDirectoryState {
                is_missing,
                has_data,
                is_found: directory.is_some(),
                ..VolumeDirectoryState::default()
            };
            if let Some(directory) = directory.as_ref().filter(|_| volume.limit_bytes > 0)
                && let Err(error) = quota::enforce(directory, volume.limit_bytes).await
            {
                state.limit_error = error.to_string();
            }
            present.extend(directory.map(|directory| (volume.name.clone(), directory)));
            report.volumes.insert(volume.name, state);
        }
        self.sizes.refresh(present.iter().map(|(_, directory)| directory.clone()).collect(), request.is_urgent).await;
        for (name, directory) in present {
            report.volumes.entry(name).or_default().used_bytes = self.sizes.get(&directory);
        }
        let storage = self.storage.clone();
        report.free_bytes = blocking(move || storage.space()).await.map_or(0, |(free, _)| free);
        let device = |path: &Path| path.metadata().ok().map(|found| found.dev());
        if request.can_free_space && device(&self.node.layout.local_volumes()) == device(&self.node.config.data_dir) {
            self.relief.lock().unwrap_or_else(PoisonError::into_inner).offered = Some(Instant::now());
        }
        if request.can_free_space {
            let storage = self.storage.clone();
            report.is_short_of_space = blocking(move || storage.stays_short()).await?;
        }
        Ok(report)
    }

    /// Removes what backups, restores and moves have left, if it is old or the disk is short.
    pub(crate) async fn clean_up(&self) {
        let storage = self.storage.clone();
        if let Ok(Err(error)) = tokio::time::timeout(CLEAN_UP_WAIT, blocking(move || storage.clean_up())).await {
            tracing::warn!(%error, "failed to remove the leftovers of volume operations");
        }
    }

    /// Whether the leader is about to delete the kept volume of a deleted claim.
    pub(crate) fn expects_relief(&self) -> bool {
        let mut relief = self.relief.lock().unwrap_or_else(PoisonError::into_inner);
        let is_offered = relief.offered.is_some_and(|offered| offered.elapsed() < OFFER_LIFETIME);
        let is_awaited = is_offered && self.storage.space().is_ok_and(|(_, is_short)| is_short);
        relief.awaited = is_awaited.then(|| relief.awaited.unwrap_or_else(Instant::now));
        relief.awaited.is_some_and(|since| since.elapsed() < MAX_RELIEF_WAIT)
    }
}
