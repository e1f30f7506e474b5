//! One pass of a backup. The first reads the volume while it is in use. If anything was written meanwhile, a second
//! reads the changed files while the writers are frozen, or between their hooks.

use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use tokio::sync::oneshot;
use xebec_proto::task;
use xebec_proto::v1::VolumeTaskReport;
use xebec_proto::v1::volume_task::Backup;

use super::VolumeTasks;
use super::users::{self, AFTER, BEFORE, User};
use crate::pods::Pods;
use crate::volumes::transfer::restic::{Restic, invalidate_since};
use crate::volumes::transfer::survey::mark_time;
use crate::volumes::transfer::{Tunnel, blocking};

const CLOCK_TOLERANCE: Duration = Duration::from_millis(500);

impl VolumeTasks {
    pub(super) async fn back_up(
        &self,
        pods: &Pods,
        restic: Restic<'_>,
        data: PathBuf,
        pass: Backup,
        tunnel: Tunnel,
    ) -> io::Result<VolumeTaskReport> {
        let started = (Instant::now(), SystemTime::now());
        let directory = data.clone();
        let quiet_before = blocking(move || mark_time(&directory)).await?;
        let is_final = pass.max_freeze_seconds > 0;
        let reading = restic.back_up(&data, &pass.parent, is_final, tunnel);
        let mut report = VolumeTaskReport::default();
        if is_final {
            let frozen = self.quiesce(pods, &data, Duration::from_secs(pass.max_freeze_seconds), reading).await?;
            report.frozen_millis = u64::try_from(frozen.as_millis()).unwrap_or(u64::MAX);
        } else {
            let has_hook = |user: &User| user.annotation(BEFORE).or(user.annotation(AFTER)).is_some();
            report.needs_second_pass = !reading.await? || users::of(&self.node, pods, &data).iter().any(has_hook);
        }
        let survey = blocking(move || invalidate_since(&data, quiet_before)).await?;
        let was_clock_set_back = started.1.elapsed().unwrap_or_default() + CLOCK_TOLERANCE < started.0.elapsed();
        report.needs_second_pass |= survey.changed_at >= quiet_before || was_clock_set_back;
        Ok(VolumeTaskReport { used_bytes: survey.bytes, ..report })
    }

    /// Returns for how long pods were frozen.
    async fn quiesce(
        &self,
        pods: &Pods,
        data: &Path,
        max_freeze: Duration,
        reading: impl Future<Output = io::Result<bool>>,
    ) -> io::Result<Duration> {
        let mut locks = Vec::new();
        let _admission = pods.volume_holders.close(&data.file_name().unwrap_or_default().to_string_lossy());
        let users = users::of(&self.node, pods, data);
        for user in &users {
            locks.push(self.quiescing.lock(user.uid()).await);
        }
        // In a task of its own, so that the applications are also released if the backup is cancelled.
        let (is_reading, has_ended) = oneshot::channel::<()>();
        let node = self.node.clone();
        let hooked = users.clone();
        let resuming = task::spawn(async move {
            let _locks = locks;
            has_ended.await.ok();
            let results = futures::future::join_all(hooked.iter().map(|user| user.run_hook(&node, AFTER))).await;
            results.into_iter().collect::<io::Result<()>>()
        });
        let frozen = self.read_quietly(&users, max_freeze, reading).await;
        let is_new = |user: &User| user.writes && users.iter().all(|known| known.uid() != user.uid());
        let newcomer = users::of(&self.node, pods, data).into_iter().find(is_new);
        drop(is_reading);
        let resumed = resuming.await?;
        match newcomer {
            Some(user) => Err(io::Error::other(format!("pod {} started during the backup; try again", user.name()))),
            None => frozen.and_then(|frozen| resumed.map(|()| frozen)),
        }
    }

    async fn read_quietly(
        &self,
        users: &[User],
        max_freeze: Duration,
        reading: impl Future<Output = io::Result<bool>>,
    ) -> io::Result<Duration> {
        for user in users {
            user.run_hook(&self.node, BEFORE).await?;
        }
        let writers: Vec<&User> =
            users.iter().filter(|user| user.writes && user.annotation(BEFORE).is_none()).collect();
        if writers.is_empty() {
            return reading.await.map(|_| Duration::ZERO);
        }
        let started = Instant::now();
        let frozen_reading = async {
            let mut frozen = Vec::new();
            for writer in writers {
                frozen.push(self.node.cgroups.freeze(writer.uid()).await?);
            }
            reading.await
        };
        let too_slow = |_| {
            io::Error::other(format!(
                "the pods were thawed after {max_freeze:?}, before all changes were read: raise the claim's annotation \
                 xebec.dev/backup-max-freeze, or give the pod the hook {BEFORE}"
            ))
        };
        tokio::time::timeout(max_freeze, frozen_reading).await.map_err(too_slow)?.map(|_| started.elapsed())
    }
}
