//! Moves a volume to another node, together with the other volumes of its pods.

use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

use tokio::time::Instant;
use tonic::Status;
use xebec_controllers::EventType;
use xebec_model::Object;
use xebec_proto::v1::VolumeTaskReport;
use xebec_proto::v1::volume_operation::Relocate;
use xebec_proto::v1::volume_task::{Discard, Publish, Stage, Step, Transmit};

use super::context::Volumes;
use super::handover::Handover;
use super::local_volume::{LocalVolume, PREVIOUS_NODE, pods_of};
use super::node_task::{Site, connection};
use super::placement::Placement;
use super::progress::Progress;

/// After a longer verification, the changes are copied once more before the pods stop.
const CATCH_UP_AFTER: Duration = Duration::from_secs(5);

struct Transfer<'a> {
    source: Site<'a>,
    to: &'a str,
    needed_bytes: u64,
    /// Files with an older change time are known to be equal.
    verified_before: i64,
}

impl Volumes {
    pub(super) async fn relocate(
        &self,
        volume: LocalVolume,
        request: &Relocate,
        progress: &Progress,
    ) -> Result<String, Status> {
        let (mut group, mut pods) = self.with_companions(&volume);
        // After an interruption, some may have left already.
        let elsewhere =
            group.iter().map(|other| &other.node).find(|node| **node != volume.node && request.node.is_empty());
        let to = elsewhere.unwrap_or(&request.node).clone();
        let _locks = group[1..]
            .iter()
            .map(|other| self.locks.claim(&other.claim.namespace, &other.claim.name))
            .collect::<Result<Vec<_>, _>>()?;
        for arrived in group.extract_if(.., |other| other.node == to).collect::<Vec<_>>() {
            self.discard_previous(self.site(&arrived, progress)).await?;
        }
        if group.is_empty() {
            return Ok(format!("claim {} is on node {to} already", volume.claim.name));
        }
        pods.retain(|_| !request.force || to.is_empty());
        let node = self
            .place(Placement { namespace: volume.claim.namespace.clone(), volume: Some(volume.clone()), to, pods })
            .await?;
        let (stopped, notes) = Box::pin(self.move_group(&group, &node, request, progress)).await?;
        let stopped = stopped.as_secs_f64();
        let summary = |volume: &LocalVolume| {
            format!(
                "claim {} moved from node {} to {}, unavailable for {stopped:.1} s",
                volume.claim.name,
                volume.node,
                node.meta().name
            )
        };
        for volume in &group {
            self.event(&volume.claim, EventType::Normal, "Moved", &summary(volume));
        }
        for volume in group.iter().filter(|_| !request.adopt) {
            self.site(volume, progress).run(Step::Discard(Discard::VolumeNow.into())).await.map_err(|error| {
                Status::failed_precondition(format!(
                    "{}; repeat the command to remove the source: {}",
                    summary(volume),
                    error.message()
                ))
            })?;
        }
        Ok(group.iter().map(summary).collect::<Vec<_>>().join("\n") + &notes)
    }

    /// Returns for how long no pod could use the volumes, and lines on the copies that the node had before.
    async fn move_group(
        &self,
        group: &[LocalVolume],
        node: &Object,
        request: &Relocate,
        progress: &Progress,
    ) -> Result<(Duration, String), Status> {
        let handover = Handover::check(self, group, node, request.force).await?;
        let mut transfers = Vec::new();
        for volume in group {
            transfers.extend(Transfer::plan(self.site(volume, progress), &node.meta().name, request.adopt).await?);
        }
        for transfer in &mut transfers {
            if transfer.synchronize(false).await?.1 > CATCH_UP_AFTER {
                transfer.synchronize(false).await?;
            }
        }
        progress.begin("Stopping the pods");
        let stopped = Instant::now();
        handover.stop_pods().await?;
        let mut digests = Vec::new();
        for transfer in &mut transfers {
            digests.push(transfer.synchronize(true).await?.0.digest);
        }
        progress.is_finishing.store(true, Relaxed);
        let mut notes = String::new();
        for (transfer, digest) in transfers.iter().zip(digests) {
            notes += &Site { node: transfer.to, ..transfer.source }
                .displace(Step::Publish(Publish { digest, overwrite: true }))
                .await?;
        }
        for volume in group {
            handover.commit(volume).await?;
        }
        handover.finish().await;
        Ok((stopped.elapsed(), notes))
    }

    /// Returns the volumes that must share a node with this one, itself first, and their pods.
    fn with_companions(&self, volume: &LocalVolume) -> (Vec<LocalVolume>, Vec<Object>) {
        let namespace = &volume.claim.namespace;
        let mut group = vec![volume.clone()];
        loop {
            let claims: Vec<&str> = group.iter().map(|known| known.claim.name.as_str()).collect();
            let pods = pods_of(self.cache(), namespace, &claims);
            // An ephemeral volume ends with its pod.
            let is_ephemeral = |other: &LocalVolume| {
                other
                    .stored_claim(self.cache())
                    .is_some_and(|claim| claim.object.meta().controller().is_some_and(|owner| owner.kind == "Pod"))
            };
            let mut used = LocalVolume::of_pods(self.cache(), namespace, &pods).into_iter();
            match used.find(|other| !claims.contains(&other.claim.name.as_str()) && !is_ephemeral(other)) {
                Some(companion) => group.push(companion),
                None => return (group, pods),
            }
        }
    }

    /// Removes the source of a move that was interrupted after its commit.
    async fn discard_previous(&self, site: Site<'_>) -> Result<(), Status> {
        let previous = site.volume.annotation(PREVIOUS_NODE).filter(|node| *node != site.node && self.has_node(node));
        if let Some(node) = previous
            && site.state().await?.is_found
        {
            Site { node, ..site }.run(Step::Discard(Discard::VolumeLater.into())).await?;
        }
        Ok(())
    }
}

impl<'a> Transfer<'a> {
    /// Returns `None` if the data is to be adopted.
    async fn plan(source: Site<'a>, to: &'a str, adopt: bool) -> Result<Option<Transfer<'a>>, Status> {
        let found = if source.volumes.has_node(source.node) { Some(source.state().await?) } else { None };
        let from = source.node;
        let problem = match found.filter(|found| !found.is_missing) {
            Some(_) if adopt => format!("is still on node {from}; omit --adopt to copy it"),
            Some(found) => {
                return Ok(Some(Transfer { source, to, needed_bytes: found.used_bytes(), verified_before: i64::MIN }));
            }
            None if !(Site { node: to, ..source }).state().await?.is_found => {
                source.volumes.check_not_elsewhere(source.volume).await?;
                format!("is neither on node {from} nor on {to}; `xebec volume restore` brings back a backup")
            }
            None if adopt => return Ok(None),
            None => format!("is not on node {from}, but {to} has a copy; --adopt uses it"),
        };
        Err(Status::failed_precondition(format!("the data of claim {} {problem}", source.volume.claim.name)))
    }

    /// Copies what differs in size or time, and then compares the contents that are not verified yet. Also returns how
    /// long that comparison took.
    async fn synchronize(&mut self, is_final: bool) -> Result<(VolumeTaskReport, Duration), Status> {
        let claim = &self.source.volume.claim.name;
        let what = if self.verified_before == i64::MIN {
            format!("claim {claim}")
        } else {
            format!("the changes of claim {claim}")
        };
        self.source.progress.begin(format!("Copying {what} to node {}", self.to));
        self.pass(Transmit { verify_since: None, is_final }).await?;
        self.needed_bytes = 0;
        self.source.progress.begin(format!("Verifying {what}"));
        let started = Instant::now();
        let report = self.pass(Transmit { verify_since: Some(self.verified_before), is_final }).await?;
        if !report.needs_second_pass {
            self.verified_before = report.quiet_before;
        }
        Ok((report, started.elapsed()))
    }

    async fn pass(&self, pass: Transmit) -> Result<VolumeTaskReport, Status> {
        let (sender, receiver) = connection();
        let target = Site { node: self.to, progress: &Progress::default(), ..self.source };
        let stage = Step::Stage(Stage { snapshot: String::new(), needed_bytes: self.needed_bytes });
        match tokio::join!(self.source.connect(Step::Transmit(pass), "", sender), target.connect(stage, "", receiver)) {
            // One side's failure makes the other's rsync fail too. The sender prints the errors of both rsyncs.
            (Err(sent), Err(received)) if received.message().contains("rsync failed") => Err(sent),
            (sent, received) => received.and(sent),
        }
    }
}
